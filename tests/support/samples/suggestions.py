"""Suggestions of FT.SUGADD."""

TYPE = b"trietype0"
KEY = "suggestions"
TEMPLATES = {
    "ft.sugadd": "FT.SUGADD $suggestions (Tea|tea|teapot|cup) (1|0.25) [INCR] [PAYLOAD $value]",
    "ft.sugdel": "FT.SUGDEL $suggestions (Tea|tea|teapot|cup)",
}


def small(key):
    return [("FT.SUGADD", key, "Tea", 2, "PAYLOAD", "green"), ("FT.SUGADD", key, "teapot", 0.1)]


def large(key):
    return [("FT.SUGADD", key, f"word {i}", i / 7, "PAYLOAD", "p" * 400) for i in range(1000)]
