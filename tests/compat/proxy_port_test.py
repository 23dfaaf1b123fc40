"""The proxy-port of three shards gives the same replies as one Tessera server, apart from the exceptions in its guide."""

import collections
import random
import re
import time
from pathlib import Path

import pytest

from chaos.arguments import DATABASES
from chaos.mix import Mix, Vocabulary
from compat import normalise
from compat.cases import Runner, Script, split_line
from compat.pair import Pair, Side
from compat.rows import read_all_rows
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import encode

SETTINGS = {"seed": 1, "rounds": 4}

# The refusals that docs/guides/proxy-port.md lists. The single server does not get such a command.
REFUSED = re.compile("CROSSSLOT|on proxy-port|[cC]luster mode|belongs to one node|could not log in|needs other shards")
NEED_ONE_SLOT = (b"MIGRATE", b"TS.CREATERULE", b"TS.DELETERULE", b"DEBUG", b"EXEC")


class EntryNode:
    """Stands for the whole cluster where a test expects one server."""

    def __init__(self, cluster):
        self.cluster, self.port = cluster, cluster.target.options["proxy-port"]

    def client(self, **options):
        return connect(self.cluster.target, **options)

    def running(self):
        return all(server.running() for server in self.cluster.servers)


class ProxiedSide(Side):
    def __init__(self, binary, options):
        cluster = ProxiedShards(binary, **{"appendonly": "no", **options})
        self.name, self.servers, self.variables = "A", [EntryNode(cluster)], {}


class ProxiedPair(Pair):
    def __init__(self, binary, options):
        options = {"repl_diskless_sync_delay": 5, "repl_ping_replica_period": 10, **options}
        self.cluster, self.a, self.b = False, ProxiedSide(binary, options), Side("B", binary, options, cluster=False)
        self.version = ()  # both sides are Tessera, so no difference of a newer Redis applies


def ask_both(clients, words):
    """Both replies, or None if the port has refused the command."""
    clients[0].send(*words)
    first = clients[0].read_frame()
    if first[0] == "-" and REFUSED.search(first[1].decode("latin-1")):
        assert not first[1].startswith(b"CROSSSLOT Keys") or words[0].upper() in NEED_ONE_SLOT, words
        if encode(words[:1]).upper() == encode(["EXEC"]):
            clients[1]("DISCARD")
        return None
    clients[1].send(*words)
    return first, clients[1].read_frame()


def is_id_from_clock(frame):
    return frame[0] == "$" and frame[1] and abs(int(frame[1].split(b"-")[0]) / 1000 - time.time()) < 600


class ProxiedRunner(Runner):
    """After a refusal that may leave the two sides in different states, the rest of the case is left out."""

    def __init__(self, script, pair):
        script.deaf = True  # the events of different shards have no order
        super().__init__(script, pair)
        self.refusals = self.left_out = 0

    def run_case(self, name, protocol, lines):
        self.has_diverged, self.shows_effects = False, SHOW_EFFECTS.get(name, "^$")
        self.has_waits = any(re.search("%read|%raw|%closed|%until", line) for _, line in lines)
        super().run_case(name, protocol, lines)

    def run_line(self, where, line):
        words = split_line(line)
        self.has_diverged |= bool(re.search("REPLY OFF.*MULTI.*REPLY ON.*EXEC", line))  # one server sends a part of an array
        if self.has_diverged and "CONFIG SET" not in line:  # later cases need the options back
            self.left_out += 1
        elif re.search(self.shows_effects, line):
            self.left_out += 1
        elif self.has_waits or re.search(r"^(\w+:|[%?]|EVAL|FCALL)|subscribe|\$\{", line, re.I):
            super().run_line(where, line)
        elif frames := ask_both(self.clients("main"), words):
            self.compare(where, words, None, frames)
        else:
            self.refusals += 1

    def compare(self, where, words, hook, frames):
        if frames[0] != frames[1] and REFUSED.search(normalise.text(frames[0])):
            self.refusals += 1
            self.has_diverged = True
        elif words[:1] == [b"XADD"] and b"*" in words and all(map(is_id_from_clock, frames)):
            self.commands += 1
        elif not (frames[0][0] == frames[1][0] and DESCRIBES_NODES.match(b" ".join(words))):
            super().compare(where, words, hook, frames)


DESCRIBES_NODES = re.compile(rb"DEBUG (DIGEST$|CLUSTERLINK)|COMMANDLOG LEN|CLIENT LIST", re.I)
# Cases that depend on a difference that the guide lists. tests/scenarios/proxy covers passwords and invalidations.
EXCEPTIONS = {
    *("what is told and when", "opting in and out", "broadcast", "redirected"),  # the order of invalidations from several shards
    "a table that is full",  # each node has its own limit
    "seen by it, and by nobody else",  # DBSIZE takes a round trip, during which keys expire
}
# Lines of these cases show that the shards execute other commands, such as RESTORE (docs/guides/cross-shard-transactions.md).
SHOW_EFFECTS = {
    "BITOP": "OBJECT ENCODING ttl",
    "what wakes a client that waits for a key of another type": "STORE",
    "one for each value, another if the type is new": "PFMERGE",
    # rdb_changes_since_last_save
    **dict.fromkeys(("keys", "moves between lists", "searches of places", "sort into a list"), r"RENAME|COPY|LMOVE|RPOPLPUSH|(?<!RE)STORE"),
}


def scripts():
    for path in sorted(Path(__file__).parent.glob("*cases/*.txt")):
        script = Script(str(path))
        if not script.cluster and "cluster-enabled" not in script.options and any(case[0] not in EXCEPTIONS for case in script.cases):
            yield pytest.param(
                script, id=f"{path.parent.name}/{path.stem}", marks=[] if path.stem == "transactions" else [pytest.mark.extended]
            )


@pytest.mark.parametrize("script", scripts())
def test_script(options, script):
    runner = ProxiedRunner(script, ProxiedPair(options.server, script.options))
    for name, protocols, lines in script.cases:
        if name in EXCEPTIONS or any("CONFIG SET requirepass" in line for _, line in lines):  # it would need masterauth
            print(f"left out: {name}")
            continue
        for protocol in protocols:
            runner.run_case(name, protocol, lines)
            assert runner.pair.running(), "\n".join([*runner.differences, "a server has died"])
    print(f"{runner.commands} replies compared, {runner.refusals} refusals, {runner.left_out} lines left out")
    assert not runner.differences, "\n".join(runner.differences)
    assert runner.commands > runner.refusals


# These would end, stall or reconfigure the connection or the servers. The cases and tests/scenarios/proxy cover them.
NOT_DRAWN = re.compile(
    r"(QUIT|RESET|HELLO|MONITOR|.?(UN)?SUBSCRIBE|MULTI|WATCH|MIGRATE|WAIT|WAITAOF|DEBUG|BGSAVE|BGREWRITEAOF|PFSELFTEST"
    r"|CLIENT (KILL|PAUSE|REPLY|TRACKING|CAPA|UNBLOCK))$"
)
# These depend on chance or on the clock. Both sides must fail or succeed, and the keys are deleted afterwards.
UNREPEATABLE = re.compile(
    r"SPOP|EXPIRE|SETEX|\b[EP]X(AT)?\b|RESTORE|CLAIM|XNACK|(XADD|TS\.\w*ADD).* \*|TS\.(IN|DE)CRBY|TOPK\.(ADD|INCRBY)", re.I
)
# The same, but they change no keys.
DIFFER = re.compile(
    r"RAND|SCAN|TTL|DUMP|INFO|DEBUG|DIGEST|XPENDING|PROFILE|VLINKS|^(TIME|LASTSAVE|ROLE|LOLWUT|MEMORY|LATENCY|SLOWLOG|COMMANDLOG|HOTKEYS)"
    r"|^(OBJECT IDLETIME|CLIENT (ID|LIST)|ACL (GENPASS|LOG)|CONFIG GET)",
    re.I,
)


def draw_arguments(chance, arguments, keys):
    words = []
    for argument in arguments:
        for _ in range(0 if argument.optional and chance.random() < 0.7 else chance.randint(1, 3 if argument.multiple else 1)):
            words += [argument.token] if argument.token else []
            if argument.inner:
                words += draw_arguments(chance, [chance.choice(argument.inner)] if argument.type == "oneof" else argument.inner, keys)
            elif argument.type == "key":
                words.append(chance.choice(keys))
            elif argument.name == "timeout":
                words.append("0.001")
            elif argument.type != "pure-token":
                words.append(chance.choice({"string": ("a", "b", "1"), "pattern": ("*", "*1")}.get(argument.type, (1, 2))))
    return words


@pytest.mark.extended
@pytest.mark.seeded
@pytest.mark.long_form(10, rounds=300)
def test_every_command_of_the_table(options):
    compare_every_command(ProxiedPair(options.server, {}), options.seed, options.rounds)


def compare_every_command(pair, seed, rounds):
    """Each round draws every command from COMMAND DOCS, after the harness's writes to keys of its family."""
    single, chance = pair.b.servers[0], random.Random(seed)
    vocabulary = Vocabulary(single, cluster=True, databases=DATABASES)
    mix, rows = Mix(chance, vocabulary), [row for row in read_all_rows(single).values() if not NOT_DRAWN.match(row.name)]
    families = collections.defaultdict(list)
    for row in rows:
        families[row.group, row.name.rpartition(".")[0]].append(row)
    differences, succeeded = [], set()

    def run(clients, command, keys):
        words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
        # Each node has its own sequence of random numbers.
        words = [b"math.randomseed(%d) %s" % (chance.randrange(1000), word) if b"math.random(" in word else word for word in words]
        text = b" ".join(words).decode("latin-1")
        if not (frames := ask_both(clients, words)):
            return
        unrepeatable = UNREPEATABLE.search(text)
        if unrepeatable or DIFFER.search(text):
            same = (frames[0][0] == "-") == (frames[1][0] == "-")
        else:
            same = frames[0] == frames[1] or normalise.hook_for(words)(*frames)
        if not same:
            differences.append(f"{text[:200]!r}\n    A {normalise.text(frames[0])[:300]}\n    B {normalise.text(frames[1])[:300]}")
        if frames[0][0] != "-":
            succeeded.add(words[0].upper())
        if unrepeatable and (named := [key for key in keys if key.encode() in words]):
            ask_both(clients, ["DEL", *named])

    for number in range(rounds):
        clients = pair.connect(2 + number % 2)
        for family in families.values():
            keys = [f"{{{key}}}other" for key in KEYS]
            names = [name for row in family if (name := row.name.lower().replace(" ", "|")) in vocabulary.templates]
            prefix = f"{{{chance.choice(KEYS)}}}" if number % 4 < 2 else "spread:"
            for command in (command for name in chance.sample(names, len(names)) for command in mix.commands(name, prefix)):
                keys += [word for word in command if str(word).startswith(prefix)]
                run(clients, command, keys)
            for row in chance.sample(family, len(family)):
                run(clients, row.words + draw_arguments(chance, row.arguments, keys), keys)
    print(f"{len(rows)} commands and subcommands drawn; {len(succeeded)} commands have succeeded")
    assert not differences, "\n".join(differences)
    assert len(succeeded) > 300
