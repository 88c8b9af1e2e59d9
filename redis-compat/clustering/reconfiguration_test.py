#!/usr/bin/env python3
"""Members and quorums change by consensus while clients work, and a member that has forgotten writes does not vote."""

import contextlib
import pathlib
import random
import shutil
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, namespaces, wire
from harness.load_generator import LoadGenerator
from harness.operating_case import WITHIN_S, OperatingCase, members, node_id
from harness.replication_case import as_map, call
from harness.waiting import wait_until

VALUES = {f"key:{number}": b"%d" % number for number in range(2000)}
KEYS_PER_CLIENT = 64
WATERMARK_EVERY_S = 5


class Counters(LoadGenerator):
    """One client for each node increments counters of its own in many slots, and knows what each must return."""

    def __init__(self, nodes):
        super().__init__(nodes, self._increment, pause_s=0.002)
        self.errors, self.wrong, self.values = [], [], {}
        self._uncertain = set()

    def _increment(self, client):
        key = f"counter:{client.number}:{client.rounds % KEYS_PER_CLIENT}"
        while key in self._uncertain:
            key += "'"
        reply, expected = client.connection.call("INCR", key), int(self.values.get(key, 0)) + 1
        if isinstance(reply, wire.ReplyError):
            self.errors.append(reply)
            if reply.startswith("UNCERTAIN"):
                self._uncertain.add(key)
                self.values.pop(key, None)
            return
        if reply != expected:
            self.wrong.append(f"INCR {key} returns {reply} instead of {expected}")
        self.values[key] = b"%d" % reply


@contextlib.contextmanager
def paused(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def copies(node):
    """Returns the numbers of replicas that the node's ring has for its ranges of slots."""
    return {len(replicas) for _, _, replicas in as_map(call(node, "DYN.RING"))["ranges"]}


class ReconfigurationCase(OperatingCase):
    def filled(self, size=3, **arguments):
        cluster = self.found(self.planned(size, **arguments))
        self.store(cluster.nodes[0], VALUES)
        return cluster

    def leave(self, cluster, node):
        self.assertEqual(call(node, "DYN.LEAVE"), b"OK")
        self.wait_until_left(cluster, node)

    def wait_until_left(self, cluster, node):
        wait_until("the node has left", lambda: not node.running(), WITHIN_S, 0.1, cluster.log_tail)
        cluster.nodes.remove(node)


class Replicas(ReconfigurationCase):
    def change_replicas(self, cluster, replicas):
        self.assertEqual(call(cluster.nodes[-1], "CONFIG", "SET", "replicas", replicas), b"OK")
        for node in cluster.nodes:
            wait_until("other replicas", lambda: copies(node) == {replicas}, WITHIN_S, 0.1, cluster.log_tail)
            self.assertEqual(call(node, "CONFIG", "GET", "replicas"), [b"replicas", b"%d" % replicas])
        self.wait_until_healthy(cluster)

    def test_three_nodes_go_to_five_copies_and_back_without_an_error(self):
        cluster = self.filled()
        with Counters(cluster.nodes) as load:
            added = [self.newcomer(cluster).start() for _ in range(2)]
            cluster.nodes += added
            self.wait_until_healthy(cluster)
            self.change_replicas(cluster, 5)
            load.wait_for_writes()
            self.change_replicas(cluster, 3)
            for node in added:
                self.leave(cluster, node)
            self.wait_until_healthy(cluster)
            load.wait_for_writes()
        print(f"{load.rounds} writes, the slowest in {load.longest_round_s:.2f} s")
        self.assertEqual(load.errors + load.wrong, [], cluster.log_tail())
        self.assert_values(cluster.nodes, VALUES | load.values)

    def test_five_copies_survive_a_restart_and_the_loss_of_two_nodes(self):
        cluster = self.filled(5)
        self.change_replicas(cluster, 5)
        cluster.stop()
        cluster.start()
        self.wait_until_healthy(cluster)
        for node in cluster.nodes[:2]:
            node.kill()
        self.assert_values(cluster.nodes[2:], VALUES)
        self.store(cluster.nodes[2], {"key": b"value"})

    def test_invalid_quorums_and_a_minority_change_nothing(self):
        cluster = self.filled()
        survivor, *others = cluster.nodes
        for words in (["replicas", 0], ["replicas", "majority"], ["write-quorum", 4], ["replicas", 2, "hz", 20]):
            self.assertRegex(str(call(survivor, "CONFIG", "SET", *words)), "^ERR CONFIG SET failed")
        for node in others:
            node.kill()
        self.assertRegex(str(call(survivor, "CONFIG", "SET", "replicas", 1)), "^NOQUORUM")
        for node in others:
            node.start()
        self.wait_until_healthy(cluster)
        self.assertEqual(copies(survivor), {3})

    def test_status_shows_a_change_that_waits_for_the_new_replicas(self):
        cluster = self.filled(5)
        self.change_replicas(cluster, 2)
        node, absent = cluster.nodes[0], cluster.nodes[-1]
        absent.kill()
        self.assertEqual(call(node, "CONFIG", "SET", "replicas", 5, "write-quorum", 5), b"OK")
        self.wait_for_screen(node, "The cluster changes to replicas 5, read-quorum 3 and write-quorum 5.")
        absent.start()
        self.wait_until_healthy(cluster)
        self.assertEqual(copies(node), {5})


class Members(ReconfigurationCase):
    def test_a_dead_member_blocks_neither_a_join_nor_its_replacement(self):
        cluster = self.filled()
        dead = cluster.nodes.pop()
        dead_id = node_id(dead)
        dead.close()
        added = self.newcomer(cluster).start()
        cluster.nodes.append(added)
        added_id = node_id(added)
        wait_until("the join", lambda: members(cluster.nodes[0]).get(added_id, {}).get("status") == "normal",
                   WITHIN_S, 0.1, cluster.log_tail)
        self.assertEqual(call(added, "CLUSTER", "FORGET", dead_id), b"OK")
        self.wait_until_healthy(cluster)
        cluster.nodes[0].kill()
        self.assert_values(cluster.nodes[1:], VALUES)


class ForgottenWrites(ReconfigurationCase):
    def assert_waits_for(self, absent, absent_id, cluster):
        """Only the absent node has VALUES. The others must not serve without it."""
        first, second = (node for node in cluster.nodes if node is not absent)
        self.wait_for_screen(first, absent_id)
        for node in (first, second):
            self.assertIsInstance(call(node, "SET", "key:0", "again", "NX"), wire.ReplyError, cluster.log_tail())
        absent.start()
        self.wait_until_healthy(cluster)
        self.assert_values(cluster.nodes, VALUES)

    def test_a_member_that_starts_from_an_older_copy_does_not_vote(self):
        cluster = self.found(self.planned())
        keeper, restored, behind = cluster.nodes
        keeper_id, copy = node_id(keeper), self.folder() / "copy"
        restored.stop()
        shutil.copytree(restored.directory, copy)
        restored.start()
        self.wait_until_healthy(cluster)
        behind.stop()
        self.store(keeper, VALUES)
        keeper.kill()
        restored.wipe()
        shutil.copytree(copy, restored.directory, dirs_exist_ok=True)
        restored.start()
        behind.start()
        self.assert_waits_for(keeper, keeper_id, cluster)

    def test_a_member_that_starts_from_a_copy_of_its_running_self_does_not_vote(self):
        """Under `always` a node trusts its journal after any crash, so only the members can tell."""
        cluster = self.in_containers(appendfsync="always")
        keeper, restored, behind = cluster.nodes
        keeper_id, copy = node_id(keeper), self.folder() / "copy"
        with paused(restored):
            shutil.copytree(restored.directory, copy)
        time.sleep(3 * WATERMARK_EVERY_S)
        with paused(behind):
            self.store(keeper, VALUES)
            keeper.kill()
            restored.wipe()
        shutil.copytree(copy, restored.directory, dirs_exist_ok=True)
        restored.start()
        self.assert_waits_for(keeper, keeper_id, cluster)

    def in_containers(self, **arguments):
        """Returns a cluster whose nodes get an empty /dev/shm at each start."""
        if not namespaces.unshare():
            self.skipTest(namespaces.NOT_PERMITTED)
        script = 'mount -t tmpfs none /dev/shm && exec "$@"'
        cluster = self.found(self.planned(wrapper=[*namespaces.unshare(), "sh", "-c", script, "sh"], **arguments))
        self.wait_until_healthy(cluster)
        return cluster

    def test_two_crashed_containers_wait_for_the_third(self):
        cluster = self.in_containers()
        self.store(cluster.nodes[0], VALUES)
        absent_id = node_id(cluster.nodes[0])
        cluster.kill()
        for node in cluster.nodes[1:]:
            node.start()
        self.assert_waits_for(cluster.nodes[0], absent_id, cluster)

    def test_two_crashed_containers_serve_if_the_third_has_died_before(self):
        cluster = self.in_containers()
        dead, *others = cluster.nodes
        dead_id = node_id(dead)
        dead.kill()
        for node in others:
            wait_until("a dead member", lambda: members(node)[dead_id]["liveness"] == "dead", WITHIN_S, 0.1)
        self.store(others[0], VALUES)
        for node in others:
            node.kill()
        for node in others:
            node.start()
        self.assert_values(others, VALUES)


class FaultsDuringMoves(ReconfigurationCase):
    """A fifth node joins and leaves again and again. Meanwhile it, or a member without clients, fails."""

    FAULTS = 50

    @contextlib.contextmanager
    def counting_errors(self, load):
        before = len(load.errors)
        yield
        self.faults_with_errors += load.errors[before:before + 1]

    def inject(self, node, choices):
        time.sleep(choices.uniform(0, 0.6))
        if choices.random() < 0.5:
            node.kill()
            time.sleep(choices.uniform(0, 2))
            if not pathlib.Path(node.directory, "left").exists():
                node.start()
        else:
            with paused(node):
                time.sleep(choices.uniform(0.5, 2))

    def test_no_result_is_wrong_and_errors_are_rare(self):
        seed = random.randrange(2**32)
        print("seed", seed)
        choices, cluster = random.Random(seed), self.filled(4)
        self.faults_with_errors = []
        with Counters(cluster.nodes[:2]) as load:
            for _ in range(self.FAULTS // 2):
                with self.counting_errors(load):
                    added = self.newcomer(cluster).start()
                    cluster.nodes.append(added)
                    self.inject(choices.choice(cluster.nodes[2:]), choices)
                    self.wait_until_healthy(cluster)
                with self.counting_errors(load):
                    self.assertEqual(call(added, "DYN.LEAVE"), b"OK")
                    self.inject(choices.choice(cluster.nodes[2:]), choices)
                    self.wait_until_left(cluster, added)
                    self.wait_until_healthy(cluster)
                self.assertEqual(load.wrong, [], cluster.log_tail())
        print(f"{load.rounds} writes, the slowest in {load.longest_round_s:.2f} s; errors: {self.faults_with_errors}")
        self.assert_values(cluster.nodes, VALUES | load.values)
        self.assertLessEqual(len(self.faults_with_errors), 1, self.faults_with_errors)


if __name__ == "__main__":
    compat_case.main()
