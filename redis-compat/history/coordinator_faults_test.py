#!/usr/bin/env python3
"""Clients of the other nodes get no error while the coordinator is killed, paused and cut off.

Each client increments a counter of its own, so every reply is known in advance. The clients of
listeners.py run beside them. With --application, a job queue runs through the same nodes, and no job
may be lost or run twice. The test prints how long each kind of fault has delayed the clients.

The nodes are hosts of a network of this test's own (network.py). It exits with 77, skipped, where
that is not allowed, or if the machine was starved and only errors or delays were found.
"""

import argparse
import contextlib
import json
import math
import pathlib
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from benchmarks import application_loads
from harness import conda_forge, starvation, wire
from harness import cluster as cluster_module
from harness import network as network_module
from harness.deployment import Deployment
from harness.load_generator import LoadGenerator
from harness.waiting import wait_until
from history.listeners import Listeners

APPLICATIONS = {
    "bullmq": lambda: application_loads.BULLMQ,
    "sidekiq": lambda: application_loads.SIDEKIQ,
    "arq": lambda: (conda_forge.program("arq", "python", "arq", "redis-py>=5.1", "python=3.11"),
                    application_loads.CLIENTS / "arq_load.py"),
}
KINDS = ("kill", "pause", "partition")
CLIENTS_PER_NODE = 3
FAULT_S = 2
USUAL_WAIT_S, USUAL_SHARE, LONGEST_WAIT_S = 1.5, 0.95, 3
WITHIN_S = 60


class Counters(LoadGenerator):
    """One client for each node increments a counter of its own, until it gets an error or a wrong reply."""

    def __init__(self, nodes, name):
        super().__init__(nodes, self._increment, pause_s=0.002)
        self.errors, self.wrong, self._name = [], [], name

    def _increment(self, client):
        reply, expected = client.connection.call("INCR", f"{self._name}:{client.number}"), client.rounds + 1
        if isinstance(reply, wire.ReplyError):
            self.errors.append(f"INCR gets {reply}")
        elif reply != expected:
            self.wrong.append(f"INCR number {expected} returns {reply}")
        if reply != expected:
            client.stop()

    def wait_until_running(self):
        self.wait_until("the clients run", lambda: all(each.rounds > 20 or each.has_stopped for each in self.clients))


@contextlib.contextmanager
def jobs(program, nodes, errors, wrong):
    command = [*program, "steady", *(f"{node.host}:{node.port}" for node in nodes)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as load:
        load.stdout.readline()
        yield
        result = json.loads(load.communicate(timeout=2 * WITHIN_S)[0])
    errors += result["errors"]
    wrong += [f"{result[what]} of {result['added']} jobs were {what}" for what in ("lost", "repeated") if result[what]]


def inject(kind, servers, network, victim):
    if kind == "kill":
        victim.kill()
        time.sleep(FAULT_S)
        victim.start()
    elif kind == "pause":
        victim.process.send_signal(signal.SIGSTOP)
        time.sleep(FAULT_S)
        victim.process.send_signal(signal.SIGCONT)
    else:
        network.part([servers.nodes.index(victim)])
        time.sleep(FAULT_S)
        network.heal()


def elected_node(servers, key="key"):
    """Returns the key's coordinator, once all nodes agree on the coordinators and these have settled their slots."""
    maps = []
    for node in servers.nodes:
        with node.connect() as connection:
            slot, ranges = connection.pipeline([("CLUSTER", "KEYSLOT", key), ("CLUSTER", "SLOTS")])
        maps.append(sorted((last, master[1]) for _, last, master, *_ in ranges))
    infos = [node.info("quorum") for node in servers.nodes]
    if maps.count(maps[0]) != len(maps) or sum(int(info["settled_slots"]) for info in infos) != 16384:
        return None
    if len(infos) == 3 and len({info["election_term"] for info in infos}) != 1:
        return None
    port = next(port for last, port in maps[0] if last >= slot)
    return next(node for node in servers.nodes if node.port == port)


def run_fault(arguments, servers, network, kind, name):
    """Returns the longest wait, the errors and the wrong results."""
    victim = wait_until("a coordinator", lambda: elected_node(servers, name), WITHIN_S, 0.1, servers.log_tail)
    others = [node for node in servers.nodes if node is not victim]
    errors, wrong = [], []
    with contextlib.ExitStack() as stack:
        if arguments.application:
            stack.enter_context(jobs(arguments.program, others, errors, wrong))
        listeners = stack.enter_context(Listeners(others, name))
        counters = stack.enter_context(Counters(others * CLIENTS_PER_NODE, name))
        counters.wait_until_running()
        inject(kind, servers, network, victim)
        Deployment(servers.nodes).wait_until_healthy()
    for client in (counters, listeners):
        errors += client.errors
        wrong += client.wrong
    return counters.longest_round_s, errors, wrong


def run_faults(arguments, servers, network, kind, verdict):
    waits_s, errors, wrong = [], [], []
    with starvation.Probe() as probe:
        for number in range(arguments.faults):
            wait_s, its_errors, its_wrong = run_fault(arguments, servers, network, kind, f"{kind}:{number}")
            waits_s.append(wait_s)
            errors += its_errors
            wrong += its_wrong
    waits_s.sort()
    usual_s = waits_s[math.ceil(USUAL_SHARE * len(waits_s)) - 1]
    print(
        f"{len(waits_s)} x {kind}: {len(errors)} errors, {len(wrong)} wrong; the longest wait was "
        f"{waits_s[len(waits_s) // 2]:.2f} s in the median, {usual_s:.2f} s for 95 % and {waits_s[-1]:.2f} s at most"
    )
    # A percentile of a few faults is their maximum.
    if waits_s[-1] > LONGEST_WAIT_S or (usual_s > USUAL_WAIT_S and len(waits_s) >= 20):
        errors.append("clients have waited too long")
    verdict.record(wrong_data=wrong, errors_and_delays=errors, stall=probe.longest_stall(), details=servers.log_tail)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    cluster_module.add_cluster_arguments(parser)
    parser.add_argument("--faults", type=int, default=1, help="of each kind")
    parser.add_argument("--kind", choices=KINDS, action="append")
    parser.add_argument("--application", choices=APPLICATIONS)
    parser.set_defaults(nodes=3)
    arguments = parser.parse_args()
    if arguments.application:  # The test's own network cannot install anything.
        arguments.program = APPLICATIONS[arguments.application]()
    if not network_module.enter():
        return network_module.SKIPPED
    network = network_module.Network(arguments.nodes)
    verdict = starvation.Verdict()
    with cluster_module.start_server(arguments, network=network) as servers:
        for kind in arguments.kind or KINDS:
            run_faults(arguments, servers, network, kind, verdict)
    return verdict.report()


if __name__ == "__main__":
    sys.exit(main())
