#!/usr/bin/env python3
"""Two regions go through failures. Afterwards they are equal, counters are exact, and no deleted key is back.

tests/scenarios/regions_test.cc has the same situations for three regions, and real power cuts."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, regions
from harness import server as server_module
from harness.region_case import RegionCase, Tally
from harness.replication_case import call
from harness.shifted_clock import shifted_clock
from harness.waiting import wait_until


def write_all(region, commands):
    commands = list(commands)
    with region.node().connect(timeout_s=120) as connection:
        for first in range(0, len(commands), 500):
            replies = connection.pipeline(commands[first:first + 500])
            assert not any(isinstance(reply, str) for reply in replies), replies


class Failures(RegionCase):
    def linked(self, nodes=1, **arguments):
        eu, us = self.region("eu", nodes, **arguments), self.region("us", nodes, **arguments)
        regions.link(eu, us, 0.08)
        return eu, us

    def test_coordinators_die_in_mid_batch_and_in_mid_catch_up_and_a_node_joins(self):
        eu, us = self.linked(3)
        with Tally(eu, us) as tally:
            for region in (eu, us):
                tally.wait_for_writes(300)
                region.nodes[1].kill()
                tally.wait_for_writes(300)
                region.nodes[1].start()
            regions.cut(eu, us)
            write_all(eu, (("SET", f"bulk:{i}", "v" * 100) for i in range(100_000)))
            for region in (eu, us):
                region.balancer.heal()
            wait_until("the catch-up is under way", lambda: us.call("EXISTS", *(f"bulk:{i}" for i in range(50))) != 0)
            self.assertEqual(eu.link()["state"], "catching_up")
            for region in (eu, us):
                region.nodes[2].kill()
            tally.wait_for_writes(500)
            for region in (eu, us):
                region.nodes[2].start()
            joined = us.cluster.join()
            wait_until("it has joined", lambda: joined.info("all")["readiness"] == "ready" and us.cluster.agreed(), 120)
        self.assert_equal_regions(eu, us)
        tally.check(self)
        self.assertGreater(us.call("DBSIZE"), 100_000)
        for node in (*eu.nodes, *us.nodes):
            self.assertEqual(node.info("all")["compared_slots_differing"], "0")

    def test_a_node_outside_its_cluster_does_not_replace_the_region(self):
        eu, us = self.region("eu", 3), self.region("us")
        eu.call("SET", "key", "v")
        regions.link(eu, us)
        former = eu.nodes[2]
        self.assertEqual(eu.call("CLUSTER", "FORGET", call(former, "CLUSTER", "MYID")), b"OK")
        wait_until("it knows that", lambda: "was removed from its cluster" in former.log())
        former.stop()
        former.start()
        eu.balancer.ports = [former.port]
        regions.cut(eu)
        eu.balancer.heal()
        self.wait_for_error(us, "refused", "data of their own")
        former.kill()
        shutil.rmtree(former.directory)
        former.options.append(("cluster-seeds", f"127.0.0.1:{server_module.free_port()}"))
        former._run()
        time.sleep(35)  # Without links, it would stop waiting for its seed after 30 s.
        self.wait_for_error(us, "down", "has not joined its cluster")
        eu.balancer.ports = [eu.node().port]
        self.assert_equal_regions(eu, us)

    def test_one_direction_is_cut(self):
        eu, us = self.linked()
        with Tally(eu, us) as tally:
            eu.balancer.cut()
            tally.wait_for_writes(300)
            eu.call("SET", "one-way", "v")
            wait_until("the other direction works", lambda: us.call("GET", "one-way") == b"v")
            self.wait_for_error(eu, "down", "cannot connect to this region")
        self.assert_equal_regions(eu, us)
        tally.check(self)

    def test_the_link_is_slower_than_the_writes(self):
        eu, us = self.linked(maxmemory="64mb")
        eu.balancer.bytes_per_s = us.balancer.bytes_per_s = 2_000_000
        with Tally(eu, us) as tally:
            for number in range(100):
                write_all(eu, (("SET", f"hot:{i}", f"{number:1000}") for i in range(2000)))
                self.assertLessEqual(eu.link()["queued-bytes"], 8 << 20)
            self.assertGreater(eu.link()["slots-behind"], 0)
        self.assert_equal_regions(eu, us)
        tally.check(self)

    def test_a_lone_node_is_killed_within_transactions(self):
        eu, us = self.linked(threads=2, appendfsync="always")
        for _ in range(10):
            killer = threading.Timer(0.3, eu.nodes[0].kill)
            killer.start()
            with contextlib.suppress(OSError, EOFError), eu.node().connect() as connection:
                while True:
                    connection.pipeline([("MULTI",), ("INCR", "a"), ("INCR", "b"), ("EXEC",)] * 50)
            killer.join()
            eu.nodes[0].start()
            self.assert_equal_regions(eu, us)
            self.assertEqual(*map(int, us.call("MGET", "a", "b")))

    def test_the_receivers_disk_is_full(self):
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
            self.skipTest("no right to make a mount namespace")
        folder = self.enterContext(tempfile.TemporaryDirectory())
        mount = 'mount -t tmpfs -o size=600m tmpfs "$0" && fallocate -l 540m "$0/ballast" && exec "$@"'
        eu = self.region("eu")
        us = self.region("us", directories=[folder], wrapper=["unshare", "--mount", "sh", "-c", mount, folder])
        regions.link(eu, us, 0.08)
        with Tally(eu, us) as tally:
            write_all(eu, (("SET", f"bulk:{i}", os.urandom(1000)) for i in range(100_000)))
            self.wait_for_error(eu, "catching_up", "cannot store changes")
            os.remove(f"/proc/{us.node().process.pid}/root{folder}/ballast")
        self.assert_equal_regions(eu, us)
        tally.check(self)

    def test_clocks_differ_by_a_minute(self):
        wrapper, shift = self.enterContext(shifted_clock(compat_case.binary()))
        shift(60)
        eu, us = self.region("eu"), self.region("us", wrapper=wrapper)
        regions.link(eu, us, 0.08)
        self.assertAlmostEqual(eu.link()["clock-skew-ms"], 60_000, delta=500)
        write_all(eu, [("SET", "token", "v", "EX", 30), ("HSET", "login", "f", "v"), ("EXPIRE", "login", 30)])
        with Tally(eu, us) as tally:
            tally.wait_for_writes(1500)
        self.assertIn("The clock of region us is", str(eu.call("DYN.STATUS", 0)))
        self.assertEqual(eu.call("DEL", "token", "login"), 2)
        self.assert_equal_regions(eu, us)
        tally.check(self)

    def test_a_clock_that_jumps_ahead_removes_nothing_from_the_other_region(self):
        wrapper, shift = self.enterContext(shifted_clock(compat_case.binary()))
        eu, us = self.region("eu"), self.region("us", wrapper=wrapper)
        regions.link(eu, us)
        numbers = range(1000)

        def restart():
            us.nodes[0].stop()
            shift(7200)
            us.nodes[0].start()

        for step, jump in enumerate((lambda: shift(3600), lambda: None, restart)):
            write_all(eu, (("SET", f"token:{step}:{i}", "v", "EX", 1800) for i in numbers))
            write_all(eu, (("HSETEX", f"login:{step}:{i}", "EX", 1800, "FIELDS", 1, "token", "v") for i in numbers))
            regions.wait_until_in_sync(eu, us)
            jump()
            wait_until("the skew is known", lambda: eu.link()["clock-skew-ms"] > 3_000_000)
            with us.node().connect() as connection:
                connection.pipeline([("HGET", f"login:{step}:{i}", "token") for i in numbers])
                connection.pipeline([("GET", f"token:{step}:{i}") for i in numbers])
            time.sleep(3)  # The expiry cycles of the region with the wrong clock get time to do harm.
            regions.wait_until_in_sync(eu, us)
            with eu.node().connect() as connection:
                tokens = connection.call("EXISTS", *(f"token:{step}:{i}" for i in numbers))
                fields = sum(connection.pipeline([("HEXISTS", f"login:{step}:{i}", "token") for i in numbers]))
            self.assertEqual((tokens, fields), (len(numbers), len(numbers)), f"step {step}")

    def test_a_login_is_prolonged_during_a_cut(self):
        eu, us = self.linked(3)
        write_all(eu, [("HSET", "login", "user", 7), ("EXPIRE", "login", 3), ("SET", "token", "v", "EX", 3),
                       ("DYN.WAIT", 1, 0)])
        regions.cut(eu, us)
        self.assertEqual([us.call("EXPIRE", key, 999) for key in ("login", "token")], [1, 1])
        time.sleep(15)
        self.assertEqual(eu.call("EXISTS", "login", "token"), 0)
        self.assert_equal_regions(eu, us)
        self.assertEqual((eu.call("HGET", "login", "user"), eu.call("GET", "token")), (b"7", b"v"))

    def test_a_hash_of_a_million_fields_changes_during_a_catch_up(self):
        eu, us = self.region("eu"), self.region("us", 3)
        regions.link(eu, us, 0.08)
        for first in range(0, 1_000_000, 1000):
            if first == 500_000:
                regions.wait_until_in_sync(eu, us, within_s=300)
                regions.cut(eu, us)
            eu.call("HSET", "big", *(word for i in range(first, first + 1000) for word in (f"f{i}", i)))
        for region in (eu, us):
            region.balancer.heal()
        changes = []

        def change():
            for region in (eu, us):
                changes.append(f"f{len(changes)}")
                write_all(region, [("HDEL", "big", changes[-1]), ("HINCRBY", "big", "count", 1)])
            return eu.link()["state"] == us.link()["state"] == "up"

        wait_until("both have caught up", change, 300, details=eu.link)
        self.assert_equal_regions(eu, us)
        for node in (*eu.nodes, *us.nodes):
            self.assertEqual(call(node, "HLEN", "big"), 1_000_001 - len(changes))
            self.assertEqual(int(call(node, "HGET", "big", "count")), len(changes))

    def test_a_region_is_away_for_a_week(self):
        wrapper, shift = self.enterContext(shifted_clock(compat_case.binary()))
        eu, us = self.linked(maxmemory="32mb", wrapper=wrapper)
        with Tally(eu, us) as tally:
            tally.wait_for_writes(500)
            regions.cut(eu, us)
            for day in range(7):
                names = [f"{{{i % 500}}}{day}:{i}" for i in range(150_000)]
                write_all(eu, (("SET", name, "v" * 100, "EX", 3600) for name in names))
                write_all(eu, (("DEL", name) for name in names[::2]))
                write_all(eu, (("SADD", name, 1) for name in names[:20_000:2]))
                write_all(eu, (("EXPIRE", name, 3600) for name in names[:20_000:2]))
                shift(86_400 * (day + 1))
                self.assertLess(int(eu.node().info("memory")["used_memory"]), 64 << 20)
        self.assertGreater(int(eu.node().info("all")["cold_keys"]), 500_000)
        regions.heal(eu, us, within_s=300)

        def are_purged():
            for region in (eu, us):
                region.call("BGREWRITEAOF")
            return all(int(region.node().info("all")["cold_keys"]) < 50_000 for region in (eu, us))

        wait_until("the tombstones are gone", are_purged, 300, 5, details=lambda: eu.node().info("all")["cold_keys"])
        self.assert_equal_regions(eu, us)
        tally.check(self)

    def test_caches_keep_the_keys_that_the_other_region_reads(self):
        eu, us = self.linked(maxmemory="16mb", options=[("maxmemory-policy", "allkeys-lru")])
        hot = {region: [f"hot:{region.name}:{i}" for i in range(300)] for region in (eu, us)}
        for region, keys in hot.items():
            write_all(region, (("SET", key, os.urandom(1000)) for key in keys))
        for turn in range(90):
            write_all(eu, [*(("SET", f"cold:{turn}:{i}", os.urandom(1000)) for i in range(500)), ("DYN.WAIT", 1, 0)])
            for region, keys in hot.items():
                write_all(region, [("MGET", *keys), ("INCR", "turns"), ("DYN.WAIT", 1, 0)])
        self.assertLess(us.call("DBSIZE"), 20_000)
        for region, keys in hot.items():
            self.assertGreater(region.call("EXISTS", *keys), 0.95 * len(keys), region.name)

    def test_full_caches_keep_their_limit(self):
        self.check_full_caches(1, limit_mib=90)

    def check_full_caches(self, nodes, limit_mib):
        eu, us = self.linked(nodes, maxmemory="64mb", options=[("maxmemory-policy", "allkeys-lru")])
        for number in range(60):
            for region in (eu, us):
                write_all(region, (("SET", f"{region.name}:{number}:{i}", os.urandom(400)) for i in range(5000)))
                self.assertLess(int(region.node().info("memory")["used_memory"]), limit_mib << 20)
        self.assert_equal_regions(eu, us)
        self.assertGreater(us.call("DBSIZE"), 60_000)

    def test_full_caches_of_three_nodes_keep_their_limit(self):
        self.check_full_caches(3, limit_mib=95)  # The manual allows a cache 1.1 times maxmemory and 25 MiB.


if __name__ == "__main__":
    compat_case.main()
