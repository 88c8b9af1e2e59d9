"""Repeats a comparison until the median of its paired ratios is known within a tenth."""

import argparse
import math
import statistics
from collections.abc import Callable, Iterable, Iterator, Sequence

CONFIDENCE = 0.9
PRECISION = 0.1


def median_interval(values: Sequence[float]) -> tuple[float, float]:
    """Returns the narrowest two ranks that enclose the true median with CONFIDENCE, whatever the distribution.

    That is the whole range for up to seven values. Fewer than five do not reach the confidence."""
    ordered, count, outside = sorted(values), len(values), 0
    while 2 * sum(math.comb(count, below) for below in range(outside + 2)) <= (1 - CONFIDENCE) * 2**count:
        outside += 1
    return ordered[outside], ordered[-1 - outside]


def is_known(ratios: Sequence[float]) -> bool:
    median = statistics.median(ratios)
    return all(abs(bound - median) <= PRECISION * median for bound in median_interval(ratios))


def turns(names: Iterable[str], arguments: argparse.Namespace, ratios: Callable[[], Sequence[float]]) -> Iterator[str]:
    """Yields each name once per round, in alternating order. `ratios` returns those of the rounds so far."""
    order = list(names)
    for done in range(max(arguments.rounds, getattr(arguments, "rounds_max", 0))):
        if done >= arguments.rounds and is_known(ratios()):
            return
        yield from order
        order.reverse()
