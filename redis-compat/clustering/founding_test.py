#!/usr/bin/env python3
"""Empty nodes never found a second cluster, nodes that have lost their data are replaced, and --status says what a
cluster lacks."""

import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.operating_case import DISKLESS, OperatingCase, members, node_id, readiness, screen
from harness.replication_case import call
from harness.waiting import wait_until

# A node without persistence stops waiting for a minority of its seeds after 30 s. One with persistence never does.
LONGER_THAN_ANY_TIMEOUT_S = 35
VALUES = {f"key:{number}": b"%d" % number for number in range(2000)}


def named(node):
    """Returns a pattern for the node's address, with its client port or its cluster port."""
    return rf"127\.0\.0\.1:({node.port}|{dict(node.options)['cluster-port']})\b"


class Founding(OperatingCase):
    def assert_waits(self, node):
        self.assertEqual(readiness(node), "joining", node.log_tail())
        for command in (["GET", "lock"], ["SET", "lock", 1, "NX"]):
            self.assertRegex(str(call(node, *command)), "^LOADING", node.log_tail())

    def test_an_empty_node_waits_for_unreachable_seeds_and_names_them(self):
        cluster, cache = self.planned(), self.planned(options=DISKLESS)
        *present, absent = cluster.nodes
        alone, *absent_from_cache = cache.nodes
        # With disks, even a majority of the seeds is not enough.
        waiting = [node.start() for node in (*present, alone, self.planned().nodes[0])]
        deadline = time.monotonic() + LONGER_THAN_ANY_TIMEOUT_S
        while time.monotonic() < deadline:
            for node in waiting:
                self.assert_waits(node)
            time.sleep(0.5)
        for node in present:
            self.assertRegex(node.log(), f"Seed {named(absent)}")
            code, output = screen(node)
            self.assertEqual(code, 1, output)
            self.assertRegex(output, f"waits for its seeds.*{named(absent)}.*DYN.BOOTSTRAP")
        for node in absent_from_cache:
            self.assertRegex(alone.log(), f"Seed {named(node)}")
        absent.start()
        self.wait_until_healthy(cluster)
        self.store(absent, VALUES)
        self.assert_values(present, VALUES)

    def test_bootstrap_founds_a_cluster_that_the_missing_seed_joins_later(self):
        cluster = self.planned()
        first, second, late = cluster.nodes
        first.start()
        second.start()
        wait_until("two nodes have met", lambda: len(members(first)) == len(members(second)) == 2)
        self.assert_waits(first)
        self.assertEqual(call(first, "DYN.BOOTSTRAP"), b"OK")
        wait_until("both are ready", lambda: readiness(first) == readiness(second) == "ready", 60,
                   details=lambda: first.log_tail() + second.log_tail())
        self.store(second, VALUES)
        self.assertRegex(str(call(first, "DYN.BOOTSTRAP")), "^ERR")
        code, output = self.wait_for_screen(first, "Keys have 2 copies instead of 3.")
        self.assertEqual(code, 1, output)
        late.start()
        self.wait_until_healthy(cluster)
        self.assert_values([late], VALUES)
        self.assertEqual(screen(first)[0], 0)

    def test_the_log_reports_no_missing_seed_if_all_have_started(self):
        cluster = self.found(self.planned())
        for node in cluster.nodes:
            self.assertEqual([line for line in node.log().splitlines() if "begins without" in line], [])

    def test_commas_separate_seeds(self):
        cluster = self.planned()
        for node in cluster.nodes:
            node.configure("cluster-seeds", ",".join(cluster.seeds))
        self.found(cluster)
        self.store(cluster.nodes[0], VALUES)
        self.assert_values(cluster.nodes, VALUES)


class Replacement(OperatingCase):
    def lose_data(self, cluster, count):
        """Fills the cluster, and restarts its last nodes empty. Returns their former IDs."""
        self.store(cluster.nodes[0], VALUES)
        self.wait_until_healthy(cluster)
        lost = cluster.nodes[-count:]
        former_ids = [node_id(node) for node in lost]
        # A write is acknowledged by two replicas. The repair makes sure that the third has it, too.
        for node in cluster.nodes:
            self.assertNotIsInstance(call(node, "DYN.REPAIR"), str)
        for node in lost:
            node.kill()
        for node in lost:
            node.wipe()
            node.start()
        return former_ids

    def assert_replaced(self, cluster, former_ids):
        self.wait_until_healthy(cluster)
        self.assertEqual(set(former_ids) & set(members(cluster.nodes[0])), set())
        self.assert_values(cluster.nodes, VALUES)
        changed = {key: value + b" changed" for key, value in VALUES.items()}
        self.store(cluster.nodes[-1], changed)
        self.assert_values(cluster.nodes[:1], changed)

    def test_a_wiped_node_of_three_replaces_its_predecessor(self):
        cluster = self.found(self.planned())
        former_ids = self.lose_data(cluster, 1)
        self.assert_replaced(cluster, former_ids)
        cluster.nodes[0].kill()
        self.store(cluster.nodes[2], VALUES)
        self.assert_values(cluster.nodes[1:], VALUES)

    def test_two_of_five_with_disks_wait_for_cluster_forget(self):
        cluster = self.found(self.planned(5))
        survivor = cluster.nodes[0]
        former_ids = self.lose_data(cluster, 2)

        def former_states():
            known = members(survivor)
            return [(known[each]["status"], known[each]["liveness"]) for each in former_ids if each in known]

        wait_until("both are dead", lambda: former_states() == [("normal", "dead")] * 2, 60, 0.1, cluster.log_tail)
        time.sleep(10)  # Neither may be removed meanwhile, because some groups have lost their majority.
        self.assertEqual(former_states(), [("normal", "dead")] * 2, cluster.log_tail())
        code, output = screen(survivor)
        self.assertEqual(code, 1, output)
        self.assertRegex(output, "^CRITICAL [0-9,]+ of 16,384 slots cannot be written")
        self.assertNotRegex(output, "(?i)keeps? working")
        for former_id in former_ids:
            self.assertIn(f"CLUSTER FORGET {former_id}", output)
        self.assertIn("add FORCE", call(survivor, "CLUSTER", "FORGET", *former_ids))
        reply = call(survivor, "CLUSTER", "FORGET", *former_ids, "FORCE")
        self.assertRegex(reply, b"^OK, these slots may have lost writes:( [0-9]+-[0-9]+)+$")
        self.assert_replaced(cluster, former_ids)

    def test_two_of_five_without_disks_need_no_operator(self):
        cluster = self.found(self.planned(5, options=DISKLESS))
        self.assert_replaced(cluster, self.lose_data(cluster, 2))


class Refusals(OperatingCase):
    def setUp(self):
        self.members = self.found(self.planned(options=[("cluster-secret", "the right secret")]))
        self.wait_until_healthy(self.members)

    def test_status_says_that_a_member_with_a_wrong_secret_runs_but_is_refused(self):
        observer, _, member = self.members.nodes
        member.stop()
        member.configure("cluster-secret", "a wrong secret")
        member.start()
        code, output = self.wait_for_screen(observer, f"Node 127.0.0.1:{member.port} runs, but")
        self.assertEqual(code, 1, output)
        self.assertRegex(output, "^CRITICAL .*refused.*secret")
        self.assertNotIn("CLUSTER FORGET", output)
        member.configure("cluster-secret", "the right secret")
        self.restart(self.members, member)

    def test_status_names_a_refused_newcomer_on_both_sides(self):
        newcomer = self.newcomer(self.members, options=[("cluster-secret", "a wrong secret")]).start()
        code, output = self.wait_for_screen(self.members.nodes[0], "refused")
        self.assertEqual(code, 0, output)
        self.assertRegex(output, "NOTICE .*secret")
        code, output = self.wait_for_screen(newcomer, "waits for its seeds")
        self.assertEqual(code, 1, output)
        self.assertIn("secret", output)
        self.assertEqual(len(members(self.members.nodes[0])), 3)


if __name__ == "__main__":
    compat_case.main()
