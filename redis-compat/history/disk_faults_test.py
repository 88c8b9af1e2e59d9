#!/usr/bin/env python3
"""Real servers lose power, and their disks hang, fail and flip bits. No client may get a wrong result.

The classes that begin with Many run the same cases at full size.
"""

import contextlib
import pathlib
import random
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, starvation, wire
from harness import cluster as cluster_module
from harness import server as server_module
from harness.deployment import Deployment
from harness.faulty_disk import Fault, FaultyDisk, flip_bit
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.operating_case import WITHIN_S, node_id, persist, screen
from harness.replication_case import ReplicationCase, call
from harness.waiting import wait_until
from history.applications import ACCOUNTS, Applications
from history.coordinator_faults_test import Counters, elected_node

SMALL_JOURNAL = [("journal-segment-size", "1mb")]
LONGEST_WAIT_S = 2.5


def ask_through(connection):
    """Returns the function with which Applications sends its requests."""
    def ask(requests):
        replies = connection.pipeline(requests)
        errors = [reply for reply in replies if isinstance(reply, wire.ReplyError)]
        return ("uncertain", errors[0]) if errors else ("done", replies[-1])
    return ask


def serves(node):
    with contextlib.suppress(OSError), node.connect() as connection:
        return connection.call("SET", "probe", 1) == b"OK"
    return False


class DiskCase(ReplicationCase):
    def setUp(self):
        seed = random.randrange(2**32)
        print("seed", seed)
        self.choices = random.Random(seed)

    def start_cluster(self, appendfsync="everysec", seeded=True):
        self.cluster = cluster_module.Cluster(
            compat_case.binary(), appendfsync=appendfsync, options=SMALL_JOURNAL, seeded=seeded)
        self.addCleanup(self.cluster.close)
        self.disks = {node: FaultyDisk(node) for node in self.cluster.nodes}
        self.cluster.start()

    def start_lone_node(self, **arguments):
        node = server_module.Server(compat_case.binary(), options=SMALL_JOURNAL, **arguments)
        self.addCleanup(node.close)
        disk = FaultyDisk(node)
        return node.start(), disk

    def by_role(self):
        """Waits until the cluster is healthy, and returns its nodes with the coordinator first."""
        Deployment(self.cluster.nodes).wait_until_healthy()
        first = wait_until("a coordinator", lambda: elected_node(self.cluster), WITHIN_S, 0.05, self.cluster.log_tail)
        return sorted(self.cluster.nodes, key=lambda node: node is not first)

    def wait_until_served(self, node):
        wait_until("the cluster serves", lambda: serves(node), WITHIN_S, 0.05, self.cluster.log_tail)


class PowerCuts(DiskCase):
    ROUNDS = 3

    def test_all_nodes_lose_nothing_under_always(self):
        self.cut_power_repeatedly("always")

    def test_all_nodes_lose_only_a_suffix_under_everysec(self):
        self.cut_power_repeatedly("everysec")

    def test_all_nodes_lose_only_a_suffix_under_no(self):
        self.cut_power_repeatedly("no")

    def cut_power_repeatedly(self, appendfsync):
        self.start_cluster(appendfsync)
        with self.by_role()[0].connect() as connection:
            replies = persist(connection, [("DEL", "waiting"), *Applications.initial_requests()])
        self.assertEqual([reply for reply in replies if isinstance(reply, wire.ReplyError)], [])
        applications = Applications()
        for number in range(self.ROUNDS):
            self.write_durably("round", number)
            acknowledged = self.work_until_power_cut(applications)
            if appendfsync != "always":
                applications, acknowledged = Applications(), 0
            # A majority that may have forgotten writes waits ten seconds for the third node.
            is_late = number == 1 or self.choices.random() < (0.5 if appendfsync == "always" else 0.1)
            before, after = self.boot(applications, is_late)
            self.assertEqual(before, after, "the last node to boot has changed the keys")
            self.assertEqual(after["round"], b"%d" % number)
            self.assertEqual(after["sequence"], list(range(1, len(after["sequence"]) + 1)))
            self.assertGreaterEqual(len(after["sequence"]), acknowledged)

    def write_durably(self, key, value):
        """A checkpoint syncs the journal, whatever `appendfsync` says."""
        with self.by_role()[0].connect() as connection:
            persist(connection, [("SET", key, value), ("DEL", "sequence")])
            self.assertEqual(connection.call("WAIT", 2, WITHIN_S * 1000), 2)
        for node in self.cluster.nodes:
            call(node, "BGREWRITEAOF")
        for node in self.cluster.nodes:
            wait_until("a checkpoint", lambda: node.info("persistence")["aof_rewrite_in_progress"] == "0", WITHIN_S)

    def work_until_power_cut(self, applications):
        """Returns how many elements of the list `sequence` were acknowledged."""
        wrong, acknowledged = [], [0]

        def work(client):
            wrong.extend(applications.step(ask_through(client.connection), client.random)[1])

        def count(client):
            if isinstance(client.connection.call("RPUSH", "sequence", acknowledged[0] + 1), int):
                acknowledged[0] += 1
            else:
                client.stop()

        nodes = self.cluster.nodes
        with (LoadGenerator(nodes, work, on_disconnect=OnDisconnect.STOP, seed=self.choices.random()),
              LoadGenerator([self.choices.choice(nodes)], count, on_disconnect=OnDisconnect.STOP)):
            time.sleep(self.choices.uniform(0.1, 1.2))
            for node in self.choices.sample(nodes, self.choices.randrange(3)):
                self.disks[node].set_fault(Fault.HANGING_SYNCS)
            time.sleep(self.choices.uniform(0, 0.1))
            for node in self.choices.sample(nodes, len(nodes)):
                node.kill()
        for disk in self.disks.values():
            disk.set_fault(Fault.NONE)
            disk.lose_power(self.choices)
        self.assertEqual(wrong, [])
        return acknowledged[0]

    def boot(self, applications, is_late):
        """Returns the keys before and after the last node has joined the others."""
        *early, late = self.choices.sample(self.cluster.nodes, 3)
        for node in early:
            node.start()
        # The last node may be needed: it may be the only one whose state has exactly the turns up to some point.
        deadline = time.monotonic() + (15 if is_late else 0)
        while time.monotonic() < deadline and not serves(early[0]):
            time.sleep(0.1)
        if time.monotonic() >= deadline:
            late.start()
        self.wait_until_served(early[0])
        with early[0].connect() as connection:
            for _ in range(30):
                _, wrong = applications.step(ask_through(connection), self.choices)
                self.assertEqual(wrong, [], self.cluster.log_tail(60))
        before = self.read_keys(early[0], applications)
        if not late.running():
            late.start()
        self.by_role()
        return before, self.read_keys(late, applications)

    def read_keys(self, node, applications):
        with node.connect() as connection:
            wrong = applications.check_final_state(lambda requests: ("done", persist(connection, requests)[-1]))
            self.assertEqual(wrong, [])
            requests = {"round": ("GET", "round"), "sequence": ("LRANGE", "sequence", 0, -1), "token": ("GET", "token"),
                        "accounts": ("MGET", *ACCOUNTS), "waiting": ("LRANGE", "waiting", 0, -1)}
            keys = dict(zip(requests, persist(connection, list(requests.values()))))
        return keys | {"sequence": list(map(int, keys["sequence"]))}


class PowerCutOfOneNode(DiskCase):
    LOCKS = [f"lock:{number}" for number in range(100)]

    def lose_the_second_copy(self, reboots=True):
        """Only the coordinator still has the locks, and it is down. Returns it and one of the other nodes."""
        self.start_cluster()
        coordinator, forgetful, behind = self.by_role()
        behind.kill()
        self.wait_until_served(coordinator)
        with self.disks[forgetful].fault(Fault.HANGING_SYNCS), coordinator.connect() as connection:
            persist(connection, [("SET", lock, "first") for lock in self.LOCKS])
            absent = node_id(coordinator)
            forgetful.kill()
        coordinator.kill()
        if reboots:
            self.disks[forgetful].lose_power()
        else:
            self.disks[forgetful].detach()
        forgetful.start()
        behind.start()
        wait_until("--status names the node", lambda: f"CLUSTER FORGET {absent}" in screen(behind)[1], WITHIN_S, 0.2,
                   lambda: screen(behind)[1] + self.cluster.log_tail())
        self.assertIsInstance(call(behind, "SET", self.LOCKS[0], "second", "NX"), wire.ReplyError)
        self.assertIsInstance(call(forgetful, "GET", self.LOCKS[0]), wire.ReplyError)
        return coordinator, absent, behind

    def test_a_volume_that_loses_writes_without_a_reboot_is_noticed(self):
        self.test_the_group_waits_for_the_only_copy(reboots=False)

    def test_the_group_waits_for_the_only_copy(self, reboots=True):
        coordinator, _, other = self.lose_the_second_copy(reboots)
        coordinator.start()
        self.wait_until_served(other)
        with other.connect() as connection:
            self.assertEqual(persist(connection, [("MGET", *self.LOCKS)]), [[b"first"] * len(self.LOCKS)])

    def test_the_operator_can_give_that_copy_up(self):
        _, absent, other = self.lose_the_second_copy()
        self.assertEqual(call(other, "CLUSTER", "FORGET", absent, "FORCE")[:2], b"OK")
        self.wait_until_served(other)


class FlippedBits(DiskCase):
    ROUNDS = 6
    KEYS = [f"counter:{number}" for number in range(1500)]

    def write_all(self, node, value):
        with node.connect() as connection:
            persist(connection, [("SET", key, value) for key in self.KEYS])

    def read_all(self, node, value, quorum=2):
        with node.connect() as connection:
            connection.call("DYN.QUORUM", "R", quorum)
            replies = set(persist(connection, [("GET", key) for key in self.KEYS]))
        self.assertEqual(replies, {b"%d" % value}, self.cluster.log_tail())

    def test_no_reply_changes_and_the_node_is_repaired(self):
        """With R = 1 the damaged node reads only its own copy."""
        self.start_cluster()
        for number in range(self.ROUNDS):
            victim, other, _ = self.choices.sample(self.by_role(), 3)
            self.write_all(other, number)
            if self.choices.random() < 0.5:
                call(victim, "BGREWRITEAOF")
            self.choices.choice((victim.stop, victim.kill))()
            kinds = [["*.qj"], ["data.mdb"], ["data.mdb"], ["node.identity", "members"]]
            directory = pathlib.Path(victim.directory)
            files = [path for kind in self.choices.choice(kinds) for path in directory.rglob(kind)]
            in_use = [path for path in files if "damaged" not in path.parts]
            flipped = flip_bit(self.choices.choice(in_use), self.choices)
            print(flipped, flush=True)
            victim.start()
            self.by_role()
            self.read_all(other, number)
            self.read_all(victim, number)
            self.read_all(victim, number, quorum=1)

    def test_a_lone_node_reports_the_damage(self):
        node, _ = self.start_lone_node()
        with node.connect() as connection:
            connection.pipeline([("SET", key, 1000) for key in self.KEYS])
        call(node, "BGREWRITEAOF")
        wait_until("a checkpoint", lambda: node.info("persistence")["aof_rewrite_in_progress"] == "0", WITHIN_S)
        node.stop()
        rows = pathlib.Path(node.directory, "rows", "data.mdb")
        content = bytearray(rows.read_bytes())
        page = content.index(b"counter:700") // 4096 * 4096
        content[page + 12] &= content[page + 12] - 1  # The page now has fewer rows.
        rows.write_bytes(content)
        node.start()
        with node.connect() as connection:
            replies = connection.pipeline([("GET", key) for key in self.KEYS])
        self.assertNotIn(None, replies)
        self.assertEqual({reply for reply in replies if not isinstance(reply, wire.ReplyError)}, {b"1000"})
        self.assertIn("damaged", node.log())


class UnreadableDirectories(DiskCase):
    def damage_identity(self, node):
        node.stop()
        flip_bit(pathlib.Path(node.directory, "node.identity"), self.choices)

    def test_a_member_without_seeds_finds_its_cluster_again(self):
        self.start_cluster(seeded=False)
        victim, other, _ = self.by_role()
        call(other, "SET", "key", "value")
        self.damage_identity(victim)
        victim.start()
        wait_until("the node serves", lambda: call(victim, "GET", "key") == b"value", WITHIN_S, 0.1, victim.log_tail)
        self.by_role()
        self.assertTrue(pathlib.Path(victim.directory, "damaged", "rows").exists())

    def test_members_that_are_all_damaged_found_no_empty_cluster(self):
        self.start_cluster()
        call(self.cluster, "SET", "key", "value")
        for node in self.cluster.nodes:
            self.damage_identity(node)
        for node in self.cluster.nodes:
            node.start()
        node = self.cluster.nodes[0]
        wait_until("the node says why it waits", lambda: "DYN.BOOTSTRAP founds an empty" in node.log(), WITHIN_S, 0.1)
        self.assertRegex(call(node, "GET", "key"), "^LOADING")
        self.assertEqual(call(node, "DYN.BOOTSTRAP"), b"OK")
        self.wait_until_served(self.cluster.nodes[1])


class HangingDisks(DiskCase):
    def test_other_nodes_take_over_when_writes_hang(self):
        self.hang_the_coordinator("everysec", Fault.HANGING_WRITES)

    def test_other_nodes_take_over_when_syncs_hang(self):
        self.hang_the_coordinator("always", Fault.HANGING_SYNCS)

    def hang_the_coordinator(self, appendfsync, fault):
        self.start_cluster(appendfsync)
        victim, *others = self.by_role()
        with starvation.Probe() as probe, Counters(others, "counter") as counters:
            counters.wait_until_running()
            with self.disks[victim].fault(fault):
                time.sleep(2 * LONGEST_WAIT_S)
            self.by_role()
        longest_s = counters.longest_round_s
        print(f"the longest wait was {longest_s:.2f} s")
        errors = counters.errors + ["a client has waited too long"] * (longest_s > LONGEST_WAIT_S)
        verdict = starvation.Verdict()
        verdict.record(wrong_data=counters.wrong, errors_and_delays=errors,
                       stall=probe.longest_stall(), details=self.cluster.log_tail)
        self.assertIn("The disk does not respond", victim.log())
        verdict.end_case()

    def test_a_lone_node_says_that_its_sync_has_failed(self):
        node, disk = self.start_lone_node(appendfsync="always")
        with node.connect() as writer:
            with disk.fault(Fault.FAILING_SYNCS):
                writer.send("INCR", "count")
                wait_until("a refusal", lambda: node.info("persistence")["aof_last_write_status"] == "err")
                self.assertEqual(call(node, "PING"), b"PONG")
                self.assertRegex(call(node, "GET", "count"), "^MISCONF")
            self.assertEqual(writer.read(), 1)
        wait_until("the node serves again", lambda: call(node, "GET", "count") == b"1")


class ManyPowerCuts(PowerCuts):
    ROUNDS = 100


class ManyFlippedBits(FlippedBits):
    ROUNDS = 200


if __name__ == "__main__":
    compat_case.main()
