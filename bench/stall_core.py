"""Runs the rows of `bench/stalls --core` on each server, and compares the results with their targets."""

import argparse
import statistics
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import astuple

from measure import name
from stall_core_cases import BITMAP_SAVE, COMMANDS, Group, Row, snapshots
from stall_probe import PLACEMENTS, Waits, probing_gets
from support.process import Server, end_all
from support.scenario import resolve

LONGEST_OVER_PEER, P99_OVER_PEER, LARGE_OVER_NORMAL, DURATION_OVER_BASELINE = 0.05, 1.0, 1.5, 1.2
OURS, LARGE, BASELINE = "Tessera", "Tessera, large", "baseline"
RATIO_TITLES = {OURS: "wait over the better peer", LARGE: "large over normal", BASELINE: "duration over baseline"}


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("long core commands and snapshots")
    group.add_argument("--core", action="store_true", help="measure these instead")
    group.add_argument("--peers", nargs="+", default=[], metavar="SERVER", help="Redis and Valkey")
    group.add_argument("--baseline", metavar="SERVER", help="the previous release, for the durations")
    group.add_argument("--elements", type=int, default=2_000_000)
    group.add_argument("--large", type=int, default=20_000_000, help="the elements for a second run of the commands on --server, or 0")
    group.add_argument("--value-bytes", nargs="+", type=int, default=[16, 1000, 2**15, 2**20], help="of the snapshots")
    group.add_argument("--rounds", type=int, default=1, help="the table shows their medians")
    group.add_argument("--no-targets", action="store_true", help="only measure, and do not compare the ratios with their targets")


def measure(binary: str, size: int, group: Group, rows: list[Row]) -> Iterator[tuple[Row, Waits]]:
    server = Server(resolve(binary), repl_diskless_sync_delay=0).start()
    group.fill(server, size)
    for row in rows:
        other = Server(resolve(binary)).start()
        work = row.prepare(server, other)
        probed, beside = (other, server) if row.probes_other else (server, other)
        linger_s = 0 if group.is_snapshot else 0.05  # Freeing may follow a reply.
        with probing_gets(probed, beside, PLACEMENTS[row.placement], linger_s) as waits:
            work()
        other.kill()
        yield row, waits
    end_all()


def ratios(group: Group, results: dict[str, Waits], check_targets: bool) -> dict[str, str]:
    def cell(value: float, others: list[float], target: float) -> str:
        return f"{value / min(others):.2f}" + (" MISSED" if check_targets and value > target * min(others) else "") if others else ""

    ours, peers = results[OURS], [waits for label, waits in results.items() if label not in (OURS, LARGE, BASELINE)]
    if group.is_snapshot:
        over_peer = cell(ours.p99_ms, [peer.p99_ms for peer in peers], P99_OVER_PEER)
    else:
        over_peer = cell(ours.longest_ms, [peer.longest_ms for peer in peers], LONGEST_OVER_PEER)
    return {
        OURS: over_peer,
        LARGE: cell(results[LARGE].longest_ms, [ours.longest_ms], LARGE_OVER_NORMAL) if LARGE in results else "",
        BASELINE: cell(ours.seconds, [results[BASELINE].seconds], DURATION_OVER_BASELINE) if BASELINE in results else "",
    }


def compare(columns: dict[str, tuple[str, int]], group: Group, rounds: int, check_targets: bool) -> bool:
    samples: dict[str, dict[str, list[tuple[float, ...]]]] = {row.name: defaultdict(list) for row in group.rows}
    for _ in range(rounds):
        for label, (binary, size) in columns.items():
            # On one core, only the duration has a target.
            rows = [row for row in group.rows if row.placement != "one core" or label in (OURS, BASELINE)]
            if rows and not (group.is_snapshot and label == LARGE):
                for row, waits in measure(binary, size, group, rows):
                    samples[row.name][label].append(astuple(waits))
    passed = True
    for row_name, by_label in samples.items():
        results = {label: Waits(*(statistics.median(column) for column in zip(*runs))) for label, runs in by_label.items()}
        cells = ["{:.2f} / {:.1f} / {:.3f}".format(*astuple(results[label])) if label in results else "" for label in columns]
        cells += [ratio for label, ratio in ratios(group, results, check_targets).items() if label in columns]
        line = " | ".join([row_name, *cells])
        passed &= "MISSED" not in line
        print(f"| {line} |", flush=True)
    return passed


def run(options: argparse.Namespace) -> bool:
    groups = [*COMMANDS, BITMAP_SAVE, *map(snapshots, options.value_bytes)]
    for group in groups:
        group.rows = [row for row in group.rows if any(text.lower() in row.name.lower() for text in options.only)]
    if options.list:
        print("\n".join(row.name for group in groups for row in group.rows))
        return True
    size = int(options.elements * options.scale)
    columns = {OURS: (options.server, size)} | {name(peer): (peer, size) for peer in options.peers}
    if options.large:
        columns[LARGE] = (options.server, int(options.large * options.scale))
    if options.baseline:
        columns[BASELINE] = (options.baseline, size)
    titles = ["meanwhile", *columns, *(title for label, title in RATIO_TITLES.items() if label in columns)]
    print("Each server's cells are: p99 in ms / longest wait in ms / seconds of the work.\n")
    print(f"| {' | '.join(titles)} |\n{'| --- ' * len(titles)}|")
    return all([compare(columns, group, options.rounds, not options.no_targets) for group in groups])
