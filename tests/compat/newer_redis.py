"""How later versions of Redis differ from 7.2, which Tessera follows. Debian 13 has 8.0 as its reference server.

An entry applies only from the version that it names, so the comparison with an older reference stays as strict as before.
"""

import re

from compat import normalise
from compat.normalise import text
from compat.values import LIMITS

FIELD_EXPIRIES = r"^H(P?EXPIRE(AT|TIME)?|P?TTL|PERSIST|GETEX|SETEX|GETDEL) "


def _replies(ours, theirs):
    return lambda a, b: re.search(ours, text(a)) and re.search(theirs, text(b))


def _same_after(pattern, replacement):
    return lambda a, b: re.sub(pattern, replacement, text(a)) == re.sub(pattern, replacement, text(b))


def _without(frame, is_unwanted):
    kind, payload = frame
    if not isinstance(payload, list):
        return frame
    return kind, [_without(item, is_unwanted) for item in payload if not is_unwanted(item)]


def _same_but_for_vector_sets(a, b):
    return normalise.hello(a, _without(b, lambda item: text(item)[1:].startswith("[$name, $vectorset,")))


def _same_but_for_incomplete(a, b):
    return normalise.without_notes(a, _without(b, lambda item: item == ("+", b"incomplete")))


def _same_coordinates(a, b):
    if isinstance(a[1], list) and isinstance(b[1], list):
        return a[0] == b[0] and len(a[1]) == len(b[1]) and all(map(_same_coordinates, a[1], b[1]))
    try:
        return a == b or (a[0] == b[0] and f"{float(b[1]):.17f}".rstrip("0").encode() == a[1])
    except (TypeError, ValueError):
        return False


def _each(is_near):
    return lambda a, b: a[0] == b[0] == "*" and len(a[1]) == len(b[1]) and all(map(is_near, a[1], b[1]))


# (version, what Redis changed, a pattern of the command line, a test of Tessera's reply and the reference's)
CHANGES = [
    ((7, 2), "a small set can inherit the order of a hash table", r"^SSCAN ", normalise.any_order),
    ((7, 4), "a reloaded hash remembers that it had expiries", r"^OBJECT ENCODING ", _replies(r"^\$listpack$", r"^\$listpackex$")),
    ((8, 0), "SORT names the slots in its error", r"^SORT", _same_after(" when keys formed by the pattern may be in different slots", "")),
    ((8, 0), "XREAD needs an ID for each key", r"^COMMAND GETKEYS\w* XREAD", _replies(r"^\*", r"^-ERR Invalid arguments")),
    ((8, 0), "a cursor cannot be negative", r"^(SCAN|[HSZ]SCAN .*) -\d", _replies(r"^[*-]", r"^-ERR invalid cursor")),
    ((8, 0), "vector sets are a built-in module", r"^HELLO\b", _same_but_for_vector_sets),
    ((8, 0), "coordinates have the shortest form, not 17 decimals", r"^GEO", _same_coordinates),
    ((8, 0), "the key specifications of STORE are incomplete", r"^COMMAND INFO GEORADIUS", _same_but_for_incomplete),
    ((8, 0), "SINTERSTORE overwrites its key", r"^COMMAND GETKEYSANDFLAGS SINTERSTORE ", _same_after(r"\+OW", "+RW")),
    ((8, 0), "the offset can grow without replicas", r"^ROLE$", _same_after(r":\d+", "")),
    ((8, 0), "empty tables have no statistics", r"^DEBUG HTSTATS ", _same_after(r"Hash table 0 stats .*?empty dictionaries\\n", "")),
    ((8, 0), "scripts get an error for each kind of foreign key", r"^EVAL",
     _replies(r"^-ERR Script attempted to access a non local key", r"^-ERR .*(slot not served|hash to the same slot|rehashing of the slot)")),
    ((7, 4), "fields expire, by each server's clock", r"^HP(TTL|EXPIRETIME) ", _each(normalise.near)),
    ((7, 4), "fields expire, by each server's clock", r"^H(TTL|EXPIRETIME) ", _each(normalise.near_s)),
    # newer_cases/ compares these errors exactly, with the version whose parser Tessera follows.
    ((7, 4), "the first parser for field expiries has other errors", FIELD_EXPIRIES, _replies(r"^-(ERR|WRONGTYPE)", r"^-(ERR|WRONGTYPE)")),
]  # fmt: skip

# (version, a pattern of the command's name, {argument: replacement}): only one server accepts these arguments, so their data would differ.
TRAPS = [
    ((7, 2), rb"LSET", {limit.encode(): b"2147483647" for limit in LIMITS}),  # Redis cuts the index to 32 bits
    ((8, 0), rb"[HSZ]?SCAN", {b"": b"x"}),
    # The parser of doubles reads neither hexadecimal numbers nor a leading space. SORT parses what any command has stored.
    ((8, 0), rb".*", {b"0x1p3": b"8e0", b"(0x1p3": b"(8e0", b"0x10": b"1e1"}),
    ((8, 0), rb"Z.*", {b" 1": b"1 ", b"( 1": b"(1 "}),
]


def expected_difference(version, arguments, a, b):
    """The name of the difference that these replies are for a reference of this version, or None."""
    command = b" ".join(arguments).decode(errors="replace").upper()
    for since, name, pattern, explains in CHANGES:
        if version >= since and re.search(pattern, command) and explains(a, b):
            return name
    return normalise.expected_difference(arguments, a, b)


def without_traps(version, command):
    for since, pattern, replacements in TRAPS:
        if version >= since and re.fullmatch(pattern, command[0].upper()):
            command = [replacements.get(word, word) for word in command]
    if version >= (8, 0) and command[0].upper().startswith(b"Z"):  # a negative offset counts from the end, but only in a large set
        command = [word.lstrip(b"-") if before.upper() == b"LIMIT" else word for before, word in zip([b"", *command], command)]
    if version >= (7, 4) and re.fullmatch(rb"HP?EXPIRE|H[GS]ETEX", command[0].upper()):  # no field may expire during the comparison
        for at in range(2, len(command)):
            is_duration = at == 2 or command[at - 1].upper() in (b"EX", b"PX")
            if is_duration and re.fullmatch(rb"[1-9]\d{0,5}", command[at]):
                command = [*command[:at], b"100000000", *command[at + 1 :]]
    return command
