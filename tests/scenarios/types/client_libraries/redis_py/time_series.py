def pairs(samples):
    return [tuple(sample) for sample in samples]


def check(client, protocol):
    ts = client.ts()
    assert ts.create("{a}raw", retention_msecs=1000, labels={"room": "hall"}, duplicate_policy="last", chunk_size=128)
    assert ts.create("{a}sums") and ts.createrule("{a}raw", "{a}sums", "sum", 10)
    assert ts.madd([("{a}raw", 1, 1), ("{a}raw", 2, 3), ("{a}raw", 11, 7)]) == [1, 2, 11]
    assert ts.incrby("{a}raw", 1.5, timestamp=12) == 12 and ts.decrby("{a}raw", 0.5, timestamp=13) == 13
    assert tuple(ts.get("{a}raw")) == (13, 8)
    assert pairs(ts.range("{a}sums", "-", "+", latest=True)) == [(0, 4), (10, 23.5)]
    assert pairs(ts.revrange("{a}raw", 0, 20, aggregation_type="max", bucket_size_msec=10)) == [(10, 8.5), (0, 3)]
    assert ts.delete("{a}raw", 12, 13) == 2 and ts.deleterule("{a}raw", "{a}sums") and ts.alter("{a}raw", retention_msecs=2000)
    info = ts.info("{a}raw")
    assert (info["retention_msecs" if protocol == 2 else "retentionTime"], info["labels"]) == (2000, {"room": "hall"})

    assert ts.add("b", 2, 10, labels={"room": "hall"}) == 2
    if hasattr(client, "get_default_node"):  # the cluster client cannot choose a node for a command without keys
        ts = client.get_default_node().redis_connection.ts()
    assert sorted(ts.queryindex(["room=hall"])) == ["b", "{a}raw"]
    ranges, last = ts.mrange(0, 5, ["room=hall"], groupby="room", reduce="sum"), ts.mget(["room=hall"])
    assert pairs((ranges[0] if protocol == 2 else ranges)["room=hall"][-1]) == [(1, 1), (2, 13)]
    assert len(last) == len(ts.mrevrange("-", "+", ["room=hall"], with_labels=True)) == 2
