def check(client, protocol):
    cf = client.cf()
    assert cf.reserve("cuckoo", 100, expansion=2, bucket_size=4, max_iterations=10)
    assert cf.add("cuckoo", "a") and not cf.addnx("cuckoo", "a")
    assert cf.insert("cuckoo", ["a", "b"]) == [1, 1] and cf.insertnx("cuckoo", ["b", "c"], nocreate=True) == [0, 1]
    assert cf.count("cuckoo", "a") == 2 and cf.delete("cuckoo", "c")
    assert cf.mexists("cuckoo", "b", "c") == [1, 0]
    assert cf.info("cuckoo")["deletedNum" if protocol == 2 else "Number of items deleted"] == 1

    cms = client.cms()
    assert cms.initbydim("{c}1", 200, 7) and cms.initbyprob("{c}2", 0.01, 0.01)
    assert cms.incrby("{c}1", ["a", "b"], [3, 4]) == [3, 4]
    assert cms.merge("{c}2", 1, ["{c}1"], ["2"])
    assert cms.query("{c}2", "a", "z") == [6, 0] and cms.info("{c}2")["count"] == 14

    topk = client.topk()
    assert topk.reserve("top", 2, 50, 4, 0.9)
    assert topk.add("top", "a", "b", "a") == [None] * 3 and topk.incrby("top", ["c"], [5]) == ["b"]
    assert topk.list("top", withcount=True) == ["c", 5, "a", 2] and topk.query("top", "a", "b") == [1, 0]
    assert float(topk.info("top")["decay"]) == 0.9

    digest = client.tdigest()
    assert digest.create("{d}1", 100) and digest.add("{d}1", [1, 2, 3, 4, 5]) and digest.merge("{d}2", 1, "{d}1")
    assert (digest.min("{d}2"), digest.max("{d}2"), digest.trimmed_mean("{d}2", 0, 1)) == (1, 5, 3)
    assert digest.quantile("{d}2", 0.5) == [3] and digest.cdf("{d}2", 3) == [0.5]
    assert digest.rank("{d}2", 2) == [1] and digest.revrank("{d}2", 2) == [3]
    assert digest.byrank("{d}2", 0) == [1] and digest.byrevrank("{d}2", 0) == [5]
    assert digest.reset("{d}2") and digest.info("{d}2")["capacity" if protocol == 2 else "Capacity"] == 610
