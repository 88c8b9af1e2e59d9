#!/usr/bin/env python3
"""Commands about all keys, dumps and a replica's copy are complete while new nodes are still fetching their data."""

import os
import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, replication_case
from harness.waiting import wait_until

KEYS = 20000


class AllKeys(replication_case.ReplicationCase):
    def joining(self):
        """Returns a cluster whose first node has all keys, as soon as that node knows two new members."""
        cluster = self.cluster(size=1, threads=2)
        with cluster.connect() as connection:
            connection.pipeline([("SET", f"key:{number}", "v" * 100) for number in range(KEYS)])
            for size in (2, 3):
                cluster.join()
                wait_until("a new member", lambda: len(connection.call("DYN.MEMBERS")) == size)
        return cluster

    def test_dbsize_scan_and_keys(self):
        with self.joining().nodes[0].connect() as connection:
            self.assertEqual(connection.call("DBSIZE"), KEYS)
            self.assertEqual(len(connection.call("KEYS", "*")), KEYS)
            cursor, keys = connection.call("SCAN", 0, "COUNT", 1000)
            while cursor != b"0":
                cursor, more = connection.call("SCAN", cursor, "COUNT", 1000)
                keys += more
            self.assertEqual(len(set(keys)), KEYS)

    def test_dump_and_replica(self):
        first = self.joining().nodes[0]
        replica = self.start("redis-server")
        with first.connect() as connection, replica.connect() as copy:
            copy.call("REPLICAOF", first.host, first.port)
            self.assertEqual(connection.call("SAVE"), b"OK")
            wait_until("the copy", lambda: replication_case.info(copy)["master_link_status"] == "up")
            self.assertEqual(copy.call("DBSIZE"), KEYS)
        directory = self.enterContext(tempfile.TemporaryDirectory())
        shutil.copy(os.path.join(first.directory, "dump.rdb"), directory)
        with self.node(directory=directory).connect() as loaded:
            self.assertEqual(loaded.call("DBSIZE"), KEYS)

    def test_a_new_node_is_ready_only_with_its_data(self):
        cluster = self.joining()
        newcomer = cluster.nodes[2]
        with newcomer.connect() as connection:
            wait_until("it has joined", lambda: len(connection.call("DYN.MEMBERS")) == 3)
            wait_until("it is ready", lambda: replication_case.info(connection, "all")["readiness"] == "ready")
            for node in cluster.nodes[:2]:
                node.kill()
            connection.call("DYN.QUORUM", "R", 1)
            wait_until("the others are missed", lambda: isinstance(connection.call("DBSIZE"), int))
            self.assertEqual(connection.call("DBSIZE"), KEYS)


if __name__ == "__main__":
    compat_case.main()
