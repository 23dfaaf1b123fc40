"""One run: real servers under a random workload go through random events, and the invariants are checked after each event.

The seed decides the setup, the events and the commands. It cannot decide their timing, so a failure may need several tries.
"""

import argparse
import os
import random
import shlex
import shutil
import sys
import tempfile
import traceback

from chaos import full
from chaos.events import EVENTS
from chaos.invariants import Violation
from chaos.setup import PEER_VARIABLES, SHAPES, Setup
from chaos.world import World
from support import namespaces, process
from support.scenario import DEFAULT_SERVER, Skip, program_from, resolve

SKIPPED = 77  # the exit code of a run that cannot take place
_INSIDE = "TESSERA_TEST_INSIDE_NAMESPACE"


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default=DEFAULT_SERVER, help="default: $TESSERA_SERVER, or the quick build")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="default: a new one")
    parser.add_argument("--shape", choices=SHAPES, help="default: the seed decides")
    parser.add_argument("--set", nargs="+", action="extend", default=[], metavar="FIELD=NUMBER",
                        help="fix a part of the setup: shards, replicas, spares, zones, megabits, hash_prefixes, io_threads, compacts, tiers, offloads, light or min_sync_replicas; `none` is allowed too")  # fmt: skip
    parser.add_argument("--peer", choices=PEER_VARIABLES, help="some nodes are Redis 8 ($TESSERA_REDIS_8) or Valkey 9 ($TESSERA_VALKEY)")
    parser.add_argument("--full", choices=full.ROLES, help="a cluster with full memory and hard limits; it has events of its own")
    parser.add_argument("--maxmemory-mb", type=int, default=16, help="of each node, with --full")
    parser.add_argument(
        "--events", nargs="+", metavar="EVENT", help=f"default: all of {', '.join(EVENTS)}; with --full, {', '.join(full.FULL_EVENTS)}"
    )
    parser.add_argument("--rounds", type=int, help="number of events; default: each once. None comes again before all have come")
    parser.add_argument("--logs", help="folder that keeps the logs and files of a failed run (default: a new one)")
    options = parser.parse_args()
    if options.full and (options.shape or options.peer):
        parser.error("--full takes neither --shape nor --peer")
    options.known_events = full.FULL_EVENTS if options.full else EVENTS
    if unknown := set(options.events or ()) - set(options.known_events):
        parser.error(f"unknown events: {', '.join(unknown)}")
    if options.shape in ("group", "all-voters", "declared") and options.peer:
        parser.error(f"--shape {options.shape} has only Tessera nodes")
    return options


def schedule(seed, names, rounds):
    chance = random.Random(f"{seed}:schedule")
    chosen = []
    while len(chosen) < rounds:
        chosen += chance.sample(names, len(names))
    return chosen[:rounds]


def play(world, events, names):
    world.start()
    for number, name in enumerate(names, 1):
        world.play(number, name, events[name])
    print(f"ok: {len(names)} events; {world.finish()}")


def report(world, options, error, logs):
    world.stop_writes()
    kept = options.logs or tempfile.mkdtemp(prefix=f"tessera-chaos-{options.seed}-")
    state = world.deployment.describe()
    shutil.copytree(logs, kept, dirs_exist_ok=True)
    for node in world.deployment.nodes:
        node.kill()
        shutil.copytree(node.directory, os.path.join(kept, node.name), ignore=shutil.ignore_patterns("ballast"), dirs_exist_ok=True)
        print(f"--- the end of the log of {node} ---", *node.log().splitlines()[-12:], sep="\n")
    variables = [f"{name}={os.environ[name]}" for name in ("TESSERA_TEST_NODE_TIMEOUT_MS",) if name in os.environ]
    repeat = [*variables, sys.argv[0], "--server", options.server, "--seed", options.seed]
    repeat += ["--shape", options.shape] if options.shape else []
    repeat += ["--set", *options.set] if options.set else []
    repeat += ["--peer", options.peer] if options.peer else []
    repeat += ["--rounds", options.rounds] if options.rounds else []
    repeat += ["--events", *options.events] if options.events else []
    repeat += ["--full", options.full, "--maxmemory-mb", options.maxmemory_mb] if options.full else []
    finding = str(error) if isinstance(error, Violation) else "".join(traceback.format_exception(error))
    text = "\n".join(["--- nodes ---", state, "--- events ---", *world.record, f"--- FAILED with seed {options.seed}: {world.setup} ---", finding,
                      f"logs and files: {kept}", f"repeat: {shlex.join(map(str, repeat))}"])  # fmt: skip
    with open(os.path.join(kept, "report.txt"), "w") as file:
        print(text, file=file)
    print(text)


def enter_namespace():
    """Starts this program again inside, where it returns None. Otherwise it returns why that is not possible."""
    if _INSIDE in os.environ:
        return None
    try:
        command = [*namespaces.launcher(), sys.executable, *sys.argv]
    except Skip as reason:
        return str(reason)
    os.execvpe(command[0], command, {**os.environ, _INSIDE: "1"})


def run(options):
    if options.peer:
        program_from(PEER_VARIABLES[options.peer])
    if no_isolation := "the events of --full need none" if options.full else enter_namespace():
        print(f"without partitions and full disks: {no_isolation}")
    options.server = resolve(options.server)
    fixed = {name: None if value == "none" else int(value) for name, value in (word.split("=") for word in options.set)}
    shape, events = "cluster" if options.full else options.shape, options.known_events
    setup = Setup.draw(options.seed, options.server, shape, options.peer, fixed)
    if options.full:
        full.adapt(setup, options.full, options.maxmemory_mb << 20)
    names = [name for name in options.events or events if events[name].fits(setup, not no_isolation)]
    if not names:
        raise Skip("none of these events can happen in this setup")
    print(f"seed {options.seed}: {setup}", flush=True)
    logs = process.temporary_directory()
    world = full.FullWorld(options.seed, setup, logs, options.full) if options.full else World(options.seed, setup, logs, not no_isolation)
    try:
        play(world, events, schedule(options.seed, names, options.rounds or len(names)))
    except Exception as error:
        report(world, options, error, logs)
        sys.exit(1)


def main():
    try:
        run(parse_options())
    except Skip as reason:
        print(reason)
        sys.exit(SKIPPED)
