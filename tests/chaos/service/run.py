"""Plays the situation of each seed on Tessera and on a reference. It fails if the reference copes and Tessera does not."""

import argparse
import os
import random
import resource
import shlex
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from types import ModuleType
from typing import NamedTuple

from chaos.run import SKIPPED
from chaos.setup import PEER_VARIABLES
from support.scenario import DEFAULT_SERVER, ROOT, Skip, program_from, resolve

from . import judge, stage
from .loads import LOADS
from .long import judge as long_judge
from .long import situation as long_situation
from .long import stage as long_stage
from .situation import Situation

PROGRAM = os.path.join(ROOT, "tests/compare-service")


class Kind(NamedTuple):
    """Of situations. The same seed draws unrelated situations in different kinds."""

    draw: Callable
    play: Callable
    judge: ModuleType
    optional: tuple  # the parts that --without can name


KINDS = {
    "pressure": Kind(Situation.draw, stage.play, judge, (*LOADS, "work")),
    "disk": Kind(Situation.draw_with_disk, stage.play, judge, (*LOADS, "work")),
    "long": Kind(long_situation.Situation.draw, long_stage.play, long_judge, long_situation.OPTIONAL),
}


def _seeds(text):
    ranges = [word.partition("-") for word in text.split(",")]
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    add, parts = parser.add_argument, [part for kind in KINDS.values() for part in kind.optional]
    add("--server", default=DEFAULT_SERVER, help="default: $TESSERA_SERVER, or the quick build")
    add("--reference", default="redis", help="redis ($TESSERA_REDIS_8, the default), valkey ($TESSERA_VALKEY), or the path of a server")
    add("--kind", choices=KINDS, default="pressure", help="pressure on memory (the default), the same with a slow disk, or long commands")
    add("--seeds", "--seed", type=_seeds, default=[random.randrange(10**9)], help="such as 7, 1-150 or 3,8-12; default: a new one")
    add("-j", "--jobs", type=int, default=1, help="situations at a time")
    add("--without", nargs="+", default=[], choices=parts, help="leave these out, to find the cause of a failure")
    add("--always-compare", action="store_true", help="run the reference even if Tessera's outcome has no flaw")
    add("--list", action="store_true", help="only print the situations")
    add("-v", "--verbose", action="store_true", help="with several seeds, print the outcomes of those that pass too")
    options = parser.parse_args()
    if foreign := set(options.without) - set(KINDS[options.kind].optional):
        parser.error(f"the kind {options.kind} has no {', '.join(sorted(foreign))}")
    return options


def _arguments(options, seed):
    words = ["--server", options.server, "--reference", options.reference, "--kind", options.kind, "--seed", str(seed)]
    return words + ["--always-compare"] * options.always_compare + ["--without"] * bool(options.without) + options.without


def _cpu_s():
    return sum(os.times()[:4])


def compare(options, seed):
    """Returns whether it passes. The last line of the output is the verdict."""
    kind, began = KINDS[options.kind], time.monotonic()
    situation = kind.draw(seed, options.without)
    print(f"seed {seed}: {situation}", flush=True)
    ours, log = kind.play(options.server, situation)
    print(f"  Tessera: {ours}", flush=True)
    flaws, failures = kind.judge.flaws(situation, ours), []
    if flaws or options.always_compare:
        reference, _ = kind.play(options.reference, situation)
        print(f"  reference: {reference}")
        failures = kind.judge.failures(situation, ours, reference)
    if failures:
        print(log, f"repeat: {shlex.join([sys.argv[0], *_arguments(options, seed)])}", sep="\n")
        verdict = f"FAILED: {'; '.join(failures)}"
    else:
        verdict = f"ok, as the reference does no better: {'; '.join(flaws.values())}" if flaws else "ok"
    print(f"seed {seed} ({time.monotonic() - began:.0f} s, {_cpu_s():.1f} s of CPU): {verdict}")
    return not failures


def run_in_child(arguments):
    command = ["setpriv", "--pdeathsig", "TERM", sys.executable, PROGRAM, *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")


def compare_all(options):
    """Prints a line for each seed as it ends, and then the reports of those that failed."""
    began, counts, reports = time.monotonic(), Counter(), {}
    pool = ThreadPoolExecutor(options.jobs)
    try:
        seeds = {pool.submit(run_in_child, _arguments(options, seed)): seed for seed in options.seeds}
        for future in as_completed(seeds):
            seed, done = seeds[future], future.result()
            result = {0: "passed", SKIPPED: "skipped"}.get(done.returncode, "failed")
            counts[result] += 1
            last = done.stdout.strip().rpartition("\n")[2]
            line = last if last.startswith(f"seed {seed} ") else f"seed {seed}: {result}: {last}"
            print(done.stdout.strip() if options.verbose else line, flush=True)
            if result == "failed":
                reports[seed] = done.stdout
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    for seed in sorted(() if options.verbose else reports):
        print(f"\n{reports[seed]}", end="")
    total = ", ".join(f"{counts[result]} {result}" for result in ("passed", "failed", "skipped"))
    failed = f"; failed: {','.join(map(str, sorted(reports)))}" if reports else ""
    print(f"\n{total} in {time.monotonic() - began:.0f} s, with {_cpu_s():.0f} s of CPU{failed}")
    if not counts["passed"] and not reports:
        raise Skip("no situation can take place here")
    return not reports


def run(options):
    if options.list:
        print(*(f"seed {seed}: {KINDS[options.kind].draw(seed, options.without)}" for seed in options.seeds), sep="\n")
        return True
    options.server = resolve(options.server)
    options.reference = (
        program_from(PEER_VARIABLES[options.reference]) if options.reference in PEER_VARIABLES else resolve(options.reference)
    )
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    if len(options.seeds) > 1:
        return compare_all(options)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the control group and the files are removed
    return compare(options, options.seeds[0])


def main():
    try:
        sys.exit(0 if run(parse_options()) else 1)
    except Skip as reason:
        print(reason)
        sys.exit(SKIPPED)
