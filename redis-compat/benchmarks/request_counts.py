"""The group `counts` of peers_bench: instructions and system calls per request, of all server processes.

Unlike CPU time, these counts depend little on the machine. Valgrind counts the instructions, and perf counts the
system calls of servers that run at full speed. Both include the servers' periodic work meanwhile.
"""

import argparse
import contextlib
import pathlib
import re
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable

from benchmarks import application_cost, application_loads, measure
from benchmarks.peer_table import PeerTable
from harness import deployment
from harness.deployment import Deployment

ROWS = tuple(application_cost.CPU_ROWS)
DEFAULT_ROWS = ("set", "set-1", "hset", "mset", "enqueue", "multi", "limiter")
VALGRIND_SHARE = 0.2  # of a load's requests
CATCH_UP_S = 0.2


class SystemCalls:
    title, digits, share = "system calls", 2, 1.0

    def __init__(self, stack: contextlib.ExitStack, binary: str, nodes: int, options: deployment.Options) -> None:
        self.servers = deployment.start(stack, binary, nodes, options)
        fill(self.servers)

    def count(self, work: Callable[[], object]) -> int:
        processes = ",".join(str(node.process.pid) for node in self.servers.nodes)
        command = ["perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", processes, "sh", "-c", "echo; cat"]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as perf:
            assert perf.stdout is not None
            perf.stdout.readline()
            work()
            report = perf.communicate()[1]
        if not (found := re.match(r"(\d+),", report)):
            raise RuntimeError(f"perf cannot count system calls: {report}")
        return int(found[1])


class Instructions:
    title, digits, share = "instructions", 0, VALGRIND_SHARE

    def __init__(self, stack: contextlib.ExitStack, binary: str, nodes: int, options: deployment.Options) -> None:
        self._folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        command = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no",
                   f"--callgrind-out-file={self._folder}/profile.%p", binary]
        wrapper = self._folder / "server"
        wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        wrapper.chmod(0o700)
        self.servers = deployment.start(stack, str(wrapper), nodes, options)
        fill(self.servers)
        self._tell_valgrind("instrumentation", "on")
        time.sleep(5)  # Valgrind translates the code again, and the nodes may suspect each other meanwhile.
        self.servers.wait_until_healthy()

    def count(self, work: Callable[[], object]) -> int:
        self._tell_valgrind("zero")
        work()
        self._tell_valgrind("dump")
        total = 0
        for profile in self._folder.glob("profile.*.*"):
            total += sum(map(int, re.findall(r"^summary: (\d+)", profile.read_text(), re.MULTILINE)))
            profile.unlink()
        return total

    def _tell_valgrind(self, *command: str) -> None:
        for node in self.servers.nodes:
            subprocess.run(["vgdb", f"--pid={node.process.pid}", *command], capture_output=True, check=True)


def fill(servers: Deployment) -> None:
    measure.fill(servers, application_loads.KEYS, len(application_loads.VALUE))
    measure.settle(servers)


def per_request(counter: SystemCalls | Instructions, load: application_loads.Load) -> float:
    requests = []

    def work() -> None:
        requests.append(load(application_cost.entries(counter.servers)[0], counter.share))
        time.sleep(CATCH_UP_S)

    work()
    return counter.count(work) / requests[-1]


def run(arguments: argparse.Namespace) -> int:
    """Prints a table for each count and number of nodes. Returns 0, because this group has no limits."""
    rows = [application_cost.CPU_ROWS[name] for name in arguments.rows]
    kinds: list[type[SystemCalls] | type[Instructions]] = [SystemCalls, Instructions]
    for nodes in arguments.nodes:
        for kind in kinds:
            counts = {}
            for side, (binary, options) in deployment.sides(arguments).items():
                with contextlib.ExitStack() as stack:
                    counter = kind(stack, binary, nodes, options)
                    counts[side] = {title: per_request(counter, load) for title, load, _ in rows}
            table = PeerTable(f"{kind.title} per request, {'one node' if nodes == 1 else f'{nodes} nodes'}", arguments)
            for title, *_ in rows:
                table.compare(title, {side: [of[title]] for side, of in counts.items()}, kind.digits)
    return 0
