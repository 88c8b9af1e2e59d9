#!/usr/bin/env python3
"""A queue through three nodes, one of which is killed, stands still or is stopped and restarted,
again and again.

Producers push numbered jobs through any node. Workers wait with BLMOVE, which puts a job into a
list of the worker's own until it is done; after a lost connection a worker goes to another node
and first does what is in its list. Every job whose push was acknowledged must be done in the end.
How many were done twice is printed: with lists that can happen, as with Redis.
"""

import argparse
import collections
import itertools
import pathlib
import signal
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import server as server_module
from harness import wire

DATABASE = 1  # whose keys are together
QUEUE = "jobs"
PRODUCERS = 2
WORKERS = 6
AWAY_S = 2
BETWEEN_S = 2
DRAIN_S = 60


class Client(threading.Thread):
    """Works through one node after the other, until it is told to end."""

    def __init__(self, servers, number):
        super().__init__()
        self._nodes = itertools.cycle(servers.nodes[number:] + servers.nodes[:number])
        self.number = number
        self.ended = threading.Event()

    def run(self):
        while not self.ended.is_set():
            try:
                with next(self._nodes).connect(timeout_s=10) as connection:
                    if connection.call("SELECT", DATABASE) == b"OK":
                        self.work(connection)
            except (OSError, wire.ProtocolBroken):
                time.sleep(0.05)

    def work(self, connection):
        raise NotImplementedError


class Producer(Client):
    def __init__(self, servers, number):
        super().__init__(servers, number)
        self.acknowledged = []
        self._next = itertools.count()

    def work(self, connection):
        while not self.ended.is_set():
            job = b"%d:%d" % (self.number, next(self._next))
            if isinstance(connection.call("LPUSH", QUEUE, job), int):
                self.acknowledged.append(job)
            time.sleep(0.001)


class Worker(Client):
    def __init__(self, servers, number):
        super().__init__(servers, number)
        self.done = collections.Counter()
        self.errors = collections.Counter()

    def work(self, connection):
        own = f"taken:{self.number}"
        while not self.ended.is_set():
            # What was answered -UNCERTAIN may have taken one, or take it later.
            left = connection.call("LRANGE", own, 0, -1)
            for job in left if isinstance(left, list) else []:
                self.finish(connection, own, job)
            while isinstance(job := connection.call("BLMOVE", QUEUE, own, "RIGHT", "LEFT", 1), bytes):
                self.finish(connection, own, job)
            if job is not None:
                self.errors[str(job).split()[0]] += 1
                return

    def finish(self, connection, own, job):
        self.done[job] += 1
        connection.call("LREM", own, 1, job)


def disturb(node, how):
    if how == "kill":
        node.kill()
    elif how == "stop":
        node.stop()
    else:
        node.process.send_signal(signal.SIGSTOP)
    time.sleep(AWAY_S)
    if how == "pause":
        node.process.send_signal(signal.SIGCONT)
    else:
        node.start()


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    server_module.add_server_arguments(parser)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    options = server_module.parse_options(arguments.option)
    with cluster_module.Cluster(arguments.server, 3, options=options) as servers:
        producers = [Producer(servers, number) for number in range(PRODUCERS)]
        workers = [Worker(servers, number) for number in range(WORKERS)]
        for client in producers + workers:
            client.start()
        for number in range(arguments.rounds):
            time.sleep(BETWEEN_S)
            disturb(servers.nodes[number % 3], ("kill", "pause", "stop")[number % 3])
            servers.wait_until_agreed()
        for producer in producers:
            producer.ended.set()
            producer.join()
        pushed = {job for producer in producers for job in producer.acknowledged}
        deadline = time.monotonic() + DRAIN_S
        while True:
            done = sum((collections.Counter(worker.done) for worker in workers), collections.Counter())
            missing = pushed - done.keys()
            if not missing or time.monotonic() > deadline:
                break
            time.sleep(0.2)
        for worker in workers:
            worker.ended.set()
        for worker in workers:
            worker.join()
    twice = sum(count > 1 for count in done.values())
    errors = sum((worker.errors for worker in workers), collections.Counter())
    print(
        f"{arguments.rounds} disturbances, {len(pushed)} jobs acknowledged, {len(missing)} missing, "
        f"{twice} done twice; workers were told {dict(errors)}"
    )
    if missing:
        print("FAILED: for instance", sorted(missing)[:5])
    return 1 if missing or len(pushed) < 100 * arguments.rounds else 0


if __name__ == "__main__":
    sys.exit(main())
