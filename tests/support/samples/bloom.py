"""Bloom filters."""

TYPE = b"MBbloom--"
KEY = "bloom"
TEMPLATES = {
    "bf.add": "BF.ADD $bloom $value",
    "bf.insert": "BF.INSERT $bloom [CAPACITY 4] [ERROR 0.001] [EXPANSION 3|NONSCALING] [NOCREATE] ITEMS $members $value",
    "bf.loadchunk": "BF.ADD $bloom $value; BF.LOADCHUNK $bloom 2 (a|b)",
    "bf.madd": "BF.MADD $bloom $members $value",
    "bf.reserve": "[DEL $bloom;] BF.RESERVE $bloom (0.1|0.0001) (2|1000) [EXPANSION 1|NONSCALING]",
}


def small(key):
    return [("BF.RESERVE", key, 0.01, 4), ("BF.MADD", key, *range(20))]


def large(key):
    return [("BF.RESERVE", key, 0.01, 1_000_000), ("BF.MADD", key, *range(300))]
