#!/usr/bin/env python3
"""HOTKEYS covers the commands of all shards and nodes, whichever connection controls it."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.waiting import wait_until


class HotKeys(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.clients = [self.enterContext(self.server.connect(protocol=3)) for _ in range(3)]
        self.call("HOTKEYS STOP")
        self.assertEqual(self.call("HOTKEYS RESET"), b"OK")

    def call(self, line):
        """Each call uses the next connection."""
        self.clients.append(self.clients.pop(0))
        return self.clients[0].call(*line.split())

    def field(self, name):
        [report] = self.call("HOTKEYS GET")
        return report.get(name.encode())

    def test_a_session_is_started_stopped_and_reset(self):
        self.assertEqual([self.call("HOTKEYS GET"), self.call("HOTKEYS STOP")], [None, None])
        self.assertEqual(self.call("HOTKEYS START METRICS 1 NET"), b"OK")
        self.assertRegex(self.call("HOTKEYS START METRICS 1 CPU"), "already in progress")
        self.assertRegex(self.call("HOTKEYS RESET"), "stop tracking first")
        self.call("SET a 1")
        self.assertEqual([self.call("HOTKEYS STOP"), self.call("HOTKEYS STOP")], [b"OK", None])
        self.call("SET b 1")
        self.assertEqual([self.field("by-net-bytes"), self.field("by-cpu-time-us")], [[b"a", 32], None])
        self.assertEqual(self.call("HOTKEYS START METRICS 1 NET DURATION 1"), b"OK")
        wait_until("the session ends", lambda: self.field("tracking-active") == 0)
        self.assertEqual(self.field("by-net-bytes"), [])

    def test_hot_keys_stand_out_among_more_keys_than_there_are_counters(self):
        self.call("HOTKEYS START METRICS 2 CPU NET COUNT 3")
        for number, client in enumerate(self.clients):
            client.pipeline([("GET", key) for key in "abbccc" * 50])
            client.pipeline([("GET", f"{number}:{cold}") for cold in range(3000)])
        each = 150 * len(wire.encode("GET", "a") + b"_\r\n")
        self.assertEqual(self.field("by-net-bytes"), [b"c", 3 * each, b"b", 2 * each, b"a", each])

    def test_scripts_and_transactions_count(self):
        self.call("HOTKEYS START METRICS 2 CPU NET")
        self.clients[0].pipeline([("MULTI",), ("SET", "a", 1), ("SET", "b", 1), ("EXEC",)])
        self.assertEqual(self.field("by-net-bytes"), [b"a", 32, b"b", 32])
        self.clients[0].call("EVAL", "for i = 1, 2e7 do end", 1, "slow")
        self.clients[0].call("EVAL", "for i = 1, 2e6 do end", 0)
        self.assertEqual(self.field("by-cpu-time-us")[0], b"slow")
        self.assertNotIn(b"EVAL", self.field("by-cpu-time-us"))
        self.assertEqual(self.clients[0].pipeline([("MULTI",), ("HOTKEYS", "STOP"), ("EXEC",)])[-1], [b"OK"])

    def test_a_sample_is_taken_and_long_names_are_truncated(self):
        self.call("HOTKEYS START METRICS 1 NET SAMPLE 4")
        self.clients[0].pipeline([("GET", "k" * 2000)] * 1000)
        name, size = self.field("by-net-bytes")
        self.assertEqual(name, b"k" * 1024)
        self.assertAlmostEqual(size / 2025, 250, delta=100)

    def test_slots_are_selected_only_in_a_cluster(self):
        reply = self.call("HOTKEYS START METRICS 1 NET SLOTS 3 3300 1 2")
        if not hasattr(self.server, "nodes"):
            self.assertRegex(reply, "non-cluster mode")
            return
        self.call("SET a 1")
        self.call("SET b 1")
        self.assertEqual([self.field("selected-slots"), self.field("by-net-bytes")], [[[1, 2], [3300]], [b"b", 32]])

    def test_bad_arguments_start_nothing(self):
        options = ("COUNT", "COUNT 65", "DURATION 0", "SAMPLE -1", "SLOTS 2 1", "SLOTS 2 1 1", "SLOTS 1 16384", "X 1")
        for rest in ("", "0", "2 CPU", "2 NET NET", "1 DISK", *(f"1 CPU {option}" for option in options)):
            self.assertRegex(self.call(f"HOTKEYS START METRICS {rest}"), "^ERR")
        self.assertIsNone(self.call("HOTKEYS GET"))


if __name__ == "__main__":
    compat_case.main()
