#!/usr/bin/env python3
"""A restore says what it will do, refuses after a flush, and shows its progress."""

import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup, utc
from harness import compat_case
from harness.replication_case import ReplicationCase, call, url


def run_tool(*arguments):
    return subprocess.run([compat_case.binary(), *arguments], capture_output=True, text=True, check=True).stdout


def set_keys(server, prefix, count):
    call(server, "MSET", *(word for n in range(count) for word in (f"{prefix}{n}", n)))


class Preview(ReplicationCase):
    def check_a_flush_is_named(self, server, node):
        set_keys(server, "old:", 1500)
        backup = Backup(self, node)
        backup.next_second()
        call(server, "FLUSHALL")
        set_keys(server, "new:", 3)
        backup.next_second()
        flushes = [line for line in run_tool("--list-backup", backup.folder).splitlines() if "FLUSH" in line]
        self.assertEqual(len(flushes), 1, backup.log())
        last_point = flushes[0].removeprefix("FLUSHALL or FLUSHDB after ")
        self.assertIn(last_point, map(utc, backup.seconds()))
        for options in (("--dry-run",), ()):
            status, said = backup.restore(node, *options)
            self.assertEqual(status, 1, said)
            self.assertIn(f"FLUSHALL or FLUSHDB. The last point before it: --until {last_point}", said)
        status, said = backup.restore(node, "--until", last_point, "--dry-run")
        self.assertIn("1,500 keys at that time. They would replace all 3 keys", said)
        self.assertRegex(said, f"would go to {last_point[:-1]}.*Nothing was changed")
        self.assertEqual((status, call(server, "DBSIZE")), (0, 3))
        self.assertEqual((backup.restore(node, "--until", last_point)[0], call(server, "DBSIZE")), (0, 1500))

    def test_a_flush_of_one_node(self):
        node = self.node(threads=2)
        self.check_a_flush_is_named(node, node)

    def test_a_flush_of_a_cluster(self):
        cluster = self.cluster(4)
        self.check_a_flush_is_named(cluster, cluster.nodes[0])

    def test_a_dry_run_counts_the_matching_keys(self):
        node = self.node()
        set_keys(node, "cart:", 100)
        set_keys(node, "user:", 7)
        backup = Backup(self, node)
        second = backup.next_second()
        call(node, "DEL", *(f"cart:{n}" for n in range(40)))
        set_keys(node, "cart:new", 5)
        status, said = backup.restore(node, "--until", second, "--match", "cart:*", "--delete", "--users", "--dry-run")
        self.assertRegex(said, r"100 matching keys at that time. They would replace 60 keys of \S+, and remove 5\.")
        self.assertIn("It would write 1 users", said)
        self.assertEqual((status, call(node, "DBSIZE")), (0, 72))

    def test_a_long_import_says_how_long_it_will_take(self):
        source, target = self.node(), self.node()
        set_keys(source, "k", 6000)
        said = run_tool("--import", url(source), url(target), "--rate", "1000")
        self.assertRegex(said, r"Pass 1: \d+ keys read, \d+ copied in all; \d+ % of this pass, and about \d+ s left")


if __name__ == "__main__":
    compat_case.main()
