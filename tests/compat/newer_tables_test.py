"""Compares the command tables (COMMAND, COMMAND DOCS) with those of Redis 8 and Valkey 9, whose paths TESSERA_REDIS_8 and
TESSERA_VALKEY say: whatever they know is known here, or stands below with the reason."""

import pytest

from support.process import Server
from support.scenario import resolve

MISSING_OPTIONS = {
    "MIGRATE": {""},  # the empty key before KEYS
    "TRIMSLOTS": {"RANGES"},  # sent by primaries only
    "CLUSTER|SYNCSLOTS": {"ACK", "CONF", "FAIL", "RDBCHANNEL", "SNAPSHOT-EOF", "STREAM-EOF", "SYNC"},  # by nodes only
}
LOADS = "as in Redis 8: what a node knows of the cluster is no matter of its data"
OTHER_ROWS = {
    "CLUSTER|REPLICATE": "NO ONE is two words", "MIGRATE": "does not stop the server, so it cannot run inside MULTI",
    **dict.fromkeys(["EXEC", "MOVE", "SISMEMBER"], "takes the options of Valkey 9.2"),
    "CLIENT|NO-TOUCH": "as in Redis", "CLIENT|SETINFO": "as in Redis",
    **dict.fromkeys(["CLUSTER|COUNT-FAILURE-REPORTS", "CLUSTER|KEYSLOT", "CLUSTER|LINKS", "CLUSTER|REPLICAS", "CLUSTER|SLAVES"], LOADS),
}  # fmt: skip


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def rows(client):
    """{name: arity, flags, ACL categories}; flags and the rest as sets of words."""
    found = {}

    def add(row):
        flags = {bytes(flag) for flag in row[2]}
        # Redis puts the commands of vector sets into no category. Here, -@write forbids VADD.
        categories = set() if b"module" in flags else {bytes(category) for category in row[6]}
        found[row[0].decode().upper()] = row[1], flags, categories
        for subcommand in row[9]:
            add(subcommand)

    for row in client.ok("COMMAND"):
        add(row)
    return found


def tokens(arguments):
    found = set()
    for argument in map(pairs, arguments):
        if b"token" in argument:
            found.add(argument[b"token"].decode().strip('"'))
        found |= tokens(argument.get(b"arguments", []))
    return found


def options(client):
    """{name: words of its options}."""
    found = {}

    def add(docs):
        for name, row in pairs(docs).items():
            row = pairs(row)
            found[name.decode().upper()] = tokens(row.get(b"arguments", []))
            add(row.get(b"subcommands", []))

    add(client.ok("COMMAND", "DOCS"))
    return found


def differences(ours, theirs, older):
    """Lines of what differs and has no reason. What 7.0 has like us is theirs to explain."""
    our_rows, their_rows, older_rows = rows(ours), rows(theirs), rows(older)
    for name in sorted(their_rows):
        if name not in our_rows:
            yield f"{name} is missing"
        elif our_rows[name] not in (their_rows[name], older_rows.get(name)) and name not in OTHER_ROWS:
            yield f"{name}: {our_rows[name]} here, {their_rows[name]} there"
    our_options, their_options = options(ours), options(theirs)
    for name, words in sorted(their_options.items()):
        if left := words - our_options.get(name, words) - MISSING_OPTIONS.get(name, set()):
            yield f"{name} lacks {', '.join(sorted(left))}"


@pytest.mark.against("redis-8", "valkey")
def test_tables(options, pytestconfig):
    ours, theirs, older = (Server(binary).start() for binary in (options.server, options.reference, resolve(pytestconfig.option.reference)))
    with ours.client() as a, theirs.client() as b, older.client() as c:
        lines = list(differences(a, b, c))
    assert not lines, "\n".join(["differences without a reason:", *lines])
