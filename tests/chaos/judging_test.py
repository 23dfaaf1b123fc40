"""The judge of histories finds each kind of violation, and excuses no more than it says."""

from chaos.deployment import agreed_part
from chaos.history import Excuse, ExpiredLease, Judge, Key, Term, Write, failover_excuses, needless_failovers
from support.cluster import parse_nodes
from support.scenario import contains, equal

CUT_OFF, OTHER = "a0", "b0"


def write(value, at, node=CUT_OFF, **fields):
    return Write(value, sent=at, node=node, acknowledged=at + 0.1, **fields)


def verdict(is_log, writes, found, excuses=(), expired_leases=()):
    key = Key("key", "tag", 0, is_log, writes)
    return "\n".join(Judge([key], excuses, expired_leases).all_violations(lambda _: found))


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


def test_reads(options):
    def read(found, at, node=CUT_OFF):
        return write(None, at, node, found=found, is_read=True)

    first, second = write(1, 1), write(2, 3, OTHER, found=1)
    equal(verdict(False, [read(None, 0), first, read(1, 2), second, read(2, 4)], 2), "")
    contains(
        verdict(False, [first, second, read(1, 4)], 2), "held 1 after the write of 2 that b0 acknowledged at 3.100, as the read that a0"
    )
    contains(verdict(False, [first, read(7, 2)], 1), "held 7")
    equal(verdict(False, [first, read(None, 2, OTHER)], None, [Excuse(CUT_OFF, since=0, until=2)]), "", "a write that may be lost")


def test_leases(options):
    leases = [ExpiredLease(CUT_OFF, since=2, until=6)]
    contains(verdict(True, [write(1, 2.5)], [1], expired_leases=leases), "0.500 s after the end of that node's lease")
    contains(verdict(True, [write(1, 3)], [], [Excuse(CUT_OFF, 0, 9)], leases), "lease", "an excuse covers only the loss")
    for allowed in (write(1, 1.95), write(1, 5.95), write(1, 3, node=OTHER), write(1, 3, node=None)):
        equal(verdict(True, [allowed], [1], expired_leases=leases), "")


def test_only_a_failover_excuses_a_loss(options):
    first, second, third = Term(CUT_OFF, 1), Term(OTHER, 4), Term(CUT_OFF, 5)

    def loses(lost, last, successor=None):
        return verdict(True, [lost], [], failover_excuses([CUT_OFF, OTHER], first, last, since=2, now=9, successor=successor))

    contains(loses(write(1, 3), first), "lost", "without a failover")
    equal(loses(write(1, 3), second, (second, 5)), "")
    contains(loses(write(1, 6), second, (second, 5)), "lost", "after the election")
    contains(loses(write(1, 4, OTHER), second, (second, 5)), "lost", "at a successor that has stayed")
    equal(loses(write(1, 6, OTHER), third, (second, 5)), "", "at a successor that was replaced too")
    contains(loses(write(1, 1), third), "lost", "before the event")
    contains(loses(write(1, 3, confirmed=True), third), "lost", "confirmed by WAIT")


def test_a_confirmation_covers_no_earlier_term(options):
    writes = [write(1, 3), write(2, 8, confirmed=True)]
    equal(verdict(True, writes, [2], [Excuse(CUT_OFF, since=2, until=9, several_terms=True)]), "")


def test_needless_failovers(options):
    before = [Term(CUT_OFF, 1), Term(OTHER, 2)]
    equal(needless_failovers(before, list(before)), [])
    equal(needless_failovers(before, [Term("a1", 3), before[1]]), ["a1 has replaced a0 in epoch 3"])
    assert needless_failovers(before, [Term(CUT_OFF, 4), before[1]]), "two failovers in a row"


def test_nodes_must_agree_on_the_epochs_of_primaries(options):
    def view(epoch, slots):
        return agreed_part(parse_nodes(f"{'a' * 40} 127.0.0.1:1@2 master - 0 0 {epoch} connected{slots}".encode()).values())

    assert view(1, " 0-5") != view(2, " 0-5")
    equal(view(1, ""), view(2, ""), "a node without slots")


def test_an_interrupted_reshard_excuses_only_losses_in_its_slots(options):
    def verdict_on(tag, found):
        return "".join(Judge([Key("key", tag, 0, True, [write(1, 1)])], unsure_tags={"moved"}).all_violations(lambda _: found))

    equal(verdict_on("moved", []), "")
    contains(verdict_on("moved", [1, 1]), "duplicates")
    contains(verdict_on("other", []), "lost")
