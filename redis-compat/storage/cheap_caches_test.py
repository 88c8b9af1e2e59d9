#!/usr/bin/env python3
"""Caches with fewer copies: `replicas 1` and `2`, and a pair of nodes without disks and with quorums of 1."""

import pathlib
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.cluster import Cluster
from harness.operating_case import members, node_id, persist, screen
from harness.replication_case import as_map, call
from harness.slow_links import SlowLinks
from harness.waiting import wait_until
from storage.cache_test import MIB, existing, store
from storage.diskless_test import DISKLESS, used_bytes

PAIR = [*DISKLESS, ("replicas", 2), ("read-quorum", 1), ("write-quorum", 1), ("value-compression", "no")]
LIMIT_MIB = 16
CACHE = [("maxmemory", f"{LIMIT_MIB}mb"), ("maxmemory-policy", "allkeys-lru")]
PURGES = "purges the tombstones"


class FewerReplicas(unittest.TestCase):
    def test_they_start_with_majority_quorums_and_are_healthy(self):
        for replicas in (1, 2):
            options = [*DISKLESS, ("replicas", replicas)]
            with self.subTest(replicas), Cluster(compat_case.binary(), options=options, seeded=True) as cluster:
                first = cluster.nodes[0]
                ring = as_map(call(first, "DYN.RING"))
                self.assertEqual([ring["n"], ring["r"], ring["w"]], [replicas] * 3)
                with first.connect() as connection:
                    persist(connection, [("SET", f"k{number}", 1) for number in range(1000)])
                wait_until("healthy", lambda: screen(first)[0] == 0, 30, details=lambda: screen(first)[1])  # noqa: B023


class PairCase(unittest.TestCase):
    links = None

    def start(self, *options, **arguments):
        self.cluster = Cluster(compat_case.binary(), 2, [*PAIR, *options], self.links, seeded=True, **arguments)
        nodes = self.enterContext(self.cluster).nodes
        with nodes[0].connect() as connection:
            persist(connection, [("SET", "removed", 1), ("SET", "count", 10)])
            self.assertEqual(connection.call("WAIT", 1, 10_000), 1)
        return nodes

    def wait_until_alone(self, *nodes):
        for node in nodes:
            wait_until("a failover", lambda: any(member["liveness"] in ("suspected", "dead")
                                                 for member in members(node).values()))  # noqa: B023

    def wait_until_both_have(self, keys, values):
        def has_them(node):
            try:
                states = [(member["status"], member["liveness"]) for member in members(node).values()]
                return states == [("normal", "alive")] * 2 and call(node, "MGET", *keys) == values
            except (OSError, TypeError, wire.ProtocolBroken):
                return False

        wait_until("equal keys", lambda: all(map(has_them, self.cluster.nodes)), 60, 0.1, self.cluster.log_tail)

    def churn(self, node, rounds, deletes=False):
        """Each round leaves 1 MB of tombstones, once the cache is full. Returns the node's peak of used memory."""
        peak = 0
        with node.connect() as connection:
            for _ in range(rounds):
                prefix = f"{time.monotonic_ns()}{'x' * 200}"
                names = [f"{prefix}{number}" for number in range(4000)]
                replies = persist(connection, [("SET", name, "v" * 300) for name in names])
                self.assertEqual(set(replies), {b"OK"})
                if deletes:
                    connection.pipeline([("DEL", name) for name in names])
                peak = max(peak, used_bytes(node))
        return peak

    def churn_until_it_purges(self, node, **arguments):
        wait_until("a purge", lambda: self.churn(node, 1, **arguments) and PURGES in node.log(), 60)


class Pair(PairCase):
    def test_the_survivor_evicts_within_its_memory_until_a_successor_copies_its_keys(self):
        survivor, other = self.start(*CACHE)
        other.kill()
        self.wait_until_alone(survivor)
        self.assertLess(self.churn(survivor, 80), (1.3 * LIMIT_MIB + 25) * MIB)
        self.assertEqual(len(members(survivor)), 2)
        with survivor.connect() as connection:
            store(connection, range(100), 10)
        other.launch().close()
        self.wait_until_both_have(["nothing"], [None])
        survivor.kill()
        self.wait_until_alone(other)
        with other.connect() as connection:
            self.assertEqual(existing(connection, range(100)), 100)


class LongOutage(PairCase):
    def survivor(self, *options):
        survivor, other = self.start(*options)
        other.kill()
        self.wait_until_alone(survivor)
        return survivor

    def test_a_million_small_keys_leave_nothing_behind(self):
        survivor = self.survivor(*CACHE)

        def used_after(writes):
            command = f"redis-benchmark -p {survivor.port} -t set -n {writes} -r 1000000000 -d 50 -c 4 -P 32"
            subprocess.run(command.split(), capture_output=True, check=True, timeout=300)
            return used_bytes(survivor)

        wait_until("a purge", lambda: used_after(100_000) and PURGES in survivor.log(), 60)
        full = used_after(100_000)
        self.assertLess(used_after(1_100_000), full + 10 * MIB)

    def test_tombstones_are_purged_without_a_memory_limit_too(self):
        survivor = self.survivor()
        self.churn_until_it_purges(survivor, deletes=True)
        self.assertIn(used_bytes(survivor) // MIB, range(48, 128))


class Partitions(PairCase):
    @classmethod
    def setUpClass(cls):
        cls.links = SlowLinks(0)
        cls.addClassCleanup(cls.links.close)

    def partition(self):
        self.links.cut()
        self.addCleanup(self.links.heal)
        self.wait_until_alone(*self.cluster.nodes)

    def test_the_two_sides_merge(self):
        one, other = self.start(*CACHE)
        ids = [node_id(one), node_id(other)]
        self.partition()
        for node, name in ((one, "one"), (other, "other")):
            self.assertEqual([call(node, "SET", name, 1), call(node, "INCR", "count")], [b"OK", 11])
        self.assertEqual(call(one, "DEL", "removed"), 1)
        self.links.heal()
        self.wait_until_both_have(["one", "other", "count", "removed"], [b"1", b"1", b"12", None])
        self.assertEqual([node_id(one), node_id(other)], ids)

    def test_a_node_whose_tombstones_are_purged_brings_no_key_back(self):
        nodes = self.start(("maxmemory", "64mb"))
        loser, winner = sorted(nodes, key=node_id)
        self.partition()
        self.assertEqual([call(winner, "DEL", "removed"), call(loser, "SET", "lost", 1)], [1, b"OK"])
        self.churn_until_it_purges(winner, deletes=True)
        self.links.heal()
        self.wait_until_both_have(["removed", "lost", "count"], [None, None, b"10"])
        self.assertIn("drops its data", loser.log())

    def test_if_both_have_purged_tombstones_the_lower_id_keeps_its_keys(self):
        winner, loser = sorted(self.start(*CACHE, threads=2), key=node_id)
        self.partition()
        for node, name in ((winner, "kept"), (loser, "lost")):
            self.churn_until_it_purges(node)
            self.assertEqual(call(node, "SET", name, 1), b"OK")
        self.links.heal()
        self.wait_until_both_have(["kept", "lost"], [b"1", None])
        self.assertNotIn("drops its data", winner.log())


if __name__ == "__main__":
    compat_case.main()
