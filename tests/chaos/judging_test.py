"""The judge of histories finds each kind of violation, and excuses no more than it says."""

from chaos.history import Excuse, Judge, Key, Write
from support.scenario import contains, equal

CUT_OFF, OTHER = "a0", "b0"


def write(value, at, node=CUT_OFF, **fields):
    return Write(value, sent=at, node=node, acknowledged=at + 0.1, **fields)


def verdict(is_log, writes, found, excuses=()):
    key = Key("key", "tag", 0, is_log, writes)
    return "\n".join(Judge([key], excuses).violations(key, found))


def test_logs(options):
    writes = [write(1, 1), write(2, 2), write(3, 3, node=None)]
    equal(verdict(True, writes, [1, 2]) + verdict(True, writes, [1, 2, 3]), "")
    contains(verdict(True, writes, [2]), "lost")
    contains(verdict(True, writes, [1, 2, 2]), "duplicates")
    contains(verdict(True, writes, [2, 1]), "out of order")
    contains(verdict(True, writes, [1, 2, 4]), "never sent")


def test_registers(options):
    equal(verdict(False, [write(1, 1), write(None, 2, found=1)], None), "")
    contains(verdict(False, [write(1, 1), write(None, 2, found=1)], 1), "came back")
    contains(verdict(False, [write(1, 1), write(2, 2, found=None)], 2), "held None")
    contains(verdict(False, [], 1), "never sent")


def test_excuses(options):
    excuses = [Excuse(CUT_OFF, since=2, until=6)]
    equal(verdict(True, [write(1, 3)], [], excuses), "")
    for lost in (write(1, 1), write(1, 7), write(1, 3, node=OTHER), write(1, 3, confirmed=True)):
        contains(verdict(True, [lost], [], excuses), "lost")
    contains(verdict(True, [write(1, 3), write(2, 4, confirmed=True)], [2], excuses), "lost")
