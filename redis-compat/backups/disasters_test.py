#!/usr/bin/env python3
"""The manual's steps after the loss of disks or of the backup's folder work. backup_test.py covers lost keys."""

import pathlib
import re
import shutil
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup, BackupCase
from harness import compat_case
from harness import server as server_module
from harness.operating_case import status
from harness.replication_case import call
from harness.waiting import wait_until

KEYS = [f"key:{number}".encode() for number in range(2000)]


class Disasters(BackupCase):
    def setUp(self):
        self.nodes = [server_module.Server(compat_case.binary()) for _ in range(3)]
        peer_ports = [server_module.free_port() for _ in self.nodes]
        seeds = [("cluster-seeds", f"127.0.0.1:{node.port}@{port}") for node, port in zip(self.nodes, peer_ports)]
        for node, port in zip(self.nodes, peer_ports):
            node.options = [("cluster-name", f"disasters-{peer_ports[0]}"), ("cluster-port", port), *seeds]
            self.addCleanup(node.close)
        self.launch(self.nodes)
        self.wait_for_three_copies()
        with self.nodes[0].connect() as connection:
            self.assertEqual(connection.pipeline([*(("SET", key, key) for key in KEYS), ("WAIT", 2, 10_000)])[-1], 2)

    def launch(self, nodes):
        for node in nodes:
            node.launch().close()

    def lose_disks(self, nodes):
        names = [call(node, "CLUSTER", "MYID") for node in nodes]
        for node in nodes:
            node.kill()
        for node in nodes:
            shutil.rmtree(node.directory)
        return names

    def forget(self, *arguments):
        wait_until("CLUSTER FORGET", lambda: call(self.nodes[0], "CLUSTER", "FORGET", *arguments)[:2] == b"OK", 30)

    def wait_for_three_copies(self):
        def has_them(node):
            if call(node, "DBSIZE") not in (0, len(KEYS)):
                return False
            return {"healthy": 1, "slots": "all 16,384 have 3 copies"}.items() <= status(node).items()

        wait_until("three copies", lambda: all(map(has_them, self.nodes)), 90, details=self.nodes[0].log_tail)

    def assert_keys_survive_the_first_node(self):
        self.wait_for_three_copies()
        self.nodes[0].kill()
        wait_until("a failover", lambda: call(self.nodes[1], "DBSIZE") == len(KEYS))
        self.assertEqual(call(self.nodes[2], "MGET", *KEYS), KEYS)

    def test_one_node_is_replaced(self):
        names = self.lose_disks(self.nodes[2:])
        self.launch(self.nodes[2:])
        self.forget(*names)
        self.assert_keys_survive_the_first_node()

    def test_the_cluster_starts_from_one_disk(self):
        names = self.lose_disks(self.nodes[1:])
        self.nodes[0].kill()
        self.launch(self.nodes)
        self.forget(*names, "FORCE")
        self.assert_keys_survive_the_first_node()

    def test_all_disks_are_lost_while_the_backup_keeps_running(self):
        backup = Backup(self, self.nodes[0])
        backup.next_second()
        self.lose_disks(self.nodes)
        lost = int(time.time()) + 1
        wait_until("a second without a server", lambda: time.time() > lost + 1)
        self.launch(self.nodes)
        self.wait_for_three_copies()
        backup.next_second()
        refusal = backup.restore(self.nodes[1], "--until", lost)
        self.assert_refused(refusal)
        last = re.search(r"earlier time: --until (\S+)", refusal[1])[1]
        self.assert_refused(backup.restore(self.nodes[1]), f"server's data. The last point before it: --until {last}")
        self.assert_restored(backup.restore(self.nodes[1], "--until", last))
        self.assert_keys_survive_the_first_node()

    def test_a_backup_notices_the_loss_of_its_folder_and_starts_again(self):
        backup = Backup(self, self.nodes[0])
        backup.next_second()
        shutil.rmtree(backup.folder)
        self.assertEqual(backup.process.wait(10), 1)
        backup.start()
        second = backup.next_second()
        self.assertEqual(call(self.nodes[0], "FLUSHALL"), b"OK")
        self.assert_restored(backup.restore(self.nodes[1], "--until", second))
        self.assert_keys_survive_the_first_node()


if __name__ == "__main__":
    compat_case.main()
