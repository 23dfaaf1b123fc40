"""Draws the requests of the workload: a generator's commands, sent as they are, in a transaction, by a script or by a function."""

from dataclasses import dataclass

from compat import generator
from compat.rows import read_rows

from .arguments import CALL, CALLER_LIBRARY, Arguments, Payloads
from .commands import BLOCKING, TEMPLATES, TEMPLATES_WITHOUT_FLAG, WEIGHTS, write_commands

_WHOLE_SERVER = ("flushdb", "swapdb", "function|delete", "function|flush", "function|load", "function|restore")


@dataclass
class Request:
    name: str  # of the generator whose command comes last, or None if the last reply does not depend on it
    commands: list


class Vocabulary:
    """The generators that every server of a run understands. `server` is an empty Tessera, `peer` another server or None."""

    def __init__(self, server, peer=None, cluster=False, databases=1, functions=True):
        names = write_commands(server) & write_commands(peer or server)
        if databases == 1:
            names -= {"flushdb", "swapdb", "move"}
        if not functions:
            names -= {name for name in names if name.startswith("function|")}
        self.functions = functions
        if cluster:
            names -= {"swapdb"}
        if cluster and peer and "valkey_version" in peer.info("server"):
            names -= {"msetex"}  # Valkey 9.1 executes it for slots that it does not own
        if peer:
            # Redis 8.8 does not propagate a VADD that replaces a vector, and each server builds a graph of its own.
            names -= {"vadd", "vrem", "vsetattr"}
        self.templates = {name: template for name, template in TEMPLATES.items() if name in names} | TEMPLATES_WITHOUT_FLAG
        if peer and "valkey_version" not in peer.info("server"):
            # A Redis 8.8 replica ignores an HPERSIST that arrives after the field's time, also from a Redis primary.
            self.templates["hpersist"] = "HSETEX $hash EX 3000000 FIELDS 1 lasting $value; HPERSIST $hash FIELDS 1 lasting"
            self.templates["hgetex"] = TEMPLATES["hgetex"].replace("|PERSIST", "")
        self.databases = databases
        self.payloads = Payloads(server)
        # The generator of tests/compat adds extreme and wrong arguments. Servers of other vendors differ in some of those.
        plain = set() if peer else names - {*BLOCKING, *_WHOLE_SERVER, "flushall", "move", "copy"}
        self.rows = [row for name, row in sorted(read_rows(server).items()) if name.lower().replace(" ", "|") in plain]
        self.rows = [row for row in self.rows if row.group in generator.FAMILIES and row.name not in ("SETRANGE", "SETBIT", "BITFIELD")]


class _OddCommands(generator.Generator):
    """Commands made from COMMAND DOCS, on keys of their own."""

    def draw(self, prefix):
        row = self.random.choice(self.rows)
        self._keys = f"{prefix}odd-{row.group}:"
        return [word if isinstance(word, bytes) else str(word).encode("latin-1") for word in self.command(row)]

    def key(self, command):
        return f"{self._keys}{self.random.choice((0, 0, 1))}"


class Mix:
    def __init__(self, chance, vocabulary, blocking=False):
        """With `blocking` it draws only commands that block, and lets them wait long enough for another client to serve them."""
        self._chance, self._vocabulary, self._blocking = chance, vocabulary, blocking
        self._names = [name for name in vocabulary.templates if not blocking or name in BLOCKING]
        self._weights = [WEIGHTS.get(name, 1) for name in self._names]
        self._odd = _OddCommands(chance.random(), vocabulary.rows, families=generator.FAMILIES)

    def commands(self, name, prefix):
        vocabulary = self._vocabulary
        arguments = Arguments(self._chance, prefix, vocabulary.payloads, vocabulary.databases, 300 if self._blocking else 1)
        return arguments.commands(vocabulary.templates[name])

    def draw(self, prefix, succeeded=None):
        """A generator that is not in `succeeded` comes more often, so that even a short run has them all."""
        if succeeded is not None and (name := self._chance.choice(self._names)) not in succeeded:
            return Request(name, self.commands(name, prefix))
        form = "plain" if self._blocking else self._chance.choices(("plain", "multi", "eval", "fcall", "odd"), (12, 3, 2, 1, 2))[0]
        if form == "fcall" and not self._vocabulary.functions:
            form = "eval"
        if form == "odd" and self._odd.rows:
            return Request(None, [self._odd.draw(prefix)])
        name = self._draw_name()
        commands = self.commands(name, prefix)
        if form == "multi" and name not in _WHOLE_SERVER:
            others = [other for other in (self._draw_name(), self._draw_name()) if other not in _WHOLE_SERVER]
            commands += [command for other in others for command in self.commands(other, prefix)]
            return Request(None, [["MULTI"], *commands, ["EXEC"]])
        if form in ("eval", "fcall") and name not in _WHOLE_SERVER:
            keys = [word for word in commands[-1] if isinstance(word, str) and word.startswith(prefix)]
            call = [len(keys), *keys, *commands.pop()]
            if form == "eval":
                return Request(None, [*commands, ["EVAL", CALL, *call]])
            return Request(None, [*commands, ["FUNCTION", "LOAD", CALLER_LIBRARY], ["FCALL", "call", *call]])
        return Request(name, commands)

    def _draw_name(self):
        return self._chance.choices(self._names, self._weights)[0]
