#!/usr/bin/env python3
"""The process of a full cache stays within the rule for containers."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from benchmarks.cache_aside import random_value
from harness import compat_case
from harness.waiting import wait_until
from storage.cache_test import MIB, CacheCase, existing, store


def gap_bytes(server):
    return int(server.info("memory")["allocator_frag_bytes"])


class Gaps(CacheCase):
    def test_the_pages_of_evicted_keys_are_freed_although_every_fourth_key_stays(self):
        server = self.start(maxmemory="64mb", maxmemory_policy="volatile-lru", persistence="no")
        connection = self.enterContext(server.connect())
        lasting = range(0, 120_000, 4)
        for first in range(0, 120_000, 1000):
            connection.pipeline(
                [
                    ("SET", f"k{number}", random_value(number, 450), *(("EX", 3600) if number % 4 else ()))
                    for number in range(first, first + 1000)
                ]
            )
        store(connection, range(200_000, 260_000), 3000, "EX", 3600)
        wait_until("closed gaps", lambda: gap_bytes(server) < 12 * MIB)
        self.assertEqual(existing(connection, lasting), len(lasting))
        self.assertEqual(connection.call("GET", "k400"), random_value(400, 450))


class Expiries(CacheCase):
    def test_a_long_script_journals_no_value_for_its_expiries(self):
        cluster = self.start(nodes=3)
        connection = self.enterContext(cluster.connect())
        store(connection, range(20_000), 2000)

        def most_bytes_written():
            before = [node.written_bytes()[0] for node in cluster.nodes]
            script = "for i = 0, 19999 do redis.call('EXPIRE', 'k' .. i, 1000) end"
            self.assertIsNone(connection.call("EVAL", script, 0))
            self.assertEqual(connection.call("WAIT", 2, 0), 2)
            return max(node.written_bytes()[0] - written for node, written in zip(cluster.nodes, before))

        # The members of a new cluster first have to learn that they all read format 13.
        wait_until("a run without values", lambda: most_bytes_written() < 4 * MIB)
        for node in cluster.nodes:
            with node.connect() as reader:
                self.assertGreater(reader.call("TTL", "k19999"), 900)
                self.assertEqual(reader.call("GET", "k19999"), random_value(19_999, 2000))


if __name__ == "__main__":
    compat_case.main()
