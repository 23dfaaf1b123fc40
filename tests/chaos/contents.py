"""Reads everything that a server holds, in a form that can be compared, and describes differences."""

import time
from dataclasses import dataclass

from support.dataset import read_database

from .arguments import LONG_MS

# Keys and fields that expire before this instant are left out: two copies are never read at the same time.
_HORIZON_MS = int(time.time() * 1000) + LONG_MS // 2
_LAST_FIELD_EXPIRY_MS = (1 << 46) - 1


@dataclass(frozen=True)
class Value:
    content: tuple
    expires_at_ms: int = -1
    field_expiries: tuple = ()
    delivery_times: tuple = ()


def _lasts(expires_at_ms):
    return expires_at_ms == -1 or expires_at_ms > _HORIZON_MS


def read_contents(server, databases, exact, read_only):
    """{(database, key): Value}. Libraries of functions are in the database "functions".

    Without `exact` it leaves out what Redis and Valkey do not replicate: idle consumers, delivery counts and times, and
    pending entries whose stream entry was deleted."""
    contents = {}
    with server.client() as client:
        if read_only:
            client.ok("READONLY")
        for database in range(databases):
            client.ok("SELECT", database)
            held = {key: value for key, value in read_database(client).items() if _lasts(value.expires_at_ms)}
            hashes = {key: value.content[1] for key, value in held.items() if value.content[0] == "hash" and value.content[1]}
            requests = [("HPEXPIRETIME", key, "FIELDS", len(pairs), *(field for field, _ in pairs)) for key, pairs in hashes.items()]
            expiries = dict(zip(hashes, client.pipeline(requests)))
            sets = {key: sorted(value.content[1]) for key, value in held.items() if value.content[0] == "set"}
            member_expiries = dict(
                zip(sets, client.pipeline(("SPEXPIRETIME", key, "MEMBERS", len(all), *all) for key, all in sets.items()))
            )
            for key, value in held.items():
                if key in sets:
                    # Redis and Valkey do not know the command.
                    times = member_expiries[key] if isinstance(member_expiries[key], list) else [-1] * len(sets[key])
                    if members := [(member, at) for member, at in zip(sets[key], times) if _lasts(at)]:
                        content = ("set", tuple(member for member, _ in members))
                        contents[database, key] = Value(content, value.exact()[1], tuple(pair for pair in members if pair[1] != -1))
                elif value.content[0] != "hash":
                    content, expires_at_ms = (value.exact() if exact else value.rewritten())[:2]
                    contents[database, key] = Value(content, expires_at_ms, (), value.times if exact else ())
                elif fields := [(pair, at) for pair, at in zip(hashes.get(key, ()), expiries.get(key, ())) if _lasts(at)]:
                    times = tuple((pair[0], min(at, _LAST_FIELD_EXPIRY_MS)) for pair, at in fields if at != -1)
                    contents[database, key] = Value(("hash", tuple(pair for pair, _ in fields)), value.exact()[1], times)
        for library in client.ok("FUNCTION", "LIST", "WITHCODE"):
            fields = dict(zip(library[::2], library[1::2]))
            contents["functions", fields[b"library_name"]] = Value(("library", fields[b"library_code"]))
    return contents


def differences(expected, expected_name, found, found_name):
    """One text for each key that differs."""
    texts = []
    for place in sorted(expected.keys() | found.keys(), key=repr):
        if expected.get(place) != found.get(place):
            left, right = _around_difference(repr(expected.get(place)), repr(found.get(place)))
            texts.append(
                f"{place[1].decode(errors='replace')} in database {place[0]}:\n      {expected_name}: {left}\n      {found_name}: {right}"
            )
    return texts


def _around_difference(left, right):
    first = next((position for position, (a, b) in enumerate(zip(left, right)) if a != b), 0)
    start = max(0, first - 200)
    return [("..." if start else "") + text[start : first + 200] for text in (left, right)]
