#!/usr/bin/env python3
"""A cluster grows from one node to seven, one of which gets another weight, shrinks to three, and then each
of these is replaced, all under load: no command fails, no read is older than what was acknowledged, and no
key is missing.

Clients count keys up in batches, at a rate that --rate says, and read others. Before a node leaves its
clients go to others, as behind a load balancer. Prints how long each step took and the slowest batch in it.
"""

import argparse
import os
import pathlib
import random
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from history import join_test
from history import leave_test
from harness import server as server_module
from harness import wire

CLIENTS = 8
BATCH = 10  # INCRs, then as many GETs
COUNTERS = 500  # of each client
SETTLED_S = 1
WEIGHT = 3
SLOWEST_S = 2


class Client(threading.Thread):
    def __init__(self, number, test):
        super().__init__()
        self._number, self._test = number, test
        self._random = random.Random(number)
        self._node = self._connection = None
        self.counts = [0] * COUNTERS
        self.made = 0
        self.wrong = []
        self.slowest = 0.0

    def run(self):
        pause_s = 2 * BATCH * CLIENTS / self._test.rate
        due = time.monotonic()
        while not self._test.ended.is_set() and len(self.wrong) < 20:
            due = max(due + pause_s, time.monotonic() - 10 * pause_s)
            time.sleep(max(0, due - time.monotonic()))
            self._go_on()

    def _go_on(self):
        nodes = self._test.serving
        node = nodes[self._number % len(nodes)]
        if node is not self._node:
            self._node, self._connection = node, node.connect(timeout_s=10)
        counted = self._random.sample(range(COUNTERS), BATCH)
        read = [self._random.randrange(self._test.keys) for _ in range(BATCH)]
        requests = [("INCR", self.name_of(i)) for i in counted]
        requests += [("GET", f"preloaded:{i}") for i in read]
        begun = time.monotonic()
        try:
            replies = self._connection.pipeline(requests)
        except (OSError, wire.ProtocolBroken) as error:
            self.wrong.append(f"at {node.port}: {error!r}")
            self._node = None
            return
        self.slowest = max(self.slowest, time.monotonic() - begun)
        self.made += len(requests)
        for i, reply in zip(counted, replies):
            if reply != self.counts[i] + 1:
                self.wrong.append(f"{self.name_of(i)} came to {reply!r} after {self.counts[i]} at {node.port}")
            if isinstance(reply, int):
                self.counts[i] = reply
        for i, reply in zip(read, replies[BATCH:]):
            if not isinstance(reply, bytes) or not reply.startswith(b"%d:" % i):
                self.wrong.append(f"preloaded:{i} at {node.port}: {reply!r:.80}")

    def name_of(self, i):
        return f"count:{self._number}:{i}"


def weights(node):
    with node.connect(timeout_s=5) as connection:
        members = connection.call("DYN.MEMBERS")
    return [member[member.index(b"weight") + 1] for member in members]


class Test:
    def __init__(self, arguments, cluster):
        self.keys, self.rate = arguments.keys, arguments.rate
        self.ended = threading.Event()
        self.cluster = cluster
        self.serving = list(cluster.nodes)
        self.wrong = []

    def step(self, what, do):
        for client in self.clients:
            client.slowest = 0.0
        made, begun = sum(client.made for client in self.clients), time.monotonic()
        do()
        took = time.monotonic() - begun
        time.sleep(SETTLED_S)
        rate = (sum(client.made for client in self.clients) - made) / (time.monotonic() - begun)
        slowest = max(client.slowest for client in self.clients)
        print(f"{what}: {took:.1f} s, {rate:.0f} commands/s, the slowest {slowest:.2f} s", flush=True)
        if slowest > SLOWEST_S:
            self.wrong.append(f"{what}: a batch took {slowest:.1f} s")

    def join(self):
        self.cluster.join()
        join_test.wait_for(lambda: join_test.joined(self.cluster), "the next node is a member")
        self.serving = list(self.cluster.nodes)

    def leave(self, node):
        self.serving = [other for other in self.serving if other is not node]
        time.sleep(0.3)
        with node.connect() as connection:
            reply = connection.call("DYN.LEAVE")
        if reply != b"OK" or not leave_test.wait_until_ended(node):
            raise RuntimeError(f"DYN.LEAVE: {reply}\n{node.log_tail()}")
        self.cluster.remove(node)

    def change_weight(self, node):
        """It hands over its slots, goes on running, and takes others."""
        self.serving = [other for other in self.serving if other is not node]
        time.sleep(0.3)
        node.stop()
        node.options.append(("weight", WEIGHT))
        node.start()
        join_test.wait_for(
            lambda: WEIGHT in weights(self.cluster.nodes[0]) and join_test.joined(self.cluster),
            "the node has its slots",
        )
        self.serving = list(self.cluster.nodes)

    def replace(self, node):
        self.join()
        self.leave(node)

    def run(self):
        join_test.preload(self.cluster, self.keys)
        self.clients = [Client(i, self) for i in range(CLIENTS)]
        with join_test.running(self.clients, self.ended):
            while len(self.cluster.nodes) < 7:
                self.step(f"{len(self.cluster.nodes) + 1} nodes", self.join)
            self.step("one of another weight", lambda: self.change_weight(self.cluster.nodes[-1]))
            while len(self.cluster.nodes) > 3:
                self.step(f"{len(self.cluster.nodes) - 1} nodes", lambda: self.leave(self.cluster.nodes[1]))
            for node in list(self.cluster.nodes):
                self.step("one replaced", lambda: self.replace(node))
        for client in self.clients:
            self.wrong += client.wrong
        counted = sum(count > 0 for client in self.clients for count in client.counts)
        self.wrong += join_test.read_preloaded(self.cluster, self.keys, counted)
        return self.wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    cluster_module.add_cluster_arguments(parser)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--rate", type=int, default=5000, help="commands a second")
    arguments = parser.parse_args()
    os.sync()
    options = server_module.parse_options(arguments.option)
    with cluster_module.Cluster(arguments.server, nodes=1, threads=arguments.threads, options=options) as cluster:
        test = Test(arguments, cluster)
        try:
            wrong = test.run()
        except RuntimeError as error:
            wrong = [str(error)]
        if wrong:
            wrong.append(cluster.log_tail())
    print("\n".join(wrong))
    print(f"{len(wrong)} problems")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
