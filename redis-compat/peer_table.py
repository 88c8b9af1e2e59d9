"""The Markdown tables of peers_bench: a column for each peer and for Quorate, then Quorate's ratios."""

import argparse
import statistics
from collections.abc import Mapping, Sequence

import measure
from measure import Limit

Samples = Mapping[str, Sequence[float]]  # by deployment, the peers first; one value for each round


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_head(*cells: str) -> None:
    print()
    print_row(*cells)
    print_row(*["---"] * len(cells))


def ratios(ours: Sequence[float], theirs: Sequence[float]) -> list[float]:
    """Round by round, so that a slow minute of the machine cancels out."""
    return [one / max(other, 1e-9) for one, other in zip(ours, theirs)]


def spread(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f}..{max(values):.2f})"


class PeerTable:
    """Prints its head at once and each row as it is measured. Counts the limits that Quorate misses."""

    def __init__(self, title: str, arguments: argparse.Namespace) -> None:
        self.missed = 0
        peers = [name for name, _ in arguments.peer]
        print_head(title, *peers, "Quorate", *(f"ratio to {name}" for name in peers), "wanted")

    def compare(self, title: str, samples: Samples, digits: int, limit: Limit | None = None) -> None:
        """A row with medians and ratios. `limit` bounds the ratio to the first peer."""
        *peers, ours = samples.values()
        by_peer = [ratios(ours, theirs) for theirs in peers]
        verdict = self._verdict("ratio ", limit, by_peer[0])
        print_row(title, *self._medians(samples, digits), *map(spread, by_peer), verdict)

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
