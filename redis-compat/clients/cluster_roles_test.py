#!/usr/bin/env python3
"""Each node has one role for cluster clients, so they see every key and every subscriber once."""

import json
import pathlib
import subprocess
import sys
import unittest

import redis.cluster

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import cluster as cluster_module
from harness.deployment import Deployment
from harness.waiting import wait_until

KEYS = sorted(f"key:{i}" for i in range(900))
LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"


class Roles:
    """The cases for a cluster with OPTIONS, which lists REPLICAS of its three nodes as replicas."""

    OPTIONS = ()
    REPLICAS = 0

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(cluster_module.Cluster(compat_case.binary(), 3, cls.OPTIONS))
        Deployment(cls.cluster.nodes).wait_until_healthy()
        wait_until("the roles are settled", lambda: len(cls.masters()) == 3 - cls.REPLICAS)
        with cls.client() as client:
            for key in KEYS:
                client.set(key, key)

    @classmethod
    def client(cls, **options):
        return redis.cluster.RedisCluster("127.0.0.1", cls.cluster.port, decode_responses=True, **options)

    @classmethod
    def masters(cls):
        with cls.cluster.connect() as connection:
            ports = {master[1] for _, _, master, *_ in connection.call("CLUSTER", "SLOTS")}
        return [node for node in cls.cluster.nodes if node.port in ports]

    def gets_at_replicas(self):
        replicas = [node for node in self.cluster.nodes if node not in self.masters()]
        stats = (node.info("commandstats").get("cmdstat_get", "calls=0,") for node in replicas)
        return sum(int(text.split(",")[0].removeprefix("calls=")) for text in stats)

    def test_redis_py_scans_all_keys_once(self):
        with self.client() as client:
            self.assertEqual(sorted(client.scan_iter(count=100)), KEYS)
            self.assertEqual(client.dbsize(target_nodes=client.PRIMARIES), len(KEYS))
            self.assertEqual(len(client.get_replicas()), self.REPLICAS)

    def test_redis_py_reads_from_replicas(self):
        before = self.gets_at_replicas()
        with self.client(read_from_replicas=True) as client:
            self.assertEqual([client.get(key) for key in KEYS], KEYS)
        self.assertEqual(self.gets_at_replicas() > before, self.REPLICAS > 0)

    def test_the_clients_of_node_scan_all_keys_once_and_read_from_replicas(self):
        before = self.gets_at_replicas()
        command = ["node", pathlib.Path(__file__).with_name("cluster_scan.mjs"), str(self.cluster.port)]
        results = json.loads(subprocess.run(command, stdout=subprocess.PIPE, timeout=120, check=True).stdout)
        for name, found in results.items():
            with self.subTest(name):
                self.assertEqual(sorted(found["keys"]), KEYS)
                self.assertEqual(found["values"], found["keys"])
                self.assertEqual(found["replicas"], self.REPLICAS)
        self.assertEqual(self.gets_at_replicas() > before, self.REPLICAS > 0)

    def test_the_sum_over_all_nodes_counts_a_subscriber_once(self):
        """Socket.IO adds up the counts of all nodes, to which ioredis has sent READONLY if they are replicas."""

        def subscribers():
            total, masters = 0, self.masters()
            for node in self.cluster.nodes:
                with node.connect() as connection:
                    connection.call("READWRITE" if node in masters else "READONLY")
                    total += connection.call("PUBSUB", "NUMSUB", "channel")[1]
            return total

        with self.cluster.connect() as subscriber:
            subscriber.call("SUBSCRIBE", "channel")
            self.assertEqual(subscribers(), 1)

    def test_every_master_accepts_a_library(self):
        for words in (("LOAD", LIBRARY), ("DELETE", "library")):
            for master in self.masters():
                with master.connect() as connection:
                    self.assertNotIsInstance(connection.call("FUNCTION", *words), wire.ReplyError)

    def test_client_ids_are_unique(self):
        ids = []
        for _ in range(30):
            with self.cluster.connect() as connection:
                ids.append(connection.call("CLIENT", "ID"))
        self.assertEqual(len(set(ids)), len(ids))


class OneCoordinator(Roles, unittest.TestCase):
    OPTIONS = [("coordinators", "single")]
    REPLICAS = 2


class OneCoordinatorWithRedirections(Roles, unittest.TestCase):
    OPTIONS = [("coordinators", "single"), ("cluster-enabled", "yes")]
    REPLICAS = 2


class ThreeCoordinatorsWithRedirections(Roles, unittest.TestCase):
    OPTIONS = [("coordinators", "spread"), ("cluster-enabled", "yes")]


if __name__ == "__main__":
    compat_case.main()
