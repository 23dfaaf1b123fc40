"""Top-k sketches."""

TYPE = b"TopK-TYPE"
KEY = "top"
_CREATE = "TOPK.RESERVE $top 3 [2 2 0.9]"
TEMPLATES = {
    "topk.add": f"[{_CREATE};] TOPK.ADD $top $members",
    "topk.incrby": f"[{_CREATE};] TOPK.INCRBY $top $member $small $value 2",
    "topk.reserve": f"[DEL $top;] {_CREATE}",
}


def small(key):
    return [("TOPK.RESERVE", key, 3, 2, 2, 0.9), ("TOPK.ADD", key, *"abcabdeab")]


def large(key):
    return [("TOPK.RESERVE", key, 1500, 8000, 4, 0.9), ("TOPK.ADD", key, *range(300))]
