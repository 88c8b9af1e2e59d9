#!/usr/bin/env python3
"""A cluster with seeds replicates a Redis: a cache that is larger than its maxmemory, and by the directive replicaof.
Needs redis-server."""

import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.operating_case import DISKLESS, OperatingCase
from harness.replication_case import call
from harness.waiting import wait_until

MIB = 1 << 20
PAGE_BYTES = 20_000
NOISE = random.Random(1).randbytes(32 * MIB)


def pages(numbers):
    return {f"page:{number}": NOISE[number * PAGE_BYTES : (number + 1) * PAGE_BYTES] for number in numbers}


class Following(OperatingCase):
    def setUp(self):
        self.master = self.start("redis-server", options=[("repl-diskless-sync-delay", 0)])
        self.replicaof = ("replicaof", f"{self.master.host} {self.master.port}")

    def wait_until_replicated(self, cluster, marker):
        """Writes a marker to the master, and waits until the cluster has it, and so everything before it."""
        call(self.master, "SET", "marker", marker)
        wait_until("the marker", lambda: call(cluster.nodes[0], "GET", "marker") == marker, 120, 0.1, cluster.log_tail)

    def full_copies(self):
        return int(self.master.info("stats")["sync_full"])

    def test_a_cache_without_disks_follows_a_larger_master_and_evicts_after_the_promotion(self):
        limit = 8 * MIB
        options = [*DISKLESS, ("maxmemory", limit), ("maxmemory-policy", "allkeys-adaptive")]
        cluster = self.found(self.planned(options=options))
        first = cluster.nodes[0]
        self.store(self.master, pages(range(1000)))
        self.assertEqual(call(first, "REPLICAOF", self.master.host, self.master.port), b"OK")
        self.wait_until_replicated(cluster, b"copied")
        for start in range(1000, 1500, 100):
            self.store(self.master, pages(range(start, start + 100)))
            self.wait_until_replicated(cluster, b"%d" % start)
        self.assert_values(cluster.nodes, pages(range(1500)))
        self.assertEqual((self.full_copies(), first.info("replication")["master_link_status"]), (1, "up"))

        self.assertEqual(call(first, "REPLICAOF", "NO", "ONE"), b"OK")
        wait_until("the keys fit", lambda: call(first, "DBSIZE") * PAGE_BYTES <= limit, 60, 0.1,
                   lambda: f"{call(first, 'DBSIZE')} keys\n{cluster.log_tail()}")
        for node in cluster.nodes:
            self.store(node, {f"after:{node.port}": b"v"})
        self.assertGreater(call(first, "DBSIZE") * PAGE_BYTES, limit // 4, "the cache has evicted too much")

    def test_the_directive_applies_to_a_cluster_that_is_being_founded(self):
        values = pages(range(20))
        self.store(self.master, values)
        cluster = self.planned(options=[self.replicaof])
        for node in cluster.nodes:
            node.launch().close()
        self.wait_until_replicated(cluster, b"copied")
        self.wait_until_whole(cluster)
        self.wait_until_replicated(cluster, b"streamed")
        self.assert_values(cluster.nodes, values)
        for node in cluster.nodes:
            self.assertEqual(node.info("replication")["role"], "slave")
            self.assertRegex(str(call(node, "SET", "key", 1)), "^READONLY")

    def test_the_directive_of_a_new_node_does_not_flush_a_cluster_that_has_keys(self):
        self.store(self.master, {"foreign": b"v"})
        for options in ([], DISKLESS):
            with self.subTest(options=options):
                cluster, values = self.found(self.planned(options=options)), pages(range(20))
                self.store(cluster.nodes[0], values)
                replaced = cluster.nodes[2]
                replaced.wipe()
                replaced.configure(*self.replicaof)
                replaced.start()
                self.wait_until_healthy(cluster)
                self.assertIn("replicaof", replaced.log())
                self.store(replaced, {"writable": b"v"})
                self.assert_values(cluster.nodes, {**values, "foreign": None})
                self.assertEqual({node.info("replication")["role"] for node in cluster.nodes}, {"master"})
                self.assertEqual(self.full_copies(), 0)


if __name__ == "__main__":
    compat_case.main()
