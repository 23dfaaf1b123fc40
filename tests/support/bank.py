"""Checks commands across shards, with clients of proxy-port that work until the bank closes.

  tellers     move money between accounts, and append the transfer's number to two journals in the same transaction
  couriers    move tokens between lists, push numbered jobs to queues, and pop them from all queues at once
  an auditor  reads the accounts, the tokens and the journals. No read may show a part of a command

In the end, the journals must agree with the tellers' replies and explain every balance, and no job may be lost or delivered twice.
"""

import collections
import itertools
import random

from .background import Background
from .resp import Error, ReplyError
from .wait import eventually

_TOKENS = [b"%d" % i for i in range(6)]
_TRANSFER = """redis.call('DECRBY', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], ARGV[1])
return {redis.call('APPEND', KEYS[3], ARGV[2]), redis.call('APPEND', KEYS[4], ARGV[2])}"""
# It runs on the shard of its first key until it meets another.
_UNDECLARED_TRANSFER = "local KEYS = {KEYS[1], unpack(ARGV, 3)} " + _TRANSFER
_READ_UNDECLARED = "local values = {} for i, key in ipairs(ARGV) do values[i] = redis.call('GET', key) end return values"
# The errors that faults may cause. All but the first two mean that nothing was applied.
_ERRORS = ("UNCOMMITTED", "APPLIED", "CLUSTERDOWN", "EXECABORT", "LOADING", "MISCONF", "NOREPLICAS", "OOM")
APPLIED, REFUSED, UNKNOWN = "applied", "refused", "unknown"


class Broken(AssertionError):
    """Atomicity or isolation is violated."""


def _require(condition, text):
    if not condition:
        raise Broken(text)


def _transaction(client, commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def _numbers(values):
    return [int(value or 0) for value in values]


def _compare(outcomes, found, what, excused=0):
    """`found` must have each applied number once, except for `excused` many, and no refused one."""
    counts = collections.Counter(found)
    _require(not (wrong := [n for n in counts if counts[n] > 1]), f"{what} {wrong} exist twice")
    _require(not (wrong := [n for n in counts if outcomes[n] == REFUSED]), f"{what} {wrong} were refused, but exist")
    _require(len(lost := [n for n in outcomes if outcomes[n] == APPLIED and n not in counts]) <= excused, f"{what} {lost} are lost")


class _Client(Background):
    def __init__(self, bank, name):
        super().__init__()
        self.bank, self.name, self.chance, self.done = bank, name, random.Random(f"{bank.name}:{name}"), 0

    def work(self):
        while not self.stopping.wait(0.01):
            try:
                with self.bank.connect(self.chance) as client:
                    while not self.stopping.wait(self.bank.pause_s):
                        self.done += self.step(client)
            except OSError:
                self.bank.errors["disconnected"] += 1

    def outcome(self, reply):
        if not isinstance(reply, Error):
            return REFUSED if reply is None else APPLIED
        assert reply.code in _ERRORS, f"{self.name} has got {reply}"
        self.bank.errors[reply.code] += 1
        return {"UNCOMMITTED": UNKNOWN, "APPLIED": APPLIED}.get(reply.code, REFUSED)

    def has_value(self, reply):
        return self.outcome(reply) == APPLIED and not isinstance(reply, Error)


class _Teller(_Client):
    def __init__(self, bank, name):
        super().__init__(bank, name)
        self.journals, self.transfers, self.outcomes = bank.new_keys(name, 2), [], {}

    def step(self, client):
        (source, target), amount = self.chance.sample(self.bank.accounts, 2), self.chance.randint(1, 9)
        form = self.chance.choice(("multi", "watch", "script", "undeclared" if self.bank.undeclared_keys else "script"))
        number = len(self.transfers)
        changes = [("DECRBY", source, amount), ("INCRBY", target, amount)]
        if form == "watch":
            replies = client.pipeline([("WATCH", source, target), ("GET", source), ("GET", target)])
            if not all(reply is None or self.has_value(reply) for reply in replies):
                client("UNWATCH")
                return False
            balances = _numbers(replies[1:])
            changes = [("MSET", source, balances[0] - amount, target, balances[1] + amount)]
        self.transfers.append((source, target, amount))
        self.outcomes[number] = UNKNOWN
        if form == "script":
            reply = client("EVAL", _TRANSFER, 4, source, target, *self.journals, amount, f"{number} ")
        elif form == "undeclared":
            code = f"{_UNDECLARED_TRANSFER} -- {self.chance.choice((0, number))}"  # the entry node has not seen some of them
            reply = client("EVAL", code, 1, source, amount, f"{number} ", target, *self.journals)
        else:
            reply = _transaction(client, [*changes, *(("APPEND", journal, f"{number} ") for journal in self.journals)])
        self.outcomes[number] = self.outcome(reply)
        _require(not isinstance(reply, list) or reply[-1] == reply[-2], f"the journals of {self.name} differ at transfer {number}: {reply}")
        return self.outcomes[number] == APPLIED


class _Courier(_Client):
    def __init__(self, bank, name):
        super().__init__(bank, name)
        self.outcomes, self.delivered, self.pops_without_reply = {}, [], 0

    def step(self, client):
        return self.chance.choice((self.move, self.push, self.pop))(client)

    def move(self, client):
        ends = (*self.chance.sample(self.bank.lists, 2), "LEFT", "RIGHT")
        return self.has_value(client(*self.chance.choice((("LMOVE", *ends), ("BLMOVE", *ends, 0.02)))))

    def push(self, client):
        job = f"{self.name}:{len(self.outcomes)}".encode()
        self.outcomes[job] = UNKNOWN
        self.outcomes[job] = self.outcome(client("LPUSH", self.chance.choice(self.bank.queues), job))
        return False

    def pop(self, client):
        queues = self.chance.sample(self.bank.queues, len(self.bank.queues))
        self.pops_without_reply += 1
        reply = client(*self.chance.choice((("BRPOP", *queues, 0.05), ("BLMPOP", 0.05, len(queues), *queues, "RIGHT"))))
        if isinstance(reply, list):
            self.delivered += reply[1] if isinstance(reply[1], list) else reply[1:]
        self.pops_without_reply -= isinstance(reply, list) or self.outcome(reply) == REFUSED
        return isinstance(reply, list)


class _Auditor(_Client):
    def step(self, client):
        read = self.chance.choice((["MGET"], ["EVAL_RO", _READ_UNDECLARED, 0])) if self.bank.undeclared_keys else ["MGET"]
        if self.has_value(balances := client(*read, *self.bank.accounts)):
            _require(sum(_numbers(balances)) == 0, f"the total is wrong: {balances}")
        if self.has_value(lists := _transaction(client, [("LRANGE", name, 0, -1) for name in self.bank.lists])):
            _require(sorted(sum(lists, [])) == _TOKENS, f"the tokens are wrong: {lists}")
        # Commands of one slot, one after the other.
        lengths = [client("STRLEN", journal) for journal in self.chance.sample(self.chance.choice(self.bank.tellers).journals, 2)]
        if all(map(self.has_value, lengths)):
            _require(lengths[0] <= lengths[1], f"a transfer was in one journal, and later not in the other: {lengths}")
        return isinstance(balances, list) and isinstance(lists, list)


class Bank:
    """`connect(chance)` returns a client of some proxy-port. The keys begin with the `tags` in turn, and then with `name`."""

    def __init__(self, connect, tellers=3, pause_s=0.002, name="bank", tags=("",), undeclared_keys=True):
        self.undeclared_keys = undeclared_keys
        self.connect, self.pause_s, self.name, self.errors = connect, pause_s, name, collections.Counter()
        self._tags, self.keys = itertools.cycle(tags), []
        self.accounts, self.lists, self.queues = self.new_keys("account", 8), self.new_keys("tokens", 3), self.new_keys("queue", 3)
        self.tellers = [_Teller(self, f"teller{i}") for i in range(tellers)]
        self.couriers = [_Courier(self, f"courier{i}") for i in range(2)]
        self.clients = [*self.tellers, *self.couriers, _Auditor(self, "auditor")]

    def new_keys(self, kind, count):
        self.keys += [f"{next(self._tags)}{self.name}:{kind}:{i}" for i in range(count)]
        return self.keys[-count:]

    def __enter__(self):
        self.open()
        return self

    def __exit__(self, failure, *unused):
        for thread in self.clients:
            thread.stopping.set()
        if not failure:
            self.close()
            self.judge()

    def open(self):
        self._insist([("DEL", self.lists[0]), ("RPUSH", self.lists[0], *_TOKENS)])
        for thread in self.clients:
            thread.start()

    def goes_on(self, steps=3):
        for thread, goal in [(thread, thread.done + steps) for thread in self.clients]:
            eventually(lambda: self._raise_errors() or thread.done >= goal, 120, f"{thread.name} goes on", interval_s=0.01)

    def close(self):
        for thread in self.clients:
            thread.stopping.set()
        for thread in self.clients:
            thread.join()

    def delete(self):
        self._insist([("DEL", *self.keys)])

    def judge(self):
        """After `close`."""
        self._raise_errors()
        values = self._judge_values(self._insist(self._reads()))
        for teller in self.tellers:
            _compare(teller.outcomes, values[teller.journals[0]], f"of {teller.name}, the transfers")
        jobs = [job for courier in self.couriers for job in courier.delivered] + [job for queue in self.queues for job in values[queue]]
        outcomes = collections.ChainMap(*(courier.outcomes for courier in self.couriers))
        _compare(outcomes, jobs, "the jobs", excused=sum(courier.pops_without_reply for courier in self.couriers))

    def judge_copy(self, client):
        """The data of the client's server, such as a backup, must contain each command wholly or not at all."""
        values = self._judge_values(_transaction(client, self._reads()))
        assert any(values[teller.journals[0]] for teller in self.tellers), "the copy has no transfer"

    def _reads(self):
        return [("LRANGE", key, 0, -1) if key in self.lists + self.queues else ("GET", key) for key in self.keys]

    def _judge_values(self, replies):
        values = {key: reply if isinstance(reply, list) else _numbers((reply or b"").split()) for key, reply in zip(self.keys, replies)}
        unexplained = {account: sum(values[account]) for account in self.accounts}
        for teller in self.tellers:
            first, second = (values[journal] for journal in teller.journals)
            _require(first == second, f"the journals of {teller.name} differ in {set(first) ^ set(second)}")
            for source, target, amount in (teller.transfers[number] for number in first):
                unexplained[source] += amount
                unexplained[target] -= amount
        _require(not any(unexplained.values()), f"the journals do not explain {unexplained}")
        _require((tokens := sorted(token for name in self.lists for token in values[name])) == _TOKENS, f"the tokens are {tokens}")
        return values

    def _insist(self, commands):
        """Repeats the transaction until it succeeds."""

        def replies():
            with self.connect(random) as client:
                if isinstance(reply := _transaction(client, commands), Error):
                    raise ReplyError(reply)
                return reply

        return eventually(replies, 60, "the bank's keys are served", ignore=(OSError, ReplyError))

    def _raise_errors(self):
        for thread in self.clients:
            if thread.error:
                raise thread.error
