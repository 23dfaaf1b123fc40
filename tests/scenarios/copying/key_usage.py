"""A copy and a restore keep what eviction knows about a key."""

import pytest

from support.backups import backup, new_server, restore
from support.copies import SOURCE, assert_same, copy


@pytest.mark.parametrize("command", ["copy", "restore"])
@pytest.mark.parametrize("policy, field, value", [("allkeys-lfu", "FREQ", 200), ("allkeys-lru", "IDLETIME", 50_000)])
def test_a_key_keeps_its_usage(options, command, policy, field, value):
    source, target = (new_server(options, maxmemory_policy=policy, lfu_decay_time=0, **SOURCE) for _ in range(2))
    source.call("SET", "string", "text")
    source.call("HSET", "hash", "field", 1)
    for key, ttl_ms in (("string", 3_600_000), ("hash", 0)):
        source.call("RESTORE", key, ttl_ms, source.call("DUMP", key), "REPLACE", field, value)
    if command == "copy":
        copy(options, source, target)
    else:
        restore(options, backup(options, source), target)
    for key in ("string", "hash"):
        assert value <= target.call("OBJECT", field, key) < value * 1.01, key
    assert_same(source, target)
