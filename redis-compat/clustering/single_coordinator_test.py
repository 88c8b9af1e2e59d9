#!/usr/bin/env python3
"""`coordinators single` on real servers: the choice of the coordinator, its eviction, elections, a
wrong clock, long commands, a rolling restart under BullMQ, and a cluster that grows and shrinks under
transfers.
"""

import contextlib
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from benchmarks import application_loads
from harness import compat_case, starvation, wire
from harness import cluster as cluster_module
from harness import server as server_module
from harness.deployment import Deployment
from harness.load_generator import LoadGenerator
from harness.shifted_clock import shifted_clock
from harness.waiting import wait_until

SPREAD = [("coordinators", "spread")]
WITHIN_S = 60


def call(node, *words):
    with node.connect(timeout_s=120) as connection:
        return connection.call(*words)


def status_of(node):
    command = [compat_case.binary(), "--status", f"redis://{node.host}:{node.port}"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def coordinators(nodes):
    return [node for node in nodes if node.info("quorum")["coordinated_slots"] != "0"]


def wait_for_coordinator(nodes, wanted):
    def all_name_it():
        return all(node.info("quorum").get("coordinator") == f"{wanted.host}:{wanted.port}" for node in nodes)

    wait_until("all nodes name the coordinator", all_name_it, WITHIN_S, details=wanted.log_tail)


class ClusterCase(unittest.TestCase):
    def start(self, nodes=3, options=()):
        return self.enterContext(cluster_module.Cluster(compat_case.binary(), nodes, options))


class Choice(ClusterCase):
    def test_config_set_changes_all_nodes_and_survives_a_restart(self):
        cluster = self.start(options=SPREAD)
        nodes = cluster.nodes
        self.assertEqual(len(coordinators(nodes)), 3)
        self.assertIsInstance(call(nodes[0], "CONFIG", "SET", "coordinators", "two"), wire.ReplyError)
        self.assertEqual(call(nodes[0], "CONFIG", "SET", "coordinators", "single"), b"OK")
        for node, priority in ((nodes[2], 5), (nodes[1], 9)):
            self.assertEqual(call(node, "CONFIG", "SET", "coordinator-priority", priority), b"OK")
            wait_for_coordinator(nodes, node)
        self.assertRegex(status_of(nodes[0]), rf"coordinator +{cluster.addresses[1]}")

        cluster.stop()
        cluster.start()
        self.assertEqual(call(nodes[1], "CONFIG", "GET", "coordinators"), [b"coordinators", b"single"])
        wait_until("one node coordinates", lambda: len(coordinators(nodes)) == 1, WITHIN_S)
        self.assertEqual(call(nodes[2], "CONFIG", "SET", "coordinators", "spread"), b"OK")
        wait_until("all nodes coordinate", lambda: len(coordinators(nodes)) == 3, WITHIN_S)

    def test_the_coordinator_evicts_at_the_limit_of_the_smallest_replica(self):
        cache = [("maxmemory-policy", "allkeys-lru")]
        cluster = cluster_module.Cluster(compat_case.binary(), 3, cache)
        large, _, small = cluster.nodes
        large.options.append(("coordinator-priority", 9))
        for node in cluster.nodes:
            node.maxmemory = "8mb" if node is small else "200mb"
        self.enterContext(cluster)
        wait_for_coordinator(cluster.nodes, large)
        with large.connect() as connection:
            for first in range(0, 24_000, 100):
                writes = [("SET", f"key:{first + i}", random.randbytes(1000)) for i in range(100)]
                self.assertEqual(connection.pipeline(writes), [b"OK"] * 100)
            self.assertLess(connection.call("DBSIZE"), 9000)
            self.assertGreater(connection.call("DBSIZE"), 3000)


class Elections(ClusterCase):
    def depose_after(self, cluster, deposed, verdict, *writes):
        """The node runs writes that no other one receives. The others then elect one of them.

        Returns whether the node has run all writes. On a starved machine it may refuse them instead.
        """
        others = [node for node in cluster.nodes if node is not deposed]
        with deposed.connect() as connection, starvation.Probe() as probe:
            wait_until("all slots are settled", lambda: deposed.info("quorum")["settled_slots"] == "16384", WITHIN_S)
            for node in others:
                node.process.send_signal(signal.SIGSTOP)
                # The other threads of a process run on until one of them has taken the signal.
                os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
            replies = connection.pipeline(writes)
        errors = [reply for reply in replies if isinstance(reply, wire.ReplyError)]
        refusals = [f"a write got {error}" for error in errors if not error.startswith("UNCERTAIN")]
        acknowledged = [f"a write without a quorum got {reply!r}" for reply in replies if reply not in errors]
        verdict.record(wrong_data=acknowledged, errors_and_delays=refusals, stall=probe.longest_stall())
        deposed.process.send_signal(signal.SIGSTOP)
        try:
            for node in others:
                node.kill()
            for node in others:
                node.start()
            wait_until("a write", lambda: call(others[0], "SET", "later", 1) == b"OK", WITHIN_S)
        finally:
            deposed.process.send_signal(signal.SIGCONT)
        return not refusals

    def test_a_discarded_write_is_gone_from_all_nodes_and_from_a_redis_replica(self):
        cluster = self.start()
        coordinator = cluster.nodes[0]
        call(coordinator, "CONFIG", "SET", "coordinator-priority", 9)
        wait_for_coordinator(cluster.nodes, coordinator)
        replica = self.enterContext(server_module.Server(compat_case.binary()))
        call(replica, "REPLICAOF", coordinator.host, coordinator.port)
        call(coordinator, "RPUSH", "waiting", "job")
        wait_until("the replica follows", lambda: call(replica, "LLEN", "waiting") == 1, WITHIN_S)

        verdict = starvation.Verdict()
        writes = ("LMOVE", "waiting", "active", "LEFT", "LEFT"), ("INCR", "runs")
        has_run_all = self.depose_after(cluster, coordinator, verdict, *writes)
        for node in (*cluster.nodes, replica):
            wait_until("the later write", lambda node=node: call(node, "GET", "later") == b"1", WITHIN_S)
            wait_until("the discard", lambda node=node: call(node, "EXISTS", "active", "runs") == 0, WITHIN_S)
            self.assertEqual(call(node, "LRANGE", "waiting", 0, -1), [b"job"])
        if has_run_all:
            self.assertEqual(coordinator.info("quorum")["election_discarded_keys"], "3")
        verdict.end_case()


class Clocks(ClusterCase):
    def test_a_coordinator_whose_clock_is_set_ahead_hands_over_and_is_reported(self):
        cluster = cluster_module.Cluster(compat_case.binary(), 3)
        wrong, right, _ = cluster.nodes
        wrong.options.append(("coordinator-priority", 9))
        wrong.wrapper, shift = self.enterContext(shifted_clock(compat_case.binary()))
        self.enterContext(cluster)
        wait_for_coordinator(cluster.nodes, wrong)
        sessions = [f"session:{i}" for i in range(500)]
        with right.connect() as connection:
            connection.pipeline([("SET", key, "data", "EX", 1800) for key in sessions])
        shift(3600)
        self.assertEqual(call(wrong, "EXISTS", *sessions), len(sessions))
        self.assertEqual(wrong.info("quorum")["coordinated_slots"], "0")
        self.assertIn("The clock of this node is 60 min ahead", wrong.log())
        self.assertIn(f"The clock of {cluster.addresses[0]} is 60 min ahead", status_of(right))
        shift(0)
        wait_for_coordinator(cluster.nodes, wrong)
        self.assertEqual(call(wrong, "EXISTS", *sessions), len(sessions))


class LongCommands(ClusterCase):
    def test_a_script_of_three_seconds_runs_once_through_another_node(self):
        cluster = self.start()
        wait_until("one node coordinates", lambda: len(coordinators(cluster.nodes)) == 1, WITHIN_S)
        [coordinator] = coordinators(cluster.nodes)
        entry = next(node for node in cluster.nodes if node is not coordinator)
        script = """local until_s = redis.call('time')[1] + 3
            local count = redis.call('incr', 'runs')
            while tonumber(redis.call('time')[1]) < until_s do end
            return count"""
        self.assertEqual(call(entry, "EVAL", script, 1, "key"), 1)
        self.assertEqual(call(entry, "GET", "runs"), b"1")

    def test_a_large_intersection_runs_once_on_every_placement(self):
        members = 200_000
        cluster = self.start(options=SPREAD)
        with cluster.nodes[0].connect(timeout_s=120) as connection:
            for key, first in (("{topics}a", 0), ("{topics}b", members // 2)):
                for at in range(first, first + members, 5000):
                    connection.call("ZADD", key, *(word for i in range(at, at + 5000) for word in (i, i)))
            places = {connection.call("DYN.PREFLIST", f"result:{i}")[3]: f"result:{i}" for i in range(30)}
            for result in places.values():
                self.intersect(cluster, connection, result, members // 2)
            self.assertEqual(connection.call("CONFIG", "SET", "coordinators", "single"), b"OK")
            wait_until("one node coordinates", lambda: len(coordinators(cluster.nodes)) == 1, WITHIN_S)
        for node in cluster.nodes:
            with node.connect(timeout_s=120) as connection:
                self.intersect(cluster, connection, "result", members // 2)

    def intersect(self, cluster, connection, result, expected):
        def runs():
            stats = (node.info("commandstats").get("cmdstat_zinterstore", "calls=0,") for node in cluster.nodes)
            return sum(int(text.split(",")[0].removeprefix("calls=")) for text in stats)

        before = runs()
        self.assertEqual(connection.call("ZINTERSTORE", result, 2, "{topics}a", "{topics}b"), expected)
        self.assertEqual(runs() - before, 1)


class RollingRestart(ClusterCase):
    def test_bullmq_on_the_other_nodes_gets_no_error_and_loses_no_job(self):
        cluster = self.start()
        verdict = starvation.Verdict()
        for node in cluster.nodes:
            others = [f"{other.host}:{other.port}" for other in cluster.nodes if other is not node]
            command = [*application_loads.BULLMQ, "steady", *others]
            with starvation.Probe() as probe:
                with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as load:
                    self.assertEqual(load.stdout.readline(), "running\n")
                    node.stop()
                    node.start()
                    Deployment(cluster.nodes).wait_until_healthy()
                    wait_until("one node coordinates", lambda: len(coordinators(cluster.nodes)) == 1, WITHIN_S)
                    result = json.loads(load.communicate(timeout=2 * WITHIN_S)[0])
            print(result, flush=True)
            verdict.record(
                wrong_data=[f"{result[what]} jobs were {what}" for what in ("lost", "repeated") if result[what]],
                errors_and_delays=result["errors"],
                stall=probe.longest_stall(),
                details=cluster.log_tail,
            )
        verdict.end_case()


class Transfers(LoadGenerator):
    """Moves money between accounts by MULTI and by a script, and checks the sum."""

    ACCOUNTS = [f"account:{i}" for i in range(10)]
    BALANCE = 100
    SCRIPT = """if tonumber(redis.call('get', KEYS[1])) > 0 then
        redis.call('decr', KEYS[1]) redis.call('incr', ARGV[1]) end
        return redis.call('incr', 'transfers')"""

    def __init__(self, nodes):
        super().__init__(nodes, self._transfer)
        self.wrong = []

    def _transfer(self, client):
        one, other = random.sample(self.ACCOUNTS, 2)
        transaction = ("MULTI",), ("DECR", other), ("INCR", one), ("INCR", "transfers"), ("EXEC",)
        script = "EVAL", self.SCRIPT, 1, one, other
        *replies, balances = client.connection.pipeline([script, *transaction, ("MGET", *self.ACCOUNTS)])
        results = replies[-1] if isinstance(replies[-1], list) else []
        every = (*replies, *results, balances)
        self.wrong += [reply for reply in every if reply is None or isinstance(reply, wire.ReplyError)]
        if isinstance(balances, list) and sum(map(int, balances)) != self.BALANCE * len(balances):
            self.wrong.append(balances)


class Growth(ClusterCase):
    @contextlib.contextmanager
    def transfers(self, nodes):
        before = int(call(nodes[0], "GET", "transfers") or 0)
        with Transfers(nodes * 2) as load:
            yield
        self.assertEqual(load.wrong[:10], [])
        self.assertEqual(int(call(nodes[0], "GET", "transfers")) - before, 2 * load.rounds)

    def wait_for_coordinators(self, cluster, size):
        def are_right():
            return size == 1 or len(coordinators(cluster.nodes)) == (1 if size <= 3 else size)

        wait_until(f"the coordinators of {size} nodes", are_right, WITHIN_S, details=cluster.log_tail)

    def test_from_one_node_to_five_and_back_under_transfers(self):
        cluster = self.start(nodes=1)
        call(cluster.nodes[0], "MSET", *(word for key in Transfers.ACCOUNTS for word in (key, Transfers.BALANCE)))
        for size in (2, 3, 4, 5):
            with self.transfers(list(cluster.nodes)):
                cluster.join()
                Deployment(cluster.nodes).wait_until_healthy()
                self.wait_for_coordinators(cluster, size)
        for size in (4, 3, 2, 1):
            leaving = coordinators(cluster.nodes)[0]
            self.addCleanup(leaving.close)
            cluster.remove(leaving)
            with self.transfers(list(cluster.nodes)):
                self.assertEqual(call(leaving, "DYN.LEAVE"), b"OK")
                wait_until("the node has left", lambda: not leaving.running(), WITHIN_S, details=leaving.log_tail)
                self.wait_for_coordinators(cluster, size)


if __name__ == "__main__":
    compat_case.main()
