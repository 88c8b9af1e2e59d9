#!/usr/bin/env python3
"""A cluster grows from three real nodes to thirty while clients write, and then loses a node."""

import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import BackupCase
from clustering.colocation_test import Requests
from harness import compat_case, starvation
from harness.replication_case import call

NODES = 30
KEYS = 20_000
ACCOUNTS = 500
PAUSE_S = 0.05


def transfer(number):
    source, target = divmod(number % ACCOUNTS**2, ACCOUNTS)
    return [("INCR", f"count:{source}"), ("MULTI",), ("DECR", f"account:{source}"), ("INCR", f"account:{target}"),
            ("EXEC",)]


def total(node, prefix):
    return sum(int(value or 0) for value in call(node, "MGET", *(f"{prefix}:{i}" for i in range(ACCOUNTS))))


class ThirtyNodes(BackupCase):
    def test_nothing_is_lost_in_the_joins_or_with_a_node(self):
        cluster = self.cluster(options=[("journal-segment-size", "4mb")])
        nodes = cluster.nodes
        with cluster.connect() as connection:
            connection.pipeline([("SET", f"key:{i}", i) for i in range(KEYS)])
        with starvation.Probe() as probe, Requests(nodes[:3], transfer, PAUSE_S) as writes:
            began = time.monotonic()
            cluster.grow_to(NODES)
            print(f"the joins took {time.monotonic() - began:.0f} s, longest wait {writes.longest_round_s:.2f} s")
            subscriber = self.enterContext(nodes[-1].connect())
            subscriber.call("SUBSCRIBE", "news")
            with Requests([nodes[-2]], lambda number: [("PUBLISH", "news", number)], PAUSE_S) as messages:
                for fault in (nodes[10].kill, nodes[10].start):
                    messages.wait_for_writes(50)
                    fault()
                cluster.wait_until_up()
        with nodes[10].connect() as connection:
            values = connection.pipeline([("GET", f"key:{i}") for i in range(KEYS)])
        self.assertEqual(list(map(int, values)), list(range(KEYS)))
        self.assertEqual(total(nodes[10], "account"), 0)
        self.assertIn(len(writes.numbers) - total(nodes[10], "count"), range(len(writes.errors) + 1))
        if not messages.errors:
            self.assertEqual([int(subscriber.read()[2]) for _ in messages.numbers], messages.numbers)
        verdict = starvation.Verdict()
        verdict.record(wrong_data=[], errors_and_delays=writes.errors + messages.errors, stall=probe.longest_stall())
        verdict.end_case()


if __name__ == "__main__":
    compat_case.main()
