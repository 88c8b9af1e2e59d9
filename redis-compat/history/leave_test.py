#!/usr/bin/env python3
"""Nodes are told to leave a cluster (DYN.LEAVE), one after the other, under load, until one is left:
each ends by itself, no command of the others' clients fails, and no key is missing or older than it
was. Two that are told at once leave one after the other. Before that a node is killed and another one
joins in its place, which has to wait for the dead one until that is forgotten.
"""

import argparse
import os
import pathlib
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module

LEFT_WITHIN_S = 60
BATCH = 500


class Counter(threading.Thread):
    """Counts its keys up through one node."""

    def __init__(self, number, node, counts):
        super().__init__()
        self._number, self._node, self._counts = number, node, counts
        self.ends = threading.Event()
        self.wrong = []
        self.made, self.slowest = 0, 0

    def run(self):
        with self._node.connect() as connection:
            while not self.ends.is_set():
                for key in range(20):
                    name = f"count:{self._number}:{key}"
                    began = time.monotonic()
                    reply = connection.call("INCR", name)
                    self.slowest = max(self.slowest, time.monotonic() - began)
                    self.made += 1
                    if reply != self._counts.get(name, 0) + 1:
                        self.wrong.append((name, self._counts.get(name, 0) + 1, reply))
                    if isinstance(reply, int):
                        self._counts[name] = reply


def wait_until_ended(node):
    deadline = time.monotonic() + LEFT_WITHIN_S
    while node.running() and time.monotonic() < deadline:
        time.sleep(0.05)
    return not node.running()


def leave(nodes, staying, counts):
    """Returns what went wrong."""
    clients = [Counter(i, node, counts) for i, node in enumerate(staying)]
    for client in clients:
        client.start()
    time.sleep(0.3)
    began = time.monotonic()
    wrong = []
    for node in nodes:
        with node.connect() as connection:
            reply = connection.call("DYN.LEAVE")
            if reply != b"OK":
                wrong.append(f"DYN.LEAVE: {reply}")
    wrong += [f"a node has not left:\n{node.log_tail()}" for node in nodes if not wait_until_ended(node)]
    took = time.monotonic() - began
    time.sleep(0.3)
    for client in clients:
        client.ends.set()
        client.join()
        wrong += client.wrong[:5]
    made, slowest = sum(of.made for of in clients), max(of.slowest for of in clients)
    print(f"{len(nodes)} left in {took:.1f} s, {len(staying)} stay: {made} INCRs, slowest {slowest:.2f} s")
    return wrong


def replace_dead(cluster, dead, staying):
    """Returns what went wrong."""
    with dead.connect() as connection:
        name = connection.call("CLUSTER", "MYID")
    dead.kill()
    staying.append(cluster.join())
    time.sleep(1)  # it has taken its place in the ring, and waits
    deadline = time.monotonic() + LEFT_WITHIN_S
    for node in staying[:-1]:  # as operators of a Redis Cluster do
        with node.connect() as connection:
            while (reply := connection.call("CLUSTER", "FORGET", name)) != b"OK":
                if time.monotonic() > deadline:
                    return [f"CLUSTER FORGET: {reply}"]
                time.sleep(0.5)
    with staying[0].connect() as connection:
        while name in str(connection.call("DYN.MEMBERS")).encode():
            if time.monotonic() > deadline:
                return [f"it is not forgotten:\n{staying[0].log_tail()}"]
            time.sleep(0.1)
    return []


def wait_until_joined(node, count):
    deadline = time.monotonic() + LEFT_WITHIN_S
    with node.connect() as connection:
        while True:
            members = connection.call("DYN.MEMBERS")
            statuses = [member[member.index(b"status") + 1] for member in members]
            if statuses == [b"normal"] * count:
                return
            if time.monotonic() > deadline:
                raise RuntimeError(f"the nodes do not join: {statuses}")
            time.sleep(0.1)


def missing(node, keys):
    count = 0
    with node.connect() as connection:
        for first in range(0, keys, BATCH):
            names = [f"key:{i}" for i in range(first, min(keys, first + BATCH))]
            replies = connection.call("MGET", *names)
            count += sum(reply != name.encode() for name, reply in zip(names, replies))
    return count


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--server", required=True)
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--keys", type=int, default=5000)
    parser.add_argument("--together", type=int, default=2, help="how many are told at once, first")
    arguments = parser.parse_args()
    wrong, counts = [], {}
    os.sync()  # what others left to the disk could hold up a node until it is suspected
    with cluster_module.Cluster(arguments.server, nodes=arguments.nodes) as cluster:
        staying = list(cluster.nodes)
        wait_until_joined(staying[0], len(staying))
        with staying[0].connect() as connection:
            for first in range(0, arguments.keys, BATCH):
                names = [f"key:{i}" for i in range(first, min(arguments.keys, first + BATCH))]
                connection.call("MSET", *(word for name in names for word in (name, name)))
        wrong += replace_dead(cluster, staying.pop(), staying)
        wait_until_joined(staying[0], len(staying))
        if not wrong and (lost := missing(staying[-1], arguments.keys)):
            wrong.append(f"{lost} keys missing without the dead node")
        while len(staying) > 1 and not wrong:
            count = arguments.together if len(staying) == arguments.nodes else 1
            nodes, staying = staying[:count], staying[count:]
            wrong += leave(nodes, staying, counts)
            lost = [missing(node, arguments.keys) for node in staying]
            if any(lost):
                wrong.append(f"keys missing, by node: {lost}")
    print("\n".join(map(str, wrong)))
    print(f"{len(wrong)} problems")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
