"""The cost of a command does not grow with the number of functions, libraries, scripts, groups, consumers, pending entries,
clients, watched keys, users or channels. Compares the server's own CPU time at two sizes.
support/lookups.py has the commands."""

import pytest

from support.lookups import SUBJECTS, costs_us
from support.process import Server
from support.scenario import equal

SIZE_RATIO = 40
ROUNDS = 3  # other work on the machine only adds time, so each size counts with its cheapest round
GROWTH_MAX = 5  # a linear cost grows by up to SIZE_RATIO


def costs_on_new_server(options, subject, n):
    server = Server(options.server, save="").start()
    costs = costs_us(server, subject, n)
    server.kill()
    return costs


@pytest.mark.timed
@pytest.mark.parametrize("subject", SUBJECTS, ids=lambda subject: subject.name.replace(" ", "_"))
def test_many(options, subject):
    rounds = [[costs_on_new_server(options, subject, n) for n in (subject.large // SIZE_RATIO, subject.large)] for _ in range(ROUNDS)]
    small, large = ({label: min(costs[label] for costs in size) for label in size[0]} for size in zip(*rounds))
    growing = {label: f"{small[label]:.1f} -> {large[label]:.1f} us" for label in small if large[label] > GROWTH_MAX * small[label]}
    equal(growing, {}, "costs that grow")
