#!/usr/bin/env python3
"""Caches: the adaptive policies, the estimate for a larger cache, caches on disk, and DYN.UNLINK."""

import itertools
import pathlib
import random
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from benchmarks.cache_aside import random_value
from harness import compat_case, wire
from harness.cluster import Cluster
from harness.server import Server
from harness.waiting import wait_until

MIB = 1 << 20
DEPTH = 100


def look_up(connection, numbers, size):
    """GETs the keys, SETs those that are missing, and returns the hit rate. Any error fails the test."""
    misses = 0
    for first in range(0, len(numbers), DEPTH):
        batch = numbers[first : first + DEPTH]
        replies = connection.pipeline([("GET", f"k{number}") for number in batch])
        missing = {number for number, reply in zip(batch, replies) if reply is None}
        for number, reply in zip(batch, replies):
            assert reply is None or reply == random_value(number, size), reply[:100]
        store(connection, missing, size)
        misses += len(missing)
    return 1 - misses / len(numbers)


def store(connection, numbers, size, *options):
    numbers = list(numbers)
    for first in range(0, len(numbers), DEPTH):
        batch = numbers[first : first + DEPTH]
        sets = [("SET", f"k{number}", random_value(number, size), *options) for number in batch]
        replies = connection.pipeline(sets)
        assert set(replies) == {b"OK"}, set(replies)


def existing(connection, numbers):
    return sum(connection.pipeline([("EXISTS", f"k{number}") for number in numbers]))


def zipf(count, keys, seed, first=0):
    weights = list(itertools.accumulate(rank**-0.8 for rank in range(1, keys + 1)))
    return random.Random(seed).choices(range(first, first + keys), cum_weights=weights, k=count)


class CacheCase(unittest.TestCase):
    def start(self, nodes=1, threads=1, **directives):
        options = [(name.replace("_", "-"), value) for name, value in directives.items()]
        options.append(("value-compression", "no"))
        arguments = {"options": options, "threads": threads}
        binary = compat_case.binary()
        return self.enterContext(Server(binary, **arguments) if nodes == 1 else Cluster(binary, nodes, **arguments))


class InMemory(CacheCase):
    def test_the_adaptive_policy_keeps_many_small_keys_rather_than_a_few_large_ones(self):
        kept = {}
        for policy in ("allkeys-lru", "allkeys-adaptive"):
            with self.start(maxmemory="8mb", maxmemory_policy=policy).connect() as connection:
                store(connection, range(10_000), 100)
                store(connection, range(10_000, 11_000), 20_000)
                kept[policy] = existing(connection, range(10_000))
        self.assertLess(kept["allkeys-lru"], 3000)
        self.assertGreater(kept["allkeys-adaptive"], 2 * kept["allkeys-lru"] + 1000)

    def test_the_adaptive_policy_keeps_keys_that_are_read_through_a_scan(self):
        cluster = self.start(nodes=3, maxmemory="12mb", maxmemory_policy="allkeys-adaptive")
        connections = [self.enterContext(node.connect()) for node in cluster.nodes]
        popular = list(range(2000))
        hit_rates = []
        for step in range(30):
            hit_rates.append(look_up(connections[step % 3], popular, 1000))
            store(connections[0], range(10_000 + 3000 * step, 13_000 + 3000 * step), 1000)
        self.assertGreater(sum(hit_rates[-9:]) / 9, 0.9, hit_rates)

    def test_volatile_adaptive_evicts_only_keys_with_an_expiry(self):
        with self.start(maxmemory="6mb", maxmemory_policy="volatile-adaptive").connect() as connection:
            store(connection, range(1000), 1000)
            store(connection, range(1000, 20_000), 1000, "EX", 1000)
            self.assertEqual(existing(connection, range(1000)), 1000)
            self.assertLess(connection.call("DBSIZE"), 6000)
            self.assertLess(connection.call("OBJECT", "IDLETIME", "k1"), 60)

    def test_a_large_value_outlives_the_evictions_that_make_room_for_it(self):
        for policy in ("lru", "lfu", "random", "adaptive"):
            server = self.start(maxmemory="12mb", maxmemory_policy=f"allkeys-{policy}")
            with self.subTest(policy), server.connect() as connection:
                store(connection, range(3000), 4000)
                look_up(connection, list(range(3000)), 4000)
                evicted = int(server.info("stats")["evicted_keys"])
                store(connection, [-1], 4 * MIB)
                wait_until("room", lambda: int(server.info("stats")["evicted_keys"]) > evicted + 900)  # noqa: B023
                self.assertEqual(connection.call("STRLEN", "k-1"), 4 * MIB)

    def test_info_estimates_the_hit_rate_of_twice_the_memory(self):
        rates = {}
        for megabytes in (10, 20):
            server = self.start(maxmemory=f"{megabytes}mb", maxmemory_policy="allkeys-lru")
            with server.connect() as connection:
                look_up(connection, zipf(30_000, 20_000, 1), 2000)
                connection.call("CONFIG", "RESETSTAT")
                look_up(connection, zipf(40_000, 20_000, 2), 2000)
            rates[megabytes] = server.info("stats")
        self.assertGreater(float(rates[20]["hit_rate_perc"]), float(rates[10]["hit_rate_perc"]) + 10)
        estimate = float(rates[10]["hit_rate_at_double_size_perc"])
        self.assertAlmostEqual(estimate, float(rates[20]["hit_rate_perc"]), delta=7)


class SessionsBesidePages(CacheCase):
    """Many small keys are read all the time, while few large ones that nobody reads overflow the cache."""

    SESSIONS = 10_000

    def surviving(self, server, sessions=(0, ""), pages=(0, ""), rounds=25):
        """`sessions` and `pages` are a database and the prefix of the names. Returns a fraction of the sessions."""
        with server.connect() as reader, server.connect() as writer:
            reader.call("SELECT", sessions[0])
            writer.call("SELECT", pages[0])
            names = [f"{sessions[1]}session:{number}" for number in range(self.SESSIONS)]
            reader.pipeline([("SET", name, "s" * 300) for name in names])
            for turn in range(rounds):
                alive = sum(reader.pipeline([("TOUCH", *names[at : at + 500]) for at in range(0, len(names), 500)]))
                replies = writer.pipeline([("SET", f"{pages[1]}page:{turn}:{i}", "p" * 20_000) for i in range(100)])
                self.assertEqual(set(replies), {b"OK"})
                time.sleep(0.15)
        nodes = getattr(server, "nodes", [server])
        self.assertGreater(sum(int(node.info("stats")["evicted_keys"]) for node in nodes), 500)
        return alive / self.SESSIONS

    def cache(self, policy="allkeys-lru", **more):
        return self.start(maxmemory="20mb", maxmemory_policy=policy, **more)

    def test_in_another_database(self):
        for policy in ("allkeys-lru", "allkeys-lfu", "allkeys-adaptive"):
            with self.subTest(policy):
                self.assertGreater(self.surviving(self.cache(policy), pages=(1, "")), 0.97)

    def test_under_a_hash_tag(self):
        self.assertGreater(self.surviving(self.cache(), sessions=(0, "{user}")), 0.97)

    def test_on_one_of_several_shards(self):
        self.assertGreater(self.surviving(self.cache(threads=6), sessions=(1, "")), 0.97)

    def test_on_three_nodes(self):
        self.assertGreater(self.surviving(self.cache(nodes=3), sessions=(2, ""), pages=(1, "")), 0.97)

    def test_on_disk(self):
        self.assertGreater(self.surviving(self.cache(max_disk="48mb"), sessions=(1, ""), rounds=40), 0.97)


class OnDisk(CacheCase):
    LIMIT = 64 * MIB
    SIZE = 12_000

    def disk_cache(self, policy="allkeys-lru", scale=1, **more):
        return self.start(maxmemory=scale * 8 * MIB, max_disk=scale * self.LIMIT, maxmemory_policy=policy, **more)

    def follows_a_change_of_popularity(self, server, scale=1):
        nodes, limit = getattr(server, "nodes", [server]), scale * self.LIMIT
        for step in range(10):
            keys, first = (20_000, 0) if step < 6 else (1500, 1_000_000)
            with server.connect() as connection:
                hit_rate = look_up(connection, zipf(scale * 3000, scale * keys, step, first), self.SIZE)
            self.assertLess(max(node.disk_bytes() for node in nodes), 1.1 * limit)
        self.assertGreater(hit_rate, 0.85)
        with server.connect() as connection:
            self.assertGreater(connection.call("DBSIZE") * self.SIZE, limit / 2)

    def test_one_node_evicts_the_keys_that_are_no_longer_used(self):
        server = self.disk_cache(threads=2)
        self.follows_a_change_of_popularity(server)
        server.kill()
        server.start()
        self.follows_a_change_of_popularity(server)

    def test_three_nodes_do_so_too(self):
        self.follows_a_change_of_popularity(self.disk_cache("allkeys-adaptive", 4, nodes=3), 4)

    def test_three_coordinators_do_so_too(self):
        self.follows_a_change_of_popularity(self.disk_cache("allkeys-lfu", 4, nodes=3, coordinators="spread"), 4)

    def test_keys_that_are_read_stay_although_they_are_not_in_memory(self):
        with self.disk_cache().connect() as connection:
            popular = list(range(1200))
            for step in range(12):
                hit_rate = look_up(connection, popular, self.SIZE)
                store(connection, range(10_000 + 1000 * step, 11_000 + 1000 * step), self.SIZE)
        self.assertGreater(hit_rate, 0.9)

    def test_a_lower_limit_takes_effect_without_writes_and_no_limit_is_too_small(self):
        with self.disk_cache().connect() as connection:
            store(connection, range(4000), self.SIZE)
            connection.call("CONFIG", "SET", "max-disk", "24mb")
            wait_until("evictions", lambda: connection.call("DBSIZE") * self.SIZE < 22 * MIB)
            self.assertGreater(connection.call("DBSIZE") * self.SIZE, 8 * MIB)
            connection.call("CONFIG", "SET", "max-disk", "1mb")
            store(connection, range(10_000, 12_000), self.SIZE)

    def test_a_volatile_policy_refuses_writes_only_when_no_key_has_an_expiry(self):
        with self.disk_cache("volatile-lru").connect() as connection:
            store(connection, range(1000), self.SIZE)
            store(connection, range(1000, 9000), self.SIZE, "EX", 1000)
            self.assertEqual(existing(connection, range(1000)), 1000)
            numbers = itertools.count(10_000)

            def refusal():
                sets = [("SET", f"k{next(numbers)}", random_value(0, self.SIZE)) for _ in range(DEPTH)]
                return next((reply for reply in connection.pipeline(sets) if reply != b"OK"), None)

            self.assertRegex(wait_until("a refusal", refusal, 60), "^OOM .*max-disk")
            self.assertGreater(connection.call("DYN.UNLINK", "MATCH", "k*[0-4]"), 1000)
            wait_until("room", lambda: connection.call("SET", "a", "b") == b"OK")


class Unlink(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.connection = self.enterContext(self.server.connect())
        self.call = self.connection.call

    def fill(self, prefix, count):
        replies = self.connection.pipeline([("SET", f"{prefix}{number}", "v") for number in range(count)])
        self.assertEqual(set(replies), {b"OK"})

    def test_removes_the_matching_keys_and_counts_them(self):
        self.fill("page:", 5000)
        self.fill("user:", 3000)
        self.assertEqual(self.call("DYN.UNLINK", "MATCH", "page:*"), 5000)
        self.assertEqual(self.call("DYN.UNLINK", "match", "page:*"), 0)
        with self.server.connect() as other:
            self.assertEqual((other.call("DBSIZE"), other.call("GET", "page:7")), (3000, None))

    def test_selects_by_type_and_database(self):
        self.fill("a", 10)
        self.call("SELECT", 3)
        self.fill("a", 20)
        self.call("HSET", "a\r\nhash", "f", "v")
        self.assertEqual(self.call("DYN.UNLINK", "MATCH", "a*", "TYPE", "hash"), 1)
        self.assertEqual(self.call("DYN.UNLINK", "MATCH", "*"), 20)
        self.call("SELECT", 0)
        self.assertEqual(self.call("DBSIZE"), 10)

    def test_refuses_bad_requests_and_removes_nothing(self):
        self.fill("a", 3)
        for words in (["*"], ["MATCH"], ["*", "*"], ["MATCH", "*", "TYPE"], ["MATCH", "*", "TYPE", "strings"],
                      ["MATCH", "*", "COUNT", 5]):
            self.assertIsInstance(self.call("DYN.UNLINK", *words), wire.ReplyError, words)
        self.assertIsInstance(self.call("EVAL", "return redis.call('DYN.UNLINK', 'MATCH', '*')", 0), wire.ReplyError)
        self.call("MULTI")
        self.assertIsInstance(self.call("DYN.UNLINK", "MATCH", "*"), wire.ReplyError)
        self.call("DISCARD")
        self.assertEqual(self.call("DBSIZE"), 3)

    def test_a_user_removes_only_the_keys_that_it_may_write(self):
        for prefix in "abc":
            self.fill(f"{prefix}:", 50)
        self.addCleanup(self.call, "ACL", "DELUSER", "tenant")
        self.call("ACL", "SETUSER", "tenant", "on", ">pw", "~a:*", "%R~b:*", "+@all", "-@dangerous")
        with self.server.connect() as tenant:
            tenant.call("AUTH", "tenant", "pw")
            self.assertRegex(tenant.call("DYN.UNLINK", "MATCH", "*"), "^NOPERM")
            self.call("ACL", "SETUSER", "tenant", "+dyn.unlink", "-unlink")
            self.assertRegex(tenant.call("DYN.UNLINK", "MATCH", "*"), "^NOPERM .*'unlink'")
            self.call("ACL", "SETUSER", "tenant", "+unlink")
            self.assertEqual(tenant.call("DYN.UNLINK", "MATCH", "*"), 50)
        self.assertEqual((self.call("DBSIZE"), self.call("EXISTS", "a:1", "b:1", "c:1")), (100, 2))

    def test_invalidates_client_side_caches(self):
        self.fill("a", 1)
        with self.server.connect(protocol=3) as reader:
            reader.call("CLIENT", "TRACKING", "ON")
            reader.call("GET", "a0")
            self.assertEqual(self.call("DYN.UNLINK", "MATCH", "a*"), 1)
            self.assertEqual(reader.read(), [b"invalidate", [b"a0"]])

    def test_reaches_a_redis_replica(self):
        self.fill("a", 100)
        master = self.server.one_node()
        with Server("redis-server", options=[("replicaof", f"127.0.0.1 {master.port}")]) as replica:
            with replica.connect() as copy:
                wait_until("the copy", lambda: copy.call("DBSIZE") == 100)
                self.assertEqual(self.call("DYN.UNLINK", "MATCH", "a?"), 10)
                wait_until("the removals", lambda: copy.call("DBSIZE") == 90)


if __name__ == "__main__":
    compat_case.main()
