"""Cuckoo filters."""

TYPE = b"MBbloomCF"
KEY = "cuckoo"
TEMPLATES = {
    "cf.add": "CF.ADD $cuckoo $member",
    "cf.addnx": "CF.ADDNX $cuckoo $value",
    "cf.compact": "CF.ADD $cuckoo $value; CF.COMPACT $cuckoo",
    "cf.del": "[CF.ADD $cuckoo a;] CF.DEL $cuckoo (a|$member)",
    "cf.insert": "CF.INSERT $cuckoo [CAPACITY 8] [NOCREATE] ITEMS $members",
    "cf.insertnx": "CF.INSERTNX $cuckoo [CAPACITY 8] ITEMS $members $value",
    "cf.loadchunk": "CF.ADD $cuckoo $value; CF.LOADCHUNK $cuckoo 2 (a|b)",
    "cf.reserve": "[DEL $cuckoo;] CF.RESERVE $cuckoo (8|1000) [BUCKETSIZE 3] [MAXITERATIONS 5] [EXPANSION (0|2)]",
}


def small(key):
    return [("CF.RESERVE", key, 8), ("CF.INSERT", key, "ITEMS", *range(20))]


def large(key):
    return [("CF.RESERVE", key, 500_000), ("CF.INSERT", key, "ITEMS", *range(300))]
