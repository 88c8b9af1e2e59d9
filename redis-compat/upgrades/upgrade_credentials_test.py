#!/usr/bin/env python3
"""A cluster of 0.13.0 that has only a password upgrades with a full stop and keeps its users. Afterwards the hash of
the password, with which 0.13.0 authenticates, admits no node.

The released server is built from the history of this repository, unless --old names its binary.
"""

import argparse
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.operating_case import status
from harness.replication_case import call
from harness.waiting import wait_until
from security.admission_test import PASSWORD, PRIVATE, AdmissionCase
from security.credentials_test import LoginCase, aclfile, users
from upgrades.upgrade_test import build

RELEASE_0_13 = "8eabed52"


class Upgrade(AdmissionCase, LoginCase):
    released = None
    has_withdrawn_values = False

    def wait_until_healthy(self, cluster):
        """A node that keeps a withdrawn value has a warning about that, and must have no other one."""
        if not self.has_withdrawn_values:
            super().wait_until_healthy(cluster)
            return

        def other_problems():
            problems = [problem for node in cluster.nodes for problem in status(node)["problems"]]
            return [of for of in problems if of["severity"] != "notice" and "not in force" not in str(of)]

        self.wait_until_whole(cluster)
        wait_until("no other problem", lambda: not other_problems(), 120, 0.1, other_problems)

    def upgrade(self, cluster):
        for node in cluster.nodes:
            node.stop()
            node.binary = compat_case.binary()
        for node in cluster.nodes:
            node.start()
        self.wait_until_healthy(cluster)

    def test_a_cluster_with_only_a_password(self):
        cluster = self.found(self.planned(binary=self.released, password=PASSWORD))
        self.store(cluster.nodes[0], PRIVATE)
        self.upgrade(cluster)
        self.assert_values(cluster.nodes, PRIVATE)
        self.assert_kept_out(cluster, lambda: self.with_only_the_hash(cluster, self.released))

    def test_an_old_node_with_only_the_hash_cannot_join_a_new_cluster(self):
        cluster = self.found(self.planned(password=PASSWORD))
        self.store(cluster.nodes[0], PRIVATE)
        self.assert_kept_out(cluster, lambda: self.with_only_the_hash(cluster, self.released))

    def test_the_first_start_after_an_upgrade_changes_no_user(self):
        cluster = self.with_aclfiles(users(app="in-the-file", former="gone"), self.released)
        first = cluster.nodes[0]
        self.assertEqual(call(first, "ACL", "SETUSER", "app", "resetpass", ">at-run-time"), b"OK")
        self.assertEqual(call(first, "ACL", "DELUSER", "former"), 1)
        unchanged = {"accepted": [("app", "at-run-time")], "refused": [("app", "in-the-file"), ("former", "gone")]}
        self.has_withdrawn_values = True
        self.upgrade(cluster)
        self.assert_logins(cluster, **unchanged)
        # The file is known from now on, and only an edited one takes effect.
        self.restart(cluster, first)
        self.assert_logins(cluster, **unchanged)
        aclfile(first).write_text(users(app="edited"))
        self.restart(cluster, first)
        self.assert_logins(cluster, accepted=[("app", "edited")], refused=[("app", "at-run-time")])

    def test_the_first_start_after_an_upgrade_brings_no_requirepass_back(self):
        cluster = self.found(self.planned(binary=self.released, password=PASSWORD))
        self.assertEqual(call(cluster.nodes[0], "ACL", "SETUSER", "default", "resetpass", ">at-run-time"), b"OK")
        for node in cluster.nodes:
            node.login = ("at-run-time",)
        self.has_withdrawn_values = True
        self.upgrade(cluster)
        self.restart(cluster, cluster.nodes[0])
        self.assertIn("requirepass is not in force", str(status(cluster.nodes[0])["problems"]))
        self.assert_logins(cluster, accepted=[("at-run-time",)], refused=[(PASSWORD,)])


def main():
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--old", help="the binary of 0.13.0, if it is built already")
    arguments, sys.argv[1:] = parser.parse_known_args()
    Upgrade.released = arguments.old or build(RELEASE_0_13)
    compat_case.main()


if __name__ == "__main__":
    main()
