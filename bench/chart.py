"""Draws the chart in docs/reference/benchmarks.md from the tables of the pages that it links to."""

import re
from html import escape
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PAGES = ROOT / "docs/reference/benchmarks"
CHART = ROOT / "docs/images/benchmarks.svg"
MEASUREMENT = re.compile(r"^    (?P<command>bench/.*)\n(?P<tables>(?:\n(?:\|.*\n)+)*)", re.M)

# The label of each bar, a part of its command, and the first cells of its row.
BARS = [
    ("CPU per SET, no pipeline", "defaults --pipeline 1 --only", "SET"),
    ("CPU per SET, pipeline of 16", "defaults --pipeline 16", "SET"),
    ("CPU per GET, pipeline of 16", "defaults --pipeline 16", "GET"),
    ("CPU per GET, pipeline of 64", "defaults --pipeline 64", "GET"),
    ("CPU per SET in a full cache", "full_cache", "allkeys-lru"),
    ("CPU per GET of 256 KB", "payloads", "GET, 256 KB"),
    ("CPU per rate-limiting script", "scripts", "token bucket"),
    ("Memory per small key", "compare memory", "cluster | no"),
    ("Memory per small key with a TTL", "compare memory", "cluster | yes"),
    ("Memory of JSON strings, compressed", "compression", "resident"),
    ("Time to load an RDB file", "loading", "plain | 2"),
    ("p99 of GET during BGSAVE", "tail --reference", "BGSAVE"),
    ("p99 of GET beside 10 MB replies", "tail --reference", "four clients"),
]
LEFT, UNIT, TOP, ROW = 260, 360, 36, 24  # in pixels


def ratio_of(command: str, row: str) -> float:
    text = "".join(page.read_text() for page in sorted(PAGES.glob("*.md")))
    header, *lines = next(match["tables"] for match in MEASUREMENT.finditer(text) if command in match["command"]).strip().splitlines()
    cells = next(line for line in lines if line.startswith(f"| {row}")).split("|")
    return float(next(cell for title, cell in zip(header.split("|"), cells) if title.startswith(" ratio")))


def chart() -> str:
    ratios = {label: ratio_of(command, row) for label, command, row in BARS}
    width, height = LEFT + round(UNIT * max(1, *ratios.values())) + 70, TOP + ROW * len(ratios) + 10
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" font-size="13">',
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="{LEFT}" y="22">Tessera (shorter is better)</text>',
        f'<text x="{LEFT + UNIT}" y="22" text-anchor="middle">peer = 1</text>',
        f'<path d="M{LEFT + UNIT} {TOP - 6}V{height - 8}" stroke="#999" stroke-dasharray="4"/>',
    ]
    for index, (label, ratio) in enumerate(ratios.items()):
        top = TOP + ROW * index
        parts += [
            f'<text x="{LEFT - 8}" y="{top + 13}" text-anchor="end">{escape(label)}</text>',
            f'<rect x="{LEFT}" y="{top}" width="{UNIT * ratio:.0f}" height="17" fill="#2b6cb0"/>',
            f'<text x="{width - 10}" y="{top + 13}" text-anchor="end">{ratio:.2f}</text>',
        ]
    return "\n".join([*parts, "</svg>\n"])
