"""Draws rows of the table of growth_cost.py as an SVG picture: the capacity of a cluster over its size."""

import html
import math
from collections.abc import Iterator

from benchmarks.peer_table import Table

PANELS = {"SET": "SET `-P 1`", "SET in pipelines of 16": "SET `-P 16`", "GET in pipelines of 16": "GET `-P 16`"}
COLORS = ("#6b7280", "#1d4ed8", "#c2410c")
PANEL_WIDTH, HEIGHT = 290, 310
LEFT, RIGHT, TOP, BOTTOM = 45, 270, 65, 235  # the axes within a panel

Lines = dict[str, list[tuple[int, float]]]  # nodes, and millions of requests a second


def lines_of(table: Table, command: str) -> Lines:
    head, *rows = table
    lines: Lines = {}
    for title, *cells in rows:
        measured, _, client = title.partition(", ")
        for column, cell in zip(head[1:], cells):
            if measured == command and cell:
                server, _, nodes = column.rpartition(", ")
                lines.setdefault(f"{server}, {client}s", []).append((int(nodes), 1 / float(cell)))
    return lines


def text(x: float, y: float, words: object, anchor: str = "middle", color: str = "#111827") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{color}">{html.escape(str(words))}</text>'


def ticks_up_to(highest: float) -> list[float]:
    magnitude = 10.0 ** math.floor(math.log10(highest / 5))
    step = next(magnitude * factor for factor in (1, 2, 5, 10) if 5 * magnitude * factor >= highest)
    return [step * number for number in range(math.ceil(highest / step) + 1)]


def panel(title: str, lines: Lines) -> Iterator[str]:
    sizes = sorted({nodes for line in lines.values() for nodes, _ in line})
    ticks = ticks_up_to(max(rate for line in lines.values() for _, rate in line))

    def x(nodes: int) -> int:
        return round(LEFT + (RIGHT - LEFT) * nodes / sizes[-1])

    def y(rate: float) -> int:
        return round(BOTTOM - (BOTTOM - TOP) * rate / ticks[-1])

    yield text((LEFT + RIGHT) / 2, TOP - 12, title)
    yield text((LEFT + RIGHT) / 2, BOTTOM + 32, "nodes")
    yield from (text(x(nodes), BOTTOM + 17, nodes) for nodes in sizes)
    for rate in ticks:
        yield f'<path d="M{LEFT} {y(rate)}H{RIGHT}" stroke="#e5e7eb"/>'
        yield text(LEFT - 6, y(rate) + 4, f"{rate:g}", "end")
    for color, line in zip(COLORS, lines.values()):
        points = " ".join(f"{x(nodes)},{y(rate)}" for nodes, rate in line)
        yield f'<polyline points="{points}" fill="none" stroke="{color}" stroke-width="2"/>'
        yield from (f'<circle cx="{x(nodes)}" cy="{y(rate)}" r="3" fill="{color}"/>' for nodes, rate in line)


def draw(table: Table) -> str:
    width = PANEL_WIDTH * len(PANELS)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{HEIGHT}"'
             ' font-family="sans-serif" font-size="13">',
             '<rect width="100%" height="100%" fill="white"/>',
             text(width / 2, 22, "Millions of requests a second with one core for each node, computed from CPU time")]
    for number, (title, command) in enumerate(PANELS.items()):
        lines = lines_of(table, command)
        parts += [f'<g transform="translate({number * PANEL_WIDTH})">', *panel(title, lines), "</g>"]
    for number, (color, name) in enumerate(zip(COLORS, lines)):
        parts.append(text(width * (number + 1) / (len(COLORS) + 1), HEIGHT - 14, f"● {name}", color=color))
    return "\n".join([*parts, "</svg>\n"])
