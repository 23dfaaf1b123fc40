"""The command table of a running server, as COMMAND DOCS tells it: what the generator of random commands is fed with."""

from dataclasses import dataclass, field, replace

# Groups whose commands read and write data.
DATA_GROUPS = {
    "string", "bitmap", "hyperloglog", "list", "set", "hash", "sorted-set", "geo", "stream", "generic", "transactions",
}  # fmt: skip
ALSO = {"PUBLISH", "SPUBLISH", "PUBSUB", "SWAPDB", "FLUSHDB", "FLUSHALL", "DBSIZE", "SELECT", "ECHO", "PING"}
# Not for a pair of servers that must stay alike: other processes, other clients, the time, internals of the encoding.
NEVER = {"MIGRATE", "WAIT", "WAITAOF", "PFDEBUG", "PFSELFTEST", "RESTORE-ASKING"}


@dataclass
class Argument:
    name: str
    type: str
    token: bytes | None
    optional: bool
    multiple: bool
    multiple_token: bool
    inner: list = field(default_factory=list)


@dataclass
class Row:
    words: list  # [b"XGROUP", b"CREATE"]
    group: str
    arguments: list

    @property
    def name(self):
        return b" ".join(self.words).decode()


def _argument(fields):
    flags = {bytes(flag) for flag in fields.get(b"flags", [])}
    token = fields.get(b"token")
    return Argument(
        name=fields[b"name"].decode().lower().replace("_", "-"),
        type=fields[b"type"].decode(),
        token=None if token is None else b"" if token == b'""' else token,
        optional=b"optional" in flags,
        multiple=b"multiple" in flags,
        multiple_token=b"multiple_token" in flags,
        inner=[_argument(inner) for inner in fields.get(b"arguments", [])],
    )


def tokens_of(arguments):
    return {a.token for a in arguments if a.token} | {token for a in arguments for token in tokens_of(a.inner)}


def _known(arguments, tokens):
    """The arguments without those whose token is not among these, and what cannot do without them."""
    kept = []
    for argument in arguments:
        inner = _known(argument.inner, tokens)
        lacks = {a.name for a in argument.inner if not a.optional} - {a.name for a in inner}
        if argument.token and argument.token not in tokens or (argument.inner and not inner) or (argument.type == "block" and lacks):
            continue
        kept.append(replace(argument, inner=inner))
    return kept


def without_news(row, reference):
    """A row of a newer server without the options that the reference's row does not have."""
    return replace(row, arguments=_known(row.arguments, tokens_of(reference.arguments)))


def read_all_rows(server):
    """Row by name ("XGROUP CREATE") of all commands that the server knows."""
    with server.client(protocol=3) as client:
        docs = client.ok("COMMAND", "DOCS")
    rows = [
        Row(name.upper().split(b"|"), fields.get(b"group", b"").decode(), [_argument(argument) for argument in inner.get(b"arguments", [])])
        for top, fields in docs.items()
        for name, inner in (fields.get(b"subcommands") or {top: fields}).items()
    ]
    return {row.name: row for row in rows}


def read_rows(server):
    """The same of the data commands."""

    def is_wanted(row):
        name = row.words[0].decode()
        return name not in NEVER and (row.group in DATA_GROUPS or name in ALSO) and row.words[-1] != b"HELP"

    return {name: row for name, row in read_all_rows(server).items() if is_wanted(row)}
