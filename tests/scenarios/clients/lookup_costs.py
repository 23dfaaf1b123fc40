#!/usr/bin/env python3
"""The cost of a command does not grow with the number of functions, libraries, scripts, groups, consumers, pending entries,
clients, watched keys, users or channels. Compares the server's own CPU time at two sizes, so other load on the machine does not
count. support/lookups.py has the commands."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))
from support.lookups import SUBJECTS, costs_us
from support.process import Server
from support.scenario import case, equal, main

SIZE_RATIO = 40
GROWTH_MAX = 5  # a linear cost grows by up to SIZE_RATIO
ATTEMPTS = 3  # a disturbed measurement does not repeat itself; a linear cost does


def costs_on_new_server(options, subject, n):
    server = Server(options.server, save="").start()
    costs = costs_us(server, subject, n)
    server.kill()
    return costs


def check(subject):
    def run(options):
        growing = None
        for _ in range(ATTEMPTS):
            small, large = (costs_on_new_server(options, subject, n) for n in (subject.large // SIZE_RATIO, subject.large))
            growing = {
                label: f"{small[label]:.1f} -> {large[label]:.1f} us"
                for label in growing or small
                if large[label] > GROWTH_MAX * small[label]
            }
            if not growing:
                break
        equal(growing, {}, "costs that grow")

    run.__name__ = "many_" + subject.name.replace(" ", "_")
    case(run)


for each in SUBJECTS:
    check(each)

if __name__ == "__main__":
    main()
