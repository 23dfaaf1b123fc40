"""t-digests."""

TYPE = b"TDIS-TYPE"
KEY = "digest"
_CREATE = "TDIGEST.CREATE $digest [COMPRESSION 1]"
TEMPLATES = {
    "tdigest.add": f"[{_CREATE};] TDIGEST.ADD $digest $float $small $small $small",
    "tdigest.create": f"[DEL $digest;] {_CREATE}",
    "tdigest.merge": "[TDIGEST.CREATE $digest2;] TDIGEST.MERGE $digest 1 $digest2 [COMPRESSION 2] [OVERRIDE]",
    "tdigest.reset": f"[{_CREATE};] TDIGEST.RESET $digest",
}


def small(key):
    return [("TDIGEST.CREATE", key, "COMPRESSION", 2), ("TDIGEST.ADD", key, *range(30, 0, -1))]


def large(key):
    return [("TDIGEST.CREATE", key, "COMPRESSION", 4000), ("TDIGEST.ADD", key, *range(20_000))]
