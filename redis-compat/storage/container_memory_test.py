#!/usr/bin/env python3
"""A node keeps to the memory limit of its container while it takes in data, recovers and catches up.

The node reads the limit from a file that the test mounts over its cgroup's, and a watchdog measures its anonymous
memory, for which the kernel would kill it. The test is skipped without the right to create a mount namespace.
"""

import os
import pathlib
import random
import re
import resource
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, namespaces
from harness.load_generator import LoadGenerator
from harness.operating_case import DISKLESS, OperatingCase, persist, screen
from harness.replication_case import as_map, call
from harness.waiting import wait_until

MIB = 1 << 20
VALUE_BYTES = 32_000
BATCH = 50
SLOW_WITHIN_S = 600
NOISE = random.Random(1).randbytes(32 * MIB)


def value_of(number):
    """Returns an incompressible value that differs for each number."""
    start = number * 104_729 % (len(NOISE) - VALUE_BYTES)
    return NOISE[start : start + VALUE_BYTES]


def batches(numbers):
    return (numbers[first : first + BATCH] for first in range(0, len(numbers), BATCH))


class Watchdog(LoadGenerator):
    """Samples the RssAnon of a node, also across its restarts, and keeps the peak of each phase."""

    def __init__(self, node):
        super().__init__([node], self._sample, pause_s=0.01)
        self.peaks = {}
        self.phase = "start"
        self._node = node

    def __exit__(self, *failure):
        super().__exit__(*failure)
        peaks = ", ".join(f"{phase} {peak // MIB} MiB" for phase, peak in self.peaks.items())
        print(f"peaks of RssAnon: {peaks}", flush=True)

    def _sample(self, _):
        phase = self.phase
        self.peaks[phase] = max(self.peaks.get(phase, 0), self._resident_bytes())

    def _resident_bytes(self):
        try:
            status = pathlib.Path(f"/proc/{self._node.process.pid}/status").read_text()
        except OSError:
            return 0
        found = re.search(r"RssAnon:\s+(\d+) kB", status)
        return int(found[1]) * 1024 if found else 0


class ContainerCase(OperatingCase):
    def setUp(self):
        if namespaces.unshare() is None:
            self.skipTest(namespaces.NOT_PERMITTED)

    def assert_within(self, watchdog, limit):
        self.assertGreater(max(watchdog.peaks.values()), 0, "the watchdog has measured nothing")
        self.assertEqual({phase: peak // MIB for phase, peak in watchdog.peaks.items() if peak > limit}, {})


class Member(ContainerCase):
    LIMIT = 256 * MIB
    KEYS = 2_000_000_000 // VALUE_BYTES
    # The missed writes are larger than the limit. Half of them overwrite keys, and half add keys.
    MISSED = range(KEYS - 5000, KEYS + 5000)

    def test_as_the_coordinator(self):
        self.take_in_recover_and_catch_up(coordinator=0)

    def test_as_another_replica(self):
        self.take_in_recover_and_catch_up(coordinator=1)

    def write(self, node, numbers, version):
        with node.connect(timeout_s=SLOW_WITHIN_S) as connection:
            for batch in batches(numbers):
                replies = persist(connection, [("SET", f"k{n}", value_of(n + version)) for n in batch])
                if set(replies) != {b"OK"}:
                    self.fail(f"writes were refused: {set(replies)}\n{node.log_tail()}")

    def check_all_keys(self, node):
        with node.connect(timeout_s=SLOW_WITHIN_S) as connection:
            for batch in batches(range(self.MISSED.stop)):
                replies = persist(connection, [("GET", f"k{n}") for n in batch])
                wrong = [n for n, reply in zip(batch, replies) if reply != value_of(n + (n in self.MISSED))]
                if wrong:
                    self.fail(f"the keys {wrong} are wrong\n{node.log_tail()}")
            self.assertEqual(persist(connection, [("DBSIZE",)]), [self.MISSED.stop])

    def check_own_copies(self, node):
        """Another replica could hide a missing key from a read, so this compares each node's copy of a sample."""
        with node.connect(timeout_s=SLOW_WITHIN_S) as connection:
            for batch in batches(range(0, self.MISSED.stop, 20)):
                for copies in connection.pipeline([("DYN.WHY", f"k{n}") for n in batch]):
                    versions = [(copy["state"], copy.get("changed-ms")) for copy in map(as_map, copies)]
                    self.assertEqual(versions, [("value", versions[0][1])] * 3)

    def take_in_recover_and_catch_up(self, coordinator):
        cluster = self.planned()
        limited, other, _ = cluster.nodes
        limited.wrapper = namespaces.container(self.LIMIT)
        cluster.nodes[coordinator].configure("coordinator-priority", 1000)
        self.found(cluster)
        self.wait_for_screen(limited, f"coordinator {cluster.addresses[coordinator]}")
        self.assertEqual(int(limited.info("memory")["derived_memory_limit"]), (self.LIMIT - 64 * MIB) // 5 * 4)
        with Watchdog(limited) as watchdog:
            watchdog.phase = "intake"
            self.write(limited, range(self.KEYS), version=0)
            self.assertEqual(limited.info("stats")["evicted_keys"], "0")
            limited.kill()
            self.write(other, self.MISSED, version=1)
            watchdog.phase = "recovery"
            limited.start(SLOW_WITHIN_S)
            watchdog.phase = "catch-up"
            self.wait_until_healthy(cluster, SLOW_WITHIN_S)
            self.assertEqual([node.info("stats")["evicted_keys"] for node in cluster.nodes], ["0"] * 3)
            watchdog.phase = "reads"
            self.check_own_copies(limited)
            other.stop()
            self.check_all_keys(limited)
        self.assertEqual(call(limited, "CONFIG", "GET", "maxmemory"), [b"maxmemory", b"0"])
        self.assert_within(watchdog, self.LIMIT)


class Recovery(ContainerCase):
    LIMIT = 128 * MIB
    ROUNDS = 2000  # Each round writes five values.

    @staticmethod
    def history(rounds):
        """Yields the commands of each round. Later rounds change keys that recovery has moved to disk by then."""
        for n in range(rounds):
            commands = [
                ("SET", f"string:{n}", value_of(5 * n)),
                ("SET", f"doomed:{n}", value_of(5 * n + 1)),
                ("HSET", f"hash:{n % 300}", f"field:{n % 1500}", value_of(5 * n + 2)),
                ("RPUSH", f"list:{n % 200}", value_of(5 * n + 3)),
                ("SET", f"string:{n // 2}", value_of(5 * n + 4)),
                ("INCR", f"counter:{n % 100}"),
            ]
            if n % 3 == 0:
                commands.append(("DEL", f"doomed:{n // 2}"))
            if n % 7 == 0:
                commands.append(("LPOP", f"list:{n // 3 % 200}"))
                commands.append(("HDEL", f"hash:{n // 2 % 300}", f"field:{n // 2}"))
            if n % 97 == 0:
                commands.append(("DEL", f"hash:{n // 5 % 300}"))
                commands.append(("DEL", f"list:{n // 5 % 200}"))
            yield commands

    @staticmethod
    def apply(model, command, key, *arguments):
        if command == "SET":
            model[key] = arguments[0]
        elif command == "INCR":
            model[key] = b"%d" % (int(model.get(key, 0)) + 1)
        elif command == "HSET":
            model.setdefault(key, {})[arguments[0].encode()] = arguments[1]
        elif command == "RPUSH":
            model.setdefault(key, []).append(arguments[0])
        elif command == "HDEL" and key in model:
            model[key].pop(arguments[0].encode(), None)
        elif command == "LPOP" and key in model:
            model[key].pop(0)
        if command == "DEL" or not model.get(key):
            model.pop(key, None)

    def write_history(self, node):
        """Returns what the keys must hold."""
        model = {}
        with node.connect() as connection:
            for commands in self.history(self.ROUNDS):
                self.assertEqual([reply for reply in connection.pipeline(commands) if isinstance(reply, str)], [])
                for command in commands:
                    self.apply(model, *command)
        return model

    def kill_during_recovery(self, node):
        """Kills the node once recovery has saved some keys as rows, so the next one finds rows ahead of the journal."""
        def row_bytes():
            rows = pathlib.Path(node.directory, "rows")
            return sum(path.stat().st_blocks * 512 for path in [rows, *rows.rglob("*")])

        node.launch().close()
        wait_until("rows are saved", lambda: row_bytes() > 100 * MIB, SLOW_WITHIN_S, 0.005, node.log_tail)
        node.kill()
        self.assertEqual(node.log().count("Recovered "), 1, f"recovery ended before the kill\n{node.log_tail()}")

    def check_keys(self, node, model):
        readers = {bytes: ("GET",), dict: ("HGETALL",), list: ("LRANGE", 0, -1)}
        with node.connect(protocol=3) as connection:
            self.assertEqual(connection.call("DBSIZE"), len(model))
            self.assertEqual(sorted(connection.call("KEYS", "*")), sorted(key.encode() for key in model))
            wrong = []
            for key, value in model.items():
                command, *arguments = readers[type(value)]
                if connection.call(command, key, *arguments) != value:
                    wrong.append(key)
            self.assertEqual(wrong, [])

    def test_a_journal_larger_than_the_limit_is_recovered_exactly_despite_a_second_kill(self):
        node = self.node(wrapper=namespaces.container("max"), options=[("auto-aof-rewrite-min-size", "4gb")])
        checkpoints = node.checkpoints_completed()
        model = self.write_history(node)
        self.assertEqual(node.checkpoints_completed(), checkpoints)
        node.kill()
        node.wrapper = namespaces.container(self.LIMIT)
        with Watchdog(node) as watchdog:
            watchdog.phase = "interrupted recovery"
            self.kill_during_recovery(node)
            watchdog.phase = "second recovery"
            node.start(SLOW_WITHIN_S)
            watchdog.phase = "reads"
            self.check_keys(node, model)
        self.assert_within(watchdog, self.LIMIT)


class Resizing(ContainerCase):
    KEYS = 96 * MIB // VALUE_BYTES

    @staticmethod
    def memory(node, field):
        return int(node.info("memory").get(field, 0))

    @staticmethod
    def write_limit(node, file, limit):
        """Replaces the file at once, so that the node never reads an empty one."""
        written = pathlib.Path(f"/proc/{node.process.pid}/root/sys/fs/cgroup/next")
        written.write_text(f"{limit}\n")
        written.rename(written.with_name(file))

    def resize(self, node, limit):
        self.write_limit(node, "memory.max", limit or "max")
        wait_until("the new limit", lambda: self.memory(node, "container_memory_limit") == limit, 30, 0.1)

    def test_keys_follow_a_limit_that_is_lowered_raised_and_lifted(self):
        node = self.node(wrapper=namespaces.container(1024 * MIB))
        values = {f"k{n}": value_of(n) for n in range(self.KEYS)}
        self.store(node, values)
        self.assertGreater(self.memory(node, "used_memory"), 96 * MIB)
        self.resize(node, 124 * MIB)
        self.assertEqual(self.memory(node, "derived_memory_limit"), 48 * MIB)
        wait_until("keys move to disk", lambda: self.memory(node, "used_memory") < 80 * MIB, 60, 0.1)
        self.resize(node, 512 * MIB)
        self.assert_values([node], values)
        self.assertGreater(self.memory(node, "used_memory"), 96 * MIB)
        self.resize(node, 0)
        self.assertEqual(self.memory(node, "derived_memory_limit"), 0)

    def test_the_cores_follow_a_quota_unless_they_are_configured(self):
        cores = str(len(os.sched_getaffinity(0)))
        if cores == "1":
            self.skipTest("no quota is below one core")
        following = self.node(wrapper=namespaces.container("max"))
        configured = self.node(wrapper=namespaces.container("max"), options=[("usable-cores", 3)])
        for quota, expected in (("100000", "1"), ("max", cores)):
            for node in (configured, following):
                self.write_limit(node, "cpu.max", f"{quota} 100000")
            wait_until("the new quota", lambda: following.info("threads")["usable_cores"] == expected, 30, 0.1)
            self.assertEqual(configured.info("threads")["usable_cores"], "3")

    def test_a_node_without_free_descriptors_keeps_its_limit(self):
        node = self.node(wrapper=namespaces.container(256 * MIB))
        with node.connect() as connection:
            connection.call("PING")
            limits = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
            resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
            time.sleep(2.5)
            report = connection.call("INFO", "memory")
            resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, limits)
        self.assertIn(b"container_memory_limit:%d\r\n" % (256 * MIB), report)


class Warnings(ContainerCase):
    LIMIT = 256 * MIB

    def in_container(self, **arguments):
        return self.node(wrapper=namespaces.container(self.LIMIT), **arguments)

    @staticmethod
    def warnings(node):
        return [line for line in node.log().splitlines() if " # " in line and "maxmemory" in line]

    def test_a_maxmemory_needs_a_quarter_more_and_64_mib(self):
        fitting = self.in_container(maxmemory="153mb")
        self.assertEqual(self.warnings(fitting), [])
        self.assertEqual(screen(fitting)[0], 0)
        too_large = self.in_container(maxmemory="154mb")
        self.assertTrue(self.warnings(too_large), too_large.log())
        code, output = screen(too_large)
        self.assertEqual(code, 1, output)
        self.assertRegex(output, "^WARNING .*maxmemory")

    def test_busy_connections_beyond_a_hundred_need_64_kib_each(self):
        node = self.in_container(maxmemory="153mb")
        connections = [self.enterContext(node.connect()) for _ in range(120)]

        def further_bytes(busy):
            for connection in busy:
                connection.call("PING")
            report = connections[0].call("INFO", "memory").decode()
            return int(report.split("container_memory_needed:")[1].split()[0]) - 153 * MIB * 5 // 4 - 64 * MIB

        wait_until("all count as busy", lambda: further_bytes(connections) == 20 * 64 * 1024, 30, 0.1)
        wait_until("idle ones do not count", lambda: further_bytes(connections[:100]) == 0, 30, 0.1)

    def test_status_follows_config_set(self):
        node = self.in_container()
        self.assertEqual((self.warnings(node), screen(node)[0]), ([], 0))
        self.assertEqual(call(node, "CONFIG", "SET", "maxmemory", "200mb"), b"OK")
        self.assertRegex(screen(node)[1], "^WARNING .*maxmemory")

    def test_a_node_without_a_disk_has_no_derived_limit_and_says_so(self):
        node = self.in_container(options=DISKLESS)
        self.assertTrue(self.warnings(node), node.log())
        self.assertEqual(node.info("memory").get("derived_memory_limit", "0"), "0")
        code, output = screen(node)
        self.assertEqual(code, 0, output)
        self.assertRegex(output, "NOTICE .*maxmemory")


if __name__ == "__main__":
    compat_case.main()
