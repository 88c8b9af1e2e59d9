"""The Markdown tables of peers_bench: a column for each peer and for Quorate, then Quorate's ratios."""

import argparse
import statistics
from collections.abc import Mapping, Sequence

from benchmarks import measure, paired_rounds
from benchmarks.measure import Limit

Samples = Mapping[str, Sequence[float]]  # by deployment, the peers first; one value for each round
Table = list[Sequence[str]]  # the head, and then the rows

TARGET_COLUMN = "wanted"
printed_tables: list[Table] = []
compared_rows: list[dict[str, object]] = []  # for --json


def markdown(table: Table) -> str:
    head, *rows = table
    return "".join(f"| {' | '.join(cells)} |\n" for cells in (head, ["---"] * len(head), *rows))


def print_head(*cells: str) -> None:
    printed_tables.append([cells])
    print("\n" + markdown([cells]), end="", flush=True)


def print_row(*cells: str) -> None:
    printed_tables[-1].append(cells)
    print("|", " | ".join(cells), "|", flush=True)


def field(samples: Mapping[str, Sequence[object]], name: str) -> dict[str, list[float]]:
    return {side: [getattr(sample, name) for sample in of] for side, of in samples.items()}


def ratios(ours: Sequence[float], theirs: Sequence[float]) -> list[float]:
    """Round by round, so that a slow minute of the machine cancels out."""
    return [one / max(other, 1e-9) for one, other in zip(ours, theirs)]


def spread(values: Sequence[float]) -> str:
    if len(values) == 1:
        return f"{values[0]:.2f}"
    low, high = paired_rounds.median_interval(values)
    return f"{statistics.median(values):.2f} ({low:.2f}..{high:.2f})"


class PeerTable:
    """Prints its head at once and each row as it is measured. Counts the limits that Quorate misses."""

    def __init__(self, title: str, arguments: argparse.Namespace, further_peers: Sequence[str] = ()) -> None:
        self.missed = 0
        peers = [*(name for name, _ in arguments.peer), *further_peers]
        print_head(title, *peers, "Quorate", *(f"ratio to {name}" for name in peers), TARGET_COLUMN)

    def compare(self, title: str, samples: Samples, digits: int, limit: Limit | None = None) -> None:
        """A row with medians and ratios. `limit` bounds the ratio to the first peer."""
        *peers, ours = samples.values()
        by_peer = [ratios(ours, theirs) for theirs in peers]
        verdict = self._verdict("ratio ", limit, by_peer[0])
        print_row(title, *self._medians(samples, digits), *map(spread, by_peer), verdict)
        ratio = statistics.median(by_peer[0])
        compared_rows.append({"name": title, "redis": statistics.median(peers[0]), "quorate": statistics.median(ours),
                              "ratio": ratio, "ratios": by_peer[0], "value": ratio,
                              "limit": limit and str(limit), "met": limit and limit.met(ratio)})

    def show(self, title: str, samples: Samples, digits: int, limit: Limit | None = None) -> None:
        """A row with medians only. `limit` bounds Quorate's own value."""
        verdict = self._verdict("", limit, samples[measure.SUBJECT])
        print_row(title, *self._medians(samples, digits), *[""] * (len(samples) - 1), verdict)

    @staticmethod
    def _medians(samples: Samples, digits: int) -> list[str]:
        return [f"{statistics.median(values):,.{digits}f}" for values in samples.values()]

    def _verdict(self, prefix: str, limit: Limit | None, values: Sequence[float]) -> str:
        if limit is None:
            return ""
        met = limit.met(statistics.median(values))
        self.missed += not met
        return f"{prefix}{limit} {'met' if met else 'MISSED'}"
