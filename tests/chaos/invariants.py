"""What must hold after every event, once the nodes have recovered and the clients pause."""

import os
import shutil
from dataclasses import replace

from support.ports import free_port
from support.process import Server, temporary_directory
from support.resp import Error
from support.slots import key_slot
from support.wait import TimedOut

from .arguments import SCRATCH_DATABASES
from .contents import differences, read_contents
from .history import Judge
from .node import PATIENCE_S, wait_for
from .residents import Residents
from .search import create_index, disagreements
from .shared import SharedSettings
from .workload import TAGS

# Keys of a slot that has left are dropped in the background.
_CLEANUP_S = 20


class Violation(AssertionError):
    def __init__(self, findings):
        lines = []
        for invariant, texts in findings.items():
            lines += [f"{invariant} ({len(texts)}):", *(f"    {text}" for text in texts[:6])]
        super().__init__("\n".join(lines))


class Allowances:
    """What the events since the last check have done on purpose, or are admitted to do."""

    def __init__(self):
        self.excuses = []  # of history.py
        self.expired_leases = []  # of history.py
        self.unsure_tags = set()  # of history.py
        self.eviction = False  # keys with a TTL may be gone
        self.shifted_expiries = False  # MIGRATE sends the time to live, so the instant moves by the time that it takes


class Invariants:
    def __init__(self, deployment, workload, chance):
        self._deployment, self._workload, self._chance = deployment, workload, chance
        self._setup = deployment.setup
        self._scratch_port, self._scratch_directory = free_port(), temporary_directory()
        self._previous = {}
        self._deleted = set()
        self._needs_index = True
        self.residents = Residents(deployment)
        self.shared = SharedSettings(deployment)
        self._index_findings = {}
        self.judged_writes = self.excused_writes = 0

    def check(self, allowances, touched_nodes):
        """Raises a Violation. Loading files takes long, so that is done only for the shards of the given nodes."""
        findings = self._index_findings = {}
        if self._needs_index and not self._setup.peer:
            create_index(self._deployment.primary(self._deployment.shards[0]))
            self.residents.create()
            self._needs_index = False
        if not self._setup.peer:
            findings["data that no client changes is not as it was"] = self._in_the_end(self.residents.findings)
            findings["a query over all shards was incomplete"] = self._workload.take_incomplete_queries()
            self._workload.residents_exist = True
        findings["a shared setting is outdated"] = self._in_the_end(
            lambda: [text for node in self._deployment.nodes for text in self.shared.findings(node)]
        )
        if self._setup.cluster:
            findings["a slot is open"] = self._in_the_end(self._open_slots)
            findings["a node keeps keys of a slot that it does not own"] = self._in_the_end(self._foreign_keys)
        data = {}
        for shard in self._deployment.shards:
            self._deployment.wait_for_replicas(shard)
            primary = self._deployment.primary(shard)
            held = self._read(primary)
            data |= held
            for name, copy in self._copies(primary, any(node in shard for node in touched_nodes)):
                findings[f"{name} differs from the primary {primary}"] = differences(held, "primary", copy, "copy   ")
        findings["a key that no client wrote has changed"] = self._changes_of_resting_keys(data, allowances)
        findings["a deleted key has returned"] = [f"{key} in database {database}" for database, key in self._deleted & data.keys()]
        keys = self._workload.take_history()
        findings["the clients' history is broken"] = self._judge(keys, data, allowances)
        if findings := {invariant: texts for invariant, texts in findings.items() if texts}:
            raise Violation(findings)
        self._previous = data
        self._delete(keys)
        if self.shared.is_possible:
            self.shared.change()

    def read_all(self):
        """What the primaries hold, as `read_contents` gives it."""
        data = {}
        for shard in self._deployment.shards:
            data |= read_contents(self._deployment.primary(shard), self._setup.databases, self._setup.exact_streams, self._setup.cluster)
        return data

    def expect_flush(self, is_flushed):
        """Keys for which `is_flushed(database, key)` holds were deleted on purpose since the last check."""
        self._previous = {place: value for place, value in self._previous.items() if not is_flushed(*place)}
        self._needs_index = True
        self._workload.residents_exist = False

    def _in_the_end(self, find):
        try:
            wait_for(lambda: not find(), "", _CLEANUP_S, interval_s=0.1)
            return []
        except TimedOut:
            return find()

    def _open_slots(self):
        return [f"{node}: {' '.join(moving)}" for node in self._deployment.nodes if (moving := self._deployment.myself(node).moving)]

    def _foreign_keys(self):
        texts = []
        for slot in map(key_slot, TAGS):
            shard = self._deployment.shard_of(self._deployment.owner(slot))
            for node in self._deployment.nodes:
                if node not in shard and (count := self._count_keys(node, slot)):
                    texts.append(f"{node} has {count} keys of slot {slot}")
        return texts + [text for node in self._deployment.nodes for text in self._redirected_keys(node)]

    def _redirected_keys(self, node):
        """Finds the foreign keys of all other slots. `read_contents` skips them, because it cannot read them."""
        texts = []
        with node.client() as client:
            client.ok("READONLY")
            for database in range(self._setup.databases):
                client.ok("SELECT", database)
                # Only the slots of TAGS have many keys, and those were counted.
                keys = [key for key in client.ok("KEYS", "*") if not key.startswith(tuple(tag.encode() for tag in TAGS))]
                for key, reply in zip(keys, client.pipeline(("TYPE", key) for key in keys)):
                    if isinstance(reply, Error):
                        texts.append(f"{node} has {key.decode(errors='replace')} in database {database}, and replies {reply.decode()}")
        return texts

    def _count_keys(self, node, slot):
        commands = [
            command for number in range(self._setup.databases) for command in (("SELECT", number), ("CLUSTER", "COUNTKEYSINSLOT", slot))
        ]
        with node.client() as client:
            return sum(count for count in client.pipeline(commands)[1::2] if not isinstance(count, Error))

    def _read(self, server):
        try:
            contents = read_contents(server, self._setup.databases, exact=self._setup.exact_streams, read_only=self._setup.cluster)
            if not self._setup.peer:
                # A key may expire between the slices of a query, so a difference counts only if it stays.
                texts = self._in_the_end(lambda: disagreements(server, contents))
                self._index_findings.setdefault(f"the search index of {server} differs from the keys", []).extend(texts)
            return contents
        except OSError as error:
            raise AssertionError(f"cannot read the data of {server}: {error}") from error

    def _copies(self, primary, with_files):
        """(name, contents) of every other copy of the primary's data."""
        shard = self._deployment.shard_of(primary)
        for replica in self._deployment.siblings(primary):
            yield f"the replica {replica}", self._read(replica)
        if with_files:
            own = [node for node in shard if not node.is_peer]
            for node in own:
                yield f"the AOF of {node}", self._load(node, self._copy_aof, appendonly="yes")
            node = self._chance.choice(own)
            yield f"the RDB file of {node}", self._load(node, self._copy_rdb)

    def _copy_aof(self, node, directory):
        def manifest():
            with open(node.path("appendonlydir", "appendonly.aof.manifest")) as file:
                return node.persistence_is_idle() and file.read()

        def copied():
            shutil.rmtree(os.path.join(directory, "appendonlydir"), ignore_errors=True)
            # An automatic rewrite may begin at any time.
            before = manifest()
            return before and shutil.copytree(node.path("appendonlydir"), os.path.join(directory, "appendonlydir")) and manifest() == before

        wait_for(copied, f"the AOF of {node} is complete")

    def _copy_rdb(self, node, directory):
        wait_for(lambda: node.call("SAVE"), f"{node} saves")
        shutil.move(node.path("dump.rdb"), directory)

    def _load(self, node, copy, **options):
        """What a new server holds that starts from a copy of the node's files. In cluster mode it claims the slots of its keys."""
        directory = self._scratch_directory
        shutil.rmtree(directory)
        os.mkdir(directory)
        copy(node, directory)
        options |= (
            self._setup.data_options()
            | self._setup.options
            | {"cluster-require-full-coverage": "no", "cluster-allow-reads-when-down": "yes"}
        )
        if self._setup.cluster and self._setup.databases > 1:
            options["cluster-databases"] = self._setup.databases  # it has no proxy-port
        server = Server(node.binary, directory, self._scratch_port, **options)
        try:
            return self._read(server.start(PATIENCE_S))
        finally:
            server.kill()

    def _changes_of_resting_keys(self, data, allowances):
        def resting(contents):
            prefixes = tuple(f"{tag}{half}:".encode() for tag in TAGS for half in {"even", "odd"} - {self._workload.active_half})
            return {
                place: value for place, value in contents.items() if place[0] not in SCRATCH_DATABASES and place[1].startswith(prefixes)
            }

        before, after = resting(self._previous), resting(data)
        for place, old in list(before.items()):
            new = after.get(place)
            if old.expires_at_ms == -1:
                continue
            if new is None and allowances.eviction:
                del before[place]
            elif new and allowances.shifted_expiries and abs(new.expires_at_ms - old.expires_at_ms) < PATIENCE_S * 1000:
                before[place] = replace(old, expires_at_ms=new.expires_at_ms)
        return differences(before, "before", after, "after ")

    def _judge(self, keys, data, allowances):
        def read(key):
            value = data.get((key.database, key.name.encode()))
            if key.is_log:
                return [int(number) for number in value.content[1]] if value else []
            return int(value.content[1]) if value else None

        judge = Judge(keys, allowances.excuses, allowances.expired_leases, allowances.unsure_tags)
        texts = judge.all_violations(read)
        self.judged_writes += sum(not write.is_read for key in keys for write in key.writes)
        self.excused_writes += judge.excused
        return texts

    def _delete(self, keys):
        for tag in sorted({key.tag for key in keys}):
            commands = [command for key in keys if key.tag == tag for command in (("SELECT", key.database), ("DEL", key.name))]

            def deleted():
                with self._deployment.owner(key_slot(tag)).client() as client:
                    return not any(isinstance(reply, Error) for reply in client.pipeline(commands))

            wait_for(deleted, f"the keys of {tag} can be deleted")
        for shard in self._deployment.shards:
            self._deployment.wait_for_replicas(shard)
        self._deleted |= {(key.database, key.name.encode()) for key in keys}
