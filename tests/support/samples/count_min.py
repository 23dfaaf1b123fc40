"""Count-min sketches."""

TYPE = b"CMSk-TYPE"
KEY = "counts"
_CREATE = "CMS.INITBYDIM $counts 20 3"
TEMPLATES = {
    "cms.incrby": f"[{_CREATE};] CMS.INCRBY $counts $member $small $value 1",
    "cms.initbydim": f"[DEL $counts;] {_CREATE}",
    "cms.initbyprob": "[DEL $counts;] CMS.INITBYPROB $counts 0.1 0.2",
    "cms.merge": f"{_CREATE}; CMS.INITBYDIM $counts2 20 3; CMS.MERGE $counts 2 $counts $counts2 [WEIGHTS 1 $small]",
}


def small(key):
    return [("CMS.INITBYDIM", key, 20, 3), ("CMS.INCRBY", key, "a", 1, "b", 2)]


def large(key):
    return [("CMS.INITBYDIM", key, 20_000, 5), ("CMS.INCRBY", key, *range(300))]
