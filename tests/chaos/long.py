#!/usr/bin/env python3
"""Runs of run.py with one seed after the other, some with a peer, until the time is over. It goes on after a failure, and keeps the
output, logs and files of each run that failed."""

import argparse
import itertools
import os
import random
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.dirname(HERE))
from support.namespaces import SKIPPED
from support.scenario import add_server_options

KINDS = ([], [], [], [], ["--peer", "redis"], [], [], [], [], ["--peer", "valkey"])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    add_server_options(parser)
    parser.add_argument("--seconds", type=float, default=3600, help="no run begins after this time (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="of the first run; default: a new one")
    parser.add_argument("--rounds", type=int, default=15, help="events in each run (default: %(default)s)")
    parser.add_argument("--logs", help="folder for what failed runs leave (default: a new one)")
    options = parser.parse_args()
    logs = options.logs or tempfile.mkdtemp(prefix="tessera-chaos-")
    deadline = time.monotonic() + options.seconds
    passed, failed = 0, []
    for seed, kind in zip(itertools.count(options.seed), itertools.cycle(KINDS)):
        if time.monotonic() >= deadline:
            break
        folder = os.path.join(logs, str(seed))
        arguments = ["--server", options.server, "--seed", str(seed), *kind, "--rounds", str(options.rounds)]
        command = ["setpriv", "--pdeathsig", "KILL", sys.executable, "-B", os.path.join(HERE, "run.py"), *arguments, "--logs", folder]
        run = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        if run.returncode in (0, SKIPPED):
            passed += run.returncode == 0
            print(f"seed {seed} {' '.join(kind)}: {run.stdout.splitlines()[-1]}", flush=True)
            continue
        failed.append(seed)
        os.makedirs(folder, exist_ok=True)
        with open(os.path.join(folder, "output.txt"), "w") as file:
            file.write(run.stdout)
        print(f"seed {seed} {' '.join(kind)}: FAILED, see {file.name}\n{run.stdout.partition('--- FAILED')[2]}", flush=True)
    print(f"{passed} runs passed, {len(failed)} failed{f': {failed}' if failed else ''}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
