#!/usr/bin/env python3
"""A restore without --until refuses after the server has lost its keys, and --status remembers a dead backup."""

import pathlib
import re
import shutil
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_options_test import inspect
from backups.backup_test import Backup, BackupCase
from harness import compat_case
from harness.operating_case import status
from harness.replication_case import call
from harness.waiting import wait_until

LOSS, FLUSH = "Loss of the server's data", "FLUSHALL or FLUSHDB"


class LossCase(BackupCase):
    def back_up_a_key(self, node):
        call(node, "SET", "old", 1)
        backup = Backup(self, node)
        backup.next_second()
        return backup

    def assert_refused_and_undone(self, backup, node, cause):
        """The refusal changes nothing, and names the time that has the key of back_up_a_key()."""
        keys = call(node, "KEYS", "*")
        refusal = backup.restore(node)
        self.assert_refused(refusal)
        self.assertEqual(call(node, "KEYS", "*"), keys)
        (last,) = re.findall(rf"{cause}. The last point before it: --until (\S+)", refusal[1])
        self.assertIn(f"{cause} after {last}", inspect("--list-backup", backup.folder)[2])
        self.assert_restored(backup.restore(node, "--until", last))
        self.assertEqual(call(node, "KEYS", "*"), [b"old"])

    def check_flush_in_a_gap(self, server, node, flush=("FLUSHALL",)):
        backup = self.back_up_a_key(node)
        backup.stop()
        self.assertEqual(call(node, *flush), b"OK")
        call(server, "SET", "new", 1)
        server.stop()
        server.start()
        backup.start()
        backup.next_second()
        self.assert_refused_and_undone(backup, node, FLUSH)

    def check_a_dead_backup_is_remembered(self, server, nodes):
        def all_report(pattern):
            return all(re.match(pattern, status(node)["backup"]) for node in nodes)

        backup = self.back_up_a_key(nodes[0])
        backup.stop(signal.SIGKILL)
        wait_until("a backup that has left", lambda: all_report("not connected"))
        stored = nodes[0].info("persistence")["backup_last_time"]
        wait_until("the time on all nodes", lambda: nodes[-1].info("persistence")["backup_last_time"] == stored)
        server.stop()
        server.start()
        self.assertTrue(all_report(r"not connected, last restore point \d+ s ago"))
        call(nodes[-1], "CONFIG", "RESETSTAT")
        wait_until("the time is cleared", lambda: all_report("none seen"))


class LoneNode(LossCase):
    def test_a_lost_disk_is_noticed_although_clients_have_written_since(self):
        node = self.node()
        backup = self.back_up_a_key(node)
        backup.stop()
        node.kill()
        node.wipe()
        node.start()
        call(node, "SET", "new", 1)
        backup.start()
        backup.next_second()
        self.assert_refused(backup.restore(node, "--match", "*"), LOSS)
        self.assert_refused_and_undone(backup, node, LOSS)

    def test_a_lost_row_store_counts_as_a_flush(self):
        node = self.node()
        backup = self.back_up_a_key(node)
        node.stop()
        for path in (*pathlib.Path(node.directory).glob("journal-*"), pathlib.Path(node.directory, "rows")):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        node.start()
        wait_until("the event", lambda: "row store" in str(call(node, "DYN.EVENTS")))
        backup.next_second()
        self.assert_refused_and_undone(backup, node, FLUSH)

    def test_a_restart_without_persistence_is_a_loss_also_within_one_second(self):
        node = self.node(options=[("persistence", "no")])
        backup = self.back_up_a_key(node)
        backup.next_second()
        node.kill()
        node.start()
        backup.next_second()
        self.assert_refused_and_undone(backup, node, LOSS)

    def test_a_crash_is_no_loss(self):
        node = self.node()
        call(node, "FLUSHALL")  # It precedes the backup.
        backup = self.back_up_a_key(node)
        node.kill()
        node.start()
        backup.next_second()
        self.assertEqual(len(backup.generations()), 2)
        self.assert_restored(backup.restore(node))
        self.assertEqual(call(node, "KEYS", "*"), [b"old"])

    def test_generations_of_the_last_release_are_restored_unless_an_empty_base_follows_a_gap(self):
        def stop_and_remove_sources():
            backup.next_second()
            backup.stop()
            for file in backup.folder.glob("*Z/source-after-*"):
                file.unlink()

        node = self.node()
        backup = self.back_up_a_key(node)
        node.kill()
        node.start()
        stop_and_remove_sources()
        self.assert_restored(backup.restore(node))
        node.kill()
        node.wipe()
        node.start()
        backup.start()
        stop_and_remove_sources()
        self.assert_refused_and_undone(backup, node, LOSS)

    def test_a_flush_in_a_gap(self):
        node = self.node()
        self.check_flush_in_a_gap(node, node)

    def test_a_load_in_a_gap(self):
        node = self.node()
        call(node, "SAVE")
        self.check_flush_in_a_gap(node, node, ("DYN.LOAD", "dump.rdb"))

    def test_a_flush_by_the_master_in_a_gap(self):
        master, node = self.start("redis-server", options=[("repl-diskless-sync-delay", 0)]), self.node()
        call(master, "SET", "old", 1)
        call(node, "REPLICAOF", "127.0.0.1", master.port)
        wait_until("the copy", lambda: node.info("replication")["master_link_status"] == "up")
        backup = Backup(self, node)
        backup.next_second()
        backup.stop()
        call(master, "FLUSHALL")
        wait_until("the flush", lambda: call(node, "DBSIZE") == 0)
        call(node, "REPLICAOF", "NO", "ONE")
        node.stop()
        node.start()
        backup.start()
        backup.next_second()
        self.assert_refused_and_undone(backup, node, FLUSH)

    def test_a_dead_backup_is_remembered(self):
        node = self.node()
        self.check_a_dead_backup_is_remembered(node, [node])

    def test_an_old_restore_point_stays_a_problem_after_a_crash(self):
        node, stored = self.node(), int(time.time()) - 3 * 3600
        with node.connect() as backup:
            backup.send("PSYNC", "?", -1)
            wait_until("a replica is online", lambda: "online" in node.info("replication").get("slave0", ""))
            backup.send("REPLCONF", "BACKUP", 0, stored * 1000)
            members = pathlib.Path(node.directory, "members")
            wait_until("the time is on disk", lambda: b"last-restore-point" in members.read_bytes())
        node.kill()
        node.start()
        self.assertEqual((status(node)["healthy"], node.info("persistence")["backup_last_time"]), (0, str(stored)))


class ThreeNodes(LossCase):
    def test_another_node_is_no_loss(self):
        first, second, _ = self.cluster().nodes
        backup = self.back_up_a_key(first)
        first.kill()
        wait_until("a new base", lambda: len(backup.generations()) == 2, 60, details=backup.log)
        self.assert_restored(backup.restore(self.node()))
        self.assertRegex(status(second)["backup"], "^running")

    def test_a_flush_in_a_gap(self):
        cluster = self.cluster()
        self.check_flush_in_a_gap(cluster, cluster.nodes[-1])

    def test_a_dead_backup_is_remembered(self):
        cluster = self.cluster()
        self.check_a_dead_backup_is_remembered(cluster, cluster.nodes)


if __name__ == "__main__":
    compat_case.main()
