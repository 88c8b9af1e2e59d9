#!/usr/bin/env python3
"""Dumps that are written under load are point-in-time snapshots: a Redis that loads one finds no half of a transfer,
and every job exactly once. Needs redis-server and redis-cli."""

import collections
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, compat_case, wire
from harness import server as server_module
from harness.load_generator import LoadGenerator
from harness.waiting import wait_until

DUMPS = 5 * int(os.environ.get("QUORATE_SEEDS", "1"))
ACCOUNTS = [f"account:{i}" for i in range(500)]
QUEUES = [f"queue:{i}" for i in range(10)]
JOBS = 2000
# These make a hash large enough to be saved in pieces, and a dump long enough for many transfers.
FIELDS = OTHER_KEYS = 20_000


def fill(connection):
    connection.pipeline([("RPUSH", QUEUES[job % len(QUEUES)], job) for job in range(JOBS)])
    for first in range(0, FIELDS, 1000):
        connection.call("HSET", "ledger", *(word for i in range(first, first + 1000) for word in (f"{i:040}", 0)))
        connection.pipeline([("SET", f"other:{i}", "v" * 100) for i in range(first, first + 1000)])


def transfer(client):
    """Moves an amount between accounts and the ledger, and a job between queues."""
    choose = client.random
    amount = choose.randint(1, 99)
    client.connection.pipeline([
        ("MULTI",),
        ("DECRBY", choose.choice(ACCOUNTS), 2 * amount),
        ("INCRBY", choose.choice(ACCOUNTS), amount),
        ("HINCRBY", "ledger", f"{choose.randrange(FIELDS):040}", amount),
        ("EXEC",),
        ("LMOVE", *choose.sample(QUEUES, 2), "LEFT", "RIGHT"),
    ])


def by_save(node, path):
    with node.connect(timeout_s=120) as connection:
        assert connection.call("SAVE") == b"OK", node.log_tail()
    shutil.copy(pathlib.Path(node.directory, "dump.rdb"), path)


def by_redis_cli(node, path):
    subprocess.run(["redis-cli", "-p", str(node.port), "--rdb", path], capture_output=True, check=True, timeout=120)


def by_psync(node, path):
    with node.connect(timeout_s=120) as connection:
        connection.send("PSYNC", "?", -1)
        while not (line := connection.read_line()).startswith(b"$"):
            assert not line.startswith(b"-"), line
        path.write_bytes(connection.read_exactly(int(line[1:])))


class Snapshots(unittest.TestCase):
    def start(self, nodes):
        servers = self.enterContext(cluster.Cluster(compat_case.binary(), nodes=nodes, threads=2))
        with servers.connect() as connection:
            fill(connection)
        return servers.nodes

    def check_dump(self, node, number):
        fetch = (by_save, by_redis_cli, by_psync)[number % 3]
        with tempfile.TemporaryDirectory() as directory, self.subTest(dump=number, fetch=fetch.__name__):
            fetch(node, pathlib.Path(directory, "dump.rdb"))
            redis = server_module.Server("redis-server", directory=directory, options=[("appendonly", "no")])
            with redis, redis.connect() as connection:
                amounts = connection.call("MGET", *ACCOUNTS) + connection.call("HVALS", "ledger")
                jobs = collections.Counter(job for queue in QUEUES for job in connection.call("LRANGE", queue, 0, -1))
                others = connection.call("EVAL", "return #redis.call('KEYS', 'other:*')", 0)
            self.assertEqual(sum(int(amount or 0) for amount in amounts), 0)
            self.assertEqual((len(jobs), jobs.total()), (JOBS, JOBS))
            self.assertEqual((len(amounts), others), (len(ACCOUNTS) + FIELDS, OTHER_KEYS))

    def check_dumps(self, nodes):
        with LoadGenerator(nodes, transfer) as load:
            for number in range(DUMPS):
                load.wait_for_writes(20, within_s=30)
                self.check_dump(nodes[number % len(nodes)], number)

    def test_one_node(self):
        self.check_dumps(self.start(1) * 2)

    def test_three_nodes_of_which_one_restarts(self):
        *nodes, restarted = self.start(3)
        self.check_dumps([*nodes, restarted])
        with LoadGenerator(nodes, transfer) as load:
            for number in range(DUMPS):
                load.wait_for_writes(20, within_s=30)
                event = threading.Timer(number % 5 / 100, restarted.stop if restarted.running() else restarted.start)
                event.start()
                self.check_dump(nodes[0], number)
                event.join()

    def test_a_save_without_a_quorum_fails_and_keeps_the_last_dump(self):
        first, *others = self.start(3)
        dump = pathlib.Path(first.directory, "dump.rdb")
        with first.connect() as connection:
            self.assertEqual(connection.call("SAVE"), b"OK")
            saved = dump.read_bytes()
            for node in others:
                node.kill()
            # Until then the coordinator knows that it has all keys.
            wait_until("the node notices", lambda: first.info("quorum")["members_healthy"] == "1")
            self.assertIsInstance(connection.call("BGSAVE"), wire.ReplyError)
            self.assertIsInstance(connection.call("SAVE"), wire.ReplyError)
        self.assertEqual(dump.read_bytes(), saved)


if __name__ == "__main__":
    compat_case.main()
