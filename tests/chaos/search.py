"""A search index over all hashes of database 0, and the check that it agrees with the keys."""

from support.resp import Error

from .node import wait_for

_FIELD = b"0"
_VALUES = (b"a", b"b", b"1")


def create_index(primary):
    """In a cluster, a flush may have left the index."""
    command = ("FT.CREATE", "hashes", "SCHEMA", _FIELD, "AS", "first", "TAG", "CASESENSITIVE", "SEPARATOR", "\0", "1", "TEXT")
    wait_for(lambda: b"hashes" in primary.call("FT._LIST") or primary.call(*command), f"{primary} creates the index")


def disagreements(server, contents):
    """`contents` is what the server holds for long. The query also finds keys with a short TTL and those of other shards, so
    each result is checked against the fields that come with it."""
    hashes = {key: dict(value.content[1]) for (database, key), value in contents.items() if database == 0 and value.content[0] == "hash"}
    conditions = {
        b"*": bool,
        b"@first:{%s}" % b"|".join(_VALUES): lambda fields: fields.get(_FIELD, b"").strip() in _VALUES,
    }
    texts = []
    with server.client() as client:
        for query, matches in conditions.items():
            reply = client("FT.AGGREGATE", "hashes", query, "LOAD", 3, "@__key", "AS", "the key", "LOAD", "*", "TIMEOUT", 0, "DIALECT", 2)
            if isinstance(reply, Error):
                return [f"{query}: {reply}"]
            found = set()
            for row in reply[1:]:
                fields = dict(zip(row[::2], row[1::2]))
                key = fields.pop(b"the key")
                if key in found or not matches(fields):
                    texts.append(f"{query} finds {key} {'twice' if key in found else 'wrongly'}")
                found.add(key)
            texts += [f"{query} does not find {key}" for key, fields in hashes.items() if matches(fields) and key not in found]
    return texts
