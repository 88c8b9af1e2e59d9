"""Detects a starved machine without asking the server, and decides the result of a fault test.

A node that gets no CPU time is rightly suspected by the others, and its clients then see errors and
delays. A bug has the same symptoms, so the server's log cannot tell the two apart. A Probe therefore
runs processes of its own, and measures how long the machine keeps them waiting:

    verdict = starvation.Verdict()
    with starvation.Probe() as probe:
        ...  # the measured period
    verdict.record(wrong_data=[...], errors_and_delays=[...], stall=probe.longest_stall())
    sys.exit(verdict.report())  # A unittest case ends with verdict.end_case() instead.

Starvation may excuse errors and delays, but never a wrong result. A test therefore makes all of its
checks, and is skipped only at its end.

One process is pinned to each CPU that the test may use. Another one writes to a file in the
temporary directory without syncing it, as a shard writes its journal, because a congested disk
blocks such writes too. The processes run this file as a program.
"""

import dataclasses
import os
import pathlib
import select
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable, Sequence

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import skips

# The shortest timeout of the failure detector: GossipSettings::doubt_timeout_us and
# PeerCalls::kSilenceUs. A lease lasts equally long.
DETECTOR_TIMEOUT_S = 0.4
# A round trip needs both nodes to run, so two stalls of half the timeout can make it expire.
# Competing with a few busy processes delays a process by only some tens of milliseconds.
STARVED_S = DETECTOR_TIMEOUT_S / 2
INTERVAL_S = 0.01
DISK = "disk"
REASON_TO_SKIP = "checks on errors or time failed while the machine was starved"


@dataclasses.dataclass(frozen=True, order=True)
class Stall:
    """The time for which a probe process had to wait for a resource: a CPU or the disk."""

    duration_s: float
    resource: str

    def is_starvation(self) -> bool:
        return self.duration_s >= STARVED_S

    def __str__(self) -> str:
        return (
            f"the longest stall was {self.duration_s * 1000:.0f} ms ({self.resource}); "
            f"starvation begins at {STARVED_S * 1000:.0f} ms"
        )


class Probe:
    """Measures the stalls of the machine for the duration of a `with` block."""

    def __init__(self) -> None:
        self.processes: dict[str, subprocess.Popen[str]] = {}  # by resource
        self._stalls: list[Stall] = []

    def __enter__(self) -> "Probe":
        targets = {f"CPU {cpu}": str(cpu) for cpu in os.sched_getaffinity(0)} | {DISK: DISK}
        for resource, target in targets.items():
            self.processes[resource] = subprocess.Popen(
                [sys.executable, __file__, target], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            )
        for process in self.processes.values():
            assert process.stdout is not None
            process.stdout.readline()  # The process has begun to measure.
        return self

    def __exit__(self, *_: object) -> None:
        outputs = {resource: process.communicate()[0] for resource, process in self.processes.items()}
        for resource, output in outputs.items():
            if code := self.processes[resource].returncode:
                raise RuntimeError(f"the starvation probe ({resource}) exited with {code}")
            self._stalls.append(Stall(float(output), resource))

    def longest_stall(self) -> Stall:
        """Requires that the `with` block has ended."""
        assert self._stalls, "the probe has not finished"
        return max(self._stalls)


class Verdict:
    """Collects the failed checks of a test's scenarios, and turns them into its exit code."""

    def __init__(self) -> None:
        self._failures: list[str] = []
        self._starved = False

    def record(
        self,
        *,
        wrong_data: Sequence[str],
        errors_and_delays: Sequence[str],
        stall: Stall,
        details: Callable[[], str] | None = None,
    ) -> None:
        """Records and prints the failed checks of one scenario, followed by `details` if there are any.

        `stall` is the longest one in that scenario's measured period. If it amounts to starvation,
        `errors_and_delays` are inconclusive. Lost or wrong data always fails the test.
        """
        starved = stall.is_starvation()
        for text in wrong_data:
            print("FAILED:", text)
        for text in errors_and_delays:
            print("INCONCLUSIVE:" if starved else "FAILED:", text)
        print(f"the machine was {'starved' if starved else 'not starved'}: {stall}", flush=True)
        if details and (wrong_data or errors_and_delays):
            print(details(), flush=True)
        self._failures += wrong_data
        if not starved:
            self._failures += errors_and_delays
        elif errors_and_delays:
            self._starved = True

    def report(self) -> int:
        """Returns the exit code, and prints the reason if the test is skipped."""
        if self._failures:
            return skips.FAILED
        if self._starved:
            print("SKIPPED:", REASON_TO_SKIP)
            return skips.SKIPPED
        return skips.PASSED

    def end_case(self) -> None:
        """Fails or skips the running unittest case, or returns if it has passed. Call it last."""
        if self._failures:
            raise AssertionError("\n".join(self._failures))
        if self._starved:
            raise unittest.SkipTest(REASON_TO_SKIP)


def _measure(work: Callable[[], object]) -> None:
    """Calls `work` at intervals until stdin closes, and then prints the longest delay in seconds.

    Stdin also closes when the test dies, so that no probe process is left behind.
    """
    longest_s = 0.0
    previous = time.monotonic()
    print("ready", flush=True)
    closed = False
    while not closed:
        closed = bool(select.select([sys.stdin], [], [], INTERVAL_S)[0])
        work()
        now = time.monotonic()
        longest_s = max(longest_s, now - previous - INTERVAL_S)
        previous = now
    print(longest_s)


def _main(target: str) -> None:
    if target == DISK:
        with tempfile.TemporaryFile(buffering=0) as file:
            _measure(lambda: file.write(b"x"))
    else:
        os.sched_setaffinity(0, {int(target)})
        _measure(lambda: None)


if __name__ == "__main__":
    _main(sys.argv[1])
