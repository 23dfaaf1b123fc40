"""Patterns with a hash tag name keys of one slot: SORT accepts them, and SCAN and KEYS visit only that slot."""

from support.proxy_port import ProxiedShards, connect
from support.scenario import contains, equal
from support.shards import Shards


def test_sort_by_keys_of_the_same_slot(options):
    cluster = Shards(options.server)
    replica = cluster.add_replica(cluster.source, options.reference)  # Redis 7 refuses the patterns
    client = cluster.source.client()
    numbers = [b"%d" % number for number in range(2500)]
    client.ok("RPUSH", "{b}list", *numbers)
    client.pipeline(("HSET", b"{b}item" + number, "weight", -int(number)) for number in numbers)
    by_weight = ("{b}list", "BY", "{b}item*->weight")
    equal(client("SORT", *by_weight), numbers[::-1])
    equal(client("SORT_RO", "{b}list", "LIMIT", 1, 1, "GET", "#", "GET", "{b}item*->weight"), [b"1", b"-1"])
    equal(client("EVAL", "return redis.call('SORT', KEYS[1], unpack(ARGV))[1]", 1, *by_weight), numbers[-1])
    for option in ("BY", "GET"):
        for pattern in ("item*", "{c}*", "*{b}", "{b*}", "{}{b}*"):
            contains(client("SORT", "{b}list", option, pattern), b"denied in Cluster mode")

    client.ok("MSET", "{b}replaced", 1, "{b}emptied", 1)
    for target in ("{b}new", "{b}replaced", "{b}list"):
        equal(client("SORT", *by_weight, "STORE", target), len(numbers))
    equal(client("SORT", "{b}none", "GET", "#", "STORE", "{b}emptied"), 0)
    equal(client("WAIT", 1, 25_000), 1)
    reads = [("LRANGE", f"{{b}}{name}", 0, -1) for name in ("new", "replaced", "list", "emptied")]
    equal(replica.client().pipeline([("READONLY",), *reads])[1:], [numbers[::-1]] * 3 + [[]])

    cluster.open_slot()
    cluster.migrate("{b}item7")
    equal(client("SORT", *by_weight).code, "TRYAGAIN")
    equal(client("SORT", "{b}list", "GET", "#"), numbers)


def scan(client, pattern, count):
    """The sorted keys, and the number of calls."""
    cursor, keys, calls = None, set(), 0
    while cursor != b"0":
        cursor, found = client.ok("SCAN", cursor or 0, "MATCH", pattern, "COUNT", count)
        keys.update(found)
        calls += 1
    return sorted(keys), calls


def test_scan_visits_one_slot(options):
    cluster = ProxiedShards(options.server)
    proxy = connect(cluster.target)
    proxy.pipeline(("SET", f"key:{number}", 1) for number in range(3000))
    keys = {tag: sorted(f"{{{tag}}}{number}".encode() for number in range(50)) for tag in "bu"}
    proxy.pipeline(("SET", key, 1) for key in keys["b"] + keys["u"])
    for tag, owner in (("b", cluster.source), ("u", cluster.third)):
        for client in (owner.client(), proxy):
            equal(scan(client, f"{{{tag}}}*", 100), (keys[tag], 1))
            equal(scan(client, f"{{{tag}}}*", 3)[0], keys[tag])
            equal(scan(client, "{unused}*", 100), ([], 1))
            for pattern in ("{%s}*", "{[%s]}*", "*{%s}*", "{\\%s}*", "?%s}*"):
                equal(sorted(client("KEYS", pattern % tag)), keys[tag], pattern)
                equal(scan(client, pattern % tag, 1000)[0], keys[tag], pattern)
    count = "local c, n = 0, 0 repeat local r = redis.call('SCAN', c, 'MATCH', '{u}*', 'COUNT', 99) c, n = r[1], n + #r[2] until c == '0' return n"
    equal(proxy("EVAL", count, 0), 50)
    cluster.open_slot()
    cluster.migrate(*keys["b"][:20])
    equal((scan(proxy, "{b}*", 100), sorted(proxy("KEYS", "{b}*"))), ((keys["b"], 1), keys["b"]))
