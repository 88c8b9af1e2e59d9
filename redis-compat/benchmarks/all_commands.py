"""The group `commands` of peers_bench: the CPU of every command beside the cheapest peer, worst first.

There is a table for each number of nodes, size of the values and interface. A command that no peer has is compared
with a SET, and with itself on a value of ten times the size.
"""

import argparse
import contextlib
import re
import statistics
from collections.abc import Mapping, Sequence

from benchmarks import command_rows, measure, peer_table
from benchmarks.command_rows import Row
from benchmarks.measure import Limit
from benchmarks.row_load import RowLoad
from harness import deployment

ROWS = tuple(command_rows.ROWS_BY_TYPE)
ELEMENTS = {"small": 10, "medium": 300, "large": 10_000}
SMALL_SET = Row("string", "SET k $V")
# The limits of the median and of the worst ratio, on one node and through a follower.
LONE_LIMITS = Limit(at_most=0.7), Limit(at_most=1.5)
FOLLOWER_LIMITS = Limit(at_most=0.9), Limit(at_most=2)


def label(row: Row) -> tuple[str, str]:
    return f"`{row.text}`", row.kind


class Comparison:
    """One size and one interface on running servers."""

    def __init__(self, loads: Mapping[str, RowLoad], elements: int, interface: str,
                 arguments: argparse.Namespace) -> None:
        self._loads, self._elements, self._interface, self._arguments = loads, elements, interface, arguments
        self._ours = loads[measure.SUBJECT]

    def run(self, title: str, rows: Sequence[Row], limits: tuple[Limit, Limit]) -> int:
        """Prints the tables, and returns the number of limits that were missed."""
        rows = [row for row in rows if self._ours.can_run(row, self._interface)]
        shared = [row for row in rows if len(self._sides(row)) > 1]
        missed = self._compare_with_peers(title, shared, limits) if shared else 0
        if own := [row for row in rows if row not in shared]:
            self._compare_with_itself(title, own)
        return missed

    def _sides(self, row: Row) -> list[str]:
        return [side for side, load in self._loads.items() if load.can_run(row, self._interface)]

    def _in_turns(self, runs: Mapping[str, tuple[RowLoad, Row, int]]) -> dict[str, list[float]]:
        samples: dict[str, list[float]] = {name: [] for name in runs}
        for _, name in measure.turns(runs, self._arguments.rounds):
            load, row, elements = runs[name]
            samples[name].append(load.cpu_us(row, elements, self._interface, self._arguments.seconds))
        return samples

    def _compare_with_peers(self, title: str, rows: Sequence[Row], limits: tuple[Limit, Limit]) -> int:
        results = []
        for row in rows:
            samples = self._in_turns({side: (self._loads[side], row, self._elements) for side in self._sides(row)})
            ours = samples.pop(measure.SUBJECT)
            theirs = min(samples.values(), key=statistics.median)
            ratio = statistics.median(peer_table.ratios(ours, theirs))
            results.append((ratio, statistics.median(theirs), statistics.median(ours), row))
        peer_table.print_head(f"{title}: µs of CPU", "type", "cheapest peer", "Quorate", "ratio")
        for ratio, theirs_us, ours_us, row in sorted(results, key=lambda result: -result[0]):
            peer_table.print_row(*label(row), f"{theirs_us:,.1f}", f"{ours_us:,.1f}", f"{ratio:.2f}")
            peer_table.compared_rows.append({"name": f"{title}: {row.kind}: {row.text}", "redis": theirs_us,
                                             "quorate": ours_us, "ratio": ratio})
        ratios = [result[0] for result in results]
        figures = {"median": statistics.median(ratios), "worst": max(ratios)}
        peer_table.print_head(f"{title}: {len(rows)} rows", "ratio", peer_table.TARGET_COLUMN)
        for (name, figure), limit in zip(figures.items(), limits):
            peer_table.print_row(name, f"{figure:.2f}", f"{limit} {'met' if limit.met(figure) else 'MISSED'}")
        return sum(not limit.met(figure) for figure, limit in zip(figures.values(), limits))

    def _compare_with_itself(self, title: str, rows: Sequence[Row]) -> None:
        results = []
        for row in rows:
            samples = self._in_turns({"SET": (self._ours, SMALL_SET, ELEMENTS["small"]),
                                      "row": (self._ours, row, self._elements),
                                      "larger": (self._ours, row, 10 * self._elements)})
            to_set = statistics.median(peer_table.ratios(samples["row"], samples["SET"]))
            growth = statistics.median(peer_table.ratios(samples["larger"], samples["row"]))
            results.append((to_set, growth, statistics.median(samples["row"]), row))
        peer_table.print_head(f"{title}: without a peer", "type", "µs of CPU", "ratio to a SET", "at tenfold size")
        for to_set, growth, ours_us, row in sorted(results, key=lambda result: -result[0]):
            peer_table.print_row(*label(row), f"{ours_us:,.1f}", f"{to_set:.1f}", f"× {growth:.1f}")


def run(arguments: argparse.Namespace) -> int:
    """Prints the tables, and returns the number of limits that were missed."""
    rows = [row for kind in arguments.rows for row in command_rows.rows_of(kind)
            if re.fullmatch(arguments.commands, row.names[-1], re.IGNORECASE)]
    missed = 0
    for nodes in arguments.nodes:
        place, limits = ("one node", LONE_LIMITS) if nodes == 1 else (f"a follower of {nodes}", FOLLOWER_LIMITS)
        with contextlib.ExitStack() as stack:
            starters = deployment.starters(arguments)
            loads = {side: RowLoad(stack, start(stack, nodes)) for side, start in starters.items()}
            for size in arguments.sizes:
                for interface in arguments.interfaces:
                    comparison = Comparison(loads, ELEMENTS[size], interface, arguments)
                    missed += comparison.run(f"{place}, {size}, {interface}", rows, limits)
    return missed
