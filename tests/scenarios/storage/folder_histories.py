"""Random histories of one data directory. Tessera must end with at least as many writes as another server on the same history."""

import os
import random
import shutil

import pytest

from support.folders import AOF, DEFAULTS, NOTHING, ONLY_AOF, SNAPSHOTS, fetch_rdb, next_file_time, server_in, until_logged, until_rewritten
from support.ports import release_old_ports
from support.process import end_all, last_log_lines, temporary_directory
from support.scenario import equal
from support.wait import eventually

SETTINGS = {
    "seed": 1,  # the first
    "seeds": 12,
    "previous": "",  # the server of the last release, to compare with it too
}
PERSISTENCE = {"defaults": DEFAULTS, "aof": AOF, "only-aof": ONLY_AOF, "snapshots": SNAPSHOTS, "nothing": NOTHING}
# The weights of the steps. The name of each is a method of Folder.
WITH_SERVER = {"write": 10, "stop": 4, "kill": 5, "discard": 1, "save": 2, "rewrite": 1, "aof_on": 2, "aof_off": 1, "fetch": 1}
OF_FILES = {"back_up": 2, "put_back": 1, "delete": 1}


def draw(seed):
    """A list of (step, server, argument). Server 1 is a second one in the directory."""
    chance, running, steps = random.Random(seed), set(), []
    kinds = chance.choices(list(PERSISTENCE), (4, 3, 2, 1, 1), k=chance.randint(1, 3))
    has_second, changes_files = chance.random() < 0.35, chance.random() < 0.4
    for _ in range(chance.randint(6, 24)):
        who = int(has_second and chance.random() < 0.35)
        if changes_files and chance.random() < 0.2:
            steps.append((chance.choices(list(OF_FILES), OF_FILES.values())[0], who, None))
        elif not running and chance.random() < 0.15:
            steps.append(("move", who, None))
        elif who not in running:
            steps.append(("start", who, chance.choice(kinds)))
            running.add(who)
        else:
            step = chance.choices(list(WITH_SERVER), WITH_SERVER.values())[0]
            steps.append((step, who, chance.randint(1, 20) if step == "write" else None))
            running -= {who} if step in ("stop", "kill", "discard") else set()
    steps += [(chance.choice(("stop", "kill")), who, None) for who in chance.sample(sorted(running), len(running))]
    return [*steps, ("start", 0, chance.choice(kinds))]


class Folder:
    def __init__(self, binary):
        self.binary, self.directory, self.servers, self.written = binary, temporary_directory(), {}, 0
        self.backup, self.was_put_back = os.path.join(temporary_directory(), "backup.rdb"), False

    def play(self, steps):
        """Returns the number of writes that the last server has."""
        for step, who, argument in steps:
            getattr(self, step)(who, *([] if argument is None else [argument]))
        with self.servers[0].client() as client:
            keys = client.ok("KEYS", "*")
            self.counts = {client.ok("GET", key) for key in keys}
        return len(keys)

    def _rdb(self):
        return os.path.join(self.directory, "dump.rdb")

    def start(self, who, persistence):
        self.servers[who] = server_in(self.binary, self.directory, PERSISTENCE[persistence])

    def write(self, who, count):
        with self.servers[who].client() as client:
            for self.written in range(self.written + 1, self.written + count + 1):
                client("INCR", self.written)

    def stop(self, who):
        equal(self.servers[who].terminate(), 0)

    def kill(self, who):
        until_logged(self.servers[who])
        self.servers[who].kill()

    def discard(self, who):
        with self.servers[who].client() as client:
            client.send("SHUTDOWN", "NOSAVE")
            self.servers[who].wait()

    def save(self, who):
        self.servers[who].call("SAVE")

    def _command_and_rewrite(self, who, *command):
        with self.servers[who].client() as client:
            client(*command)
        until_rewritten(self.servers[who])

    def rewrite(self, who):
        self._command_and_rewrite(who, "BGREWRITEAOF")

    def aof_on(self, who):
        self._command_and_rewrite(who, "CONFIG", "SET", "appendonly", "yes")

    def aof_off(self, who):
        self.servers[who].call("CONFIG", "SET", "appendonly", "no")

    def fetch(self, who):
        fetch_rdb(self.servers[who], self._rdb())
        eventually(lambda: self.servers[who].info("persistence")["rdb_bgsave_in_progress"] == "0", 30, "the snapshot ends")
        next_file_time()

    def back_up(self, _):
        if os.path.exists(self._rdb()):
            shutil.copy(self._rdb(), self.backup)

    def put_back(self, _):
        if os.path.exists(self.backup):
            next_file_time()
            shutil.copy(self.backup, self._rdb())
            self.was_put_back = True

    def delete(self, _):
        if os.path.exists(self._rdb()):
            os.remove(self._rdb())

    def move(self, _):
        self.directory = shutil.copytree(self.directory, os.path.join(temporary_directory(), "copy"), copy_function=shutil.copyfile)


def promises_all_writes(steps):
    """One server at a time, which always has a log, and no step that discards."""
    harmless = ("start", "write", "stop", "kill", "save", "aof_on", "fetch", "back_up", "move")
    return all(step in harmless and who == 0 and argument not in ("snapshots", "nothing") for step, who, argument in steps)


def fault_of(options, seed):
    steps, ours = draw(seed), Folder(options.server)
    kept = ours.play(steps)
    if ours.counts - {b"1"}:
        return "a write was applied twice"
    if promises_all_writes(steps) and kept != ours.written:
        return f"{kept} of {ours.written} writes"
    for other in filter(None, (options.reference, options.previous)):
        try:
            theirs = Folder(other).play(steps)
        except AssertionError:  # it does not start or stop in this history
            continue
        if kept < theirs and not ours.was_put_back:
            return f"{kept} writes, and {other} has {theirs}"
    return None


@pytest.mark.extended
@pytest.mark.seeded
@pytest.mark.long_form(10, seeds=400)
@pytest.mark.against("redis-8")
def test_no_history_loses_more_than_with_another_server(options):
    faults = []
    for seed in range(options.seed, options.seed + options.seeds):
        try:
            fault = fault_of(options, seed)
        except AssertionError as error:
            fault = f"{error}\n{last_log_lines(8)}\n"
        if fault:
            faults.append(
                f"seed {seed}: {fault}: {' '.join(f'{step}{who}({value})' for step, who, value in draw(seed)).replace('(None)', '')}"
            )
        end_all()
        release_old_ports()
    assert not faults, "\n".join(faults)
