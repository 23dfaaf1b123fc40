"""The cost of a command does not grow with the number of functions, libraries, scripts, groups, consumers, pending entries,
clients, watched keys, users or channels. Compares the server's own CPU time at two sizes, so other load on the machine does not
count. support/lookups.py has the commands."""

import pytest

from support.lookups import SUBJECTS, costs_us
from support.process import Server
from support.scenario import equal

SIZE_RATIO = 40
GROWTH_MAX = 5  # a linear cost grows by up to SIZE_RATIO
ATTEMPTS = 3  # a disturbed measurement does not repeat itself; a linear cost does


def costs_on_new_server(options, subject, n):
    server = Server(options.server, save="").start()
    costs = costs_us(server, subject, n)
    server.kill()
    return costs


@pytest.mark.parametrize("subject", SUBJECTS, ids=lambda subject: subject.name.replace(" ", "_"))
def test_many(options, subject):
    growing = None
    for _ in range(ATTEMPTS):
        small, large = (costs_on_new_server(options, subject, n) for n in (subject.large // SIZE_RATIO, subject.large))
        growing = {
            label: f"{small[label]:.1f} -> {large[label]:.1f} us" for label in growing or small if large[label] > GROWTH_MAX * small[label]
        }
        if not growing:
            break
    equal(growing, {}, "costs that grow")
