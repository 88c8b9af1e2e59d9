#!/usr/bin/env python3
"""redis-py moves from a Redis to the server under test while it writes, by the steps of
docs/using/moving-in.md: no acknowledged write is lost, and for less than a second none is taken."""

import pathlib
import sys
import time
import unittest

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, compat_case
from harness import server as server_module
from harness.load_generator import LoadGenerator
from harness.waiting import wait_until

WORKERS = 4
CAUGHT_UP_WITHIN_S = 30


def fields(client):
    return client.info("replication")


def has_everything(master):
    """Whether its replica has, as the master itself says."""
    facts = fields(master)
    return facts["slave0"]["offset"] == facts["master_repl_offset"]


class Application(LoadGenerator):
    """Counts, at the address that it is told, and tries again what has failed."""

    def __init__(self, port):
        super().__init__([self] * WORKERS, self._count)
        self.port = port
        self.acknowledged = [0] * WORKERS
        self.longest_pause_s = 0.0
        self._last_reply = [time.monotonic()] * WORKERS

    def connect(self):
        return redis.Redis(port=self.port, socket_timeout=10)

    def _count(self, client):
        if client.connection.get_connection_kwargs()["port"] != self.port:
            client.disconnect()
        try:
            client.connection.incr(f"counter{client.number}")
        except redis.RedisError:
            time.sleep(0.01)
            return
        self.acknowledged[client.number] += 1
        now = time.monotonic()
        self.longest_pause_s = max(self.longest_pause_s, now - self._last_reply[client.number])
        self._last_reply[client.number] = now

    def wait_for_writes(self, rounds=200):
        """Waits until each worker has had that many more writes acknowledged."""
        wanted = [count + rounds for count in self.acknowledged]
        self.wait_until("more writes", lambda: all(now >= then for now, then in zip(self.acknowledged, wanted)))


class ChangingOver(unittest.TestCase):
    def check(self, replica):
        master = server_module.Server("redis-server", options=[("repl-diskless-sync-delay", 0)])
        self.addCleanup(master.close)
        master.start()
        old, new = redis.Redis(port=master.port), redis.Redis(port=replica.port)
        with Application(master.port) as application:
            application.wait_for_writes()
            new.replicaof("127.0.0.1", master.port)
            wait_until("linked", lambda: fields(new).get("master_link_status") == "up", CAUGHT_UP_WITHIN_S)
            time.sleep(0.5)  # The replica works off the writes that were buffered during the full sync.
            offset = fields(old)["master_repl_offset"]
            wait_until("caught up", lambda: fields(old)["slave0"]["offset"] >= offset, CAUGHT_UP_WITHIN_S)
            application.longest_pause_s = 0
            # The steps of the page.
            old.execute_command("CLIENT", "PAUSE", 10000, "WRITE")
            wait_until("the replica has every write", lambda: has_everything(old), CAUGHT_UP_WITHIN_S, pause_s=0)
            # A worker that is between two commands at CLIENT KILL would reconnect to the old master.
            wait_until("all workers are paused", lambda: old.info("clients")["blocked_clients"] == WORKERS, pause_s=0)
            new.replicaof("NO", "ONE")
            application.port = replica.port
            old.execute_command("CLIENT", "KILL", "TYPE", "normal")
            application.wait_for_writes()
        found = [int(new.get(f"counter{number}")) for number in range(WORKERS)]
        self.assertEqual(found, application.acknowledged)
        self.assertLess(application.longest_pause_s, 1)

    def test_to_one_node(self):
        node = server_module.Server(compat_case.binary())
        self.addCleanup(node.close)
        self.check(node.start())

    def test_to_three_nodes(self):
        nodes = cluster.Cluster(compat_case.binary(), 3)
        self.addCleanup(nodes.close)
        self.check(nodes.start())


if __name__ == "__main__":
    compat_case.main()
