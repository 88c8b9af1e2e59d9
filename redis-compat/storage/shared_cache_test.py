#!/usr/bin/env python3
"""A cache that several applications share: eviction across coordinators, and the limits of single databases."""

import itertools
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.operating_case import readiness, status_tool
from harness.replication_case import as_map
from harness.server import Server, ServerFailed
from harness.waiting import wait_until
from storage.cache_test import MIB, CacheCase, existing, store

JOB = "j" * 1000


def figures(node, db):
    """The database's line of INFO."""
    return dict(part.split("=") for part in node.info("databases")[f"database_{db}"].split(","))


def used(node, db):
    return int(figures(node, db)["used_memory"])


def total(cluster, field):
    return sum(int(node.info("stats")[field]) for node in cluster.nodes if node.running())


def push_until_refused(connection, key="jobs"):
    """Returns the number of accepted jobs, and the first error."""
    for accepted in itertools.count(0, 50):
        reply = connection.call("RPUSH", key, *[JOB] * 50)
        if isinstance(reply, wire.ReplyError):
            return accepted, reply
        assert accepted < 100_000, "no job was refused"


class SharedCase(CacheCase):
    def select(self, server, db):
        connection = self.enterContext(server.connect())
        self.assertEqual(connection.call("SELECT", db), b"OK")
        return connection

    def place(self, cluster, db):
        """Returns the coordinator of the database, and all nodes that store it."""
        by_id = {node.info("server")["node_id"]: node for node in cluster.nodes}
        with cluster.nodes[0].connect() as connection:
            connection.call("SELECT", db)
            places = as_map(connection.call("DYN.PREFLIST", "k"))
        return by_id[places["coordinator"]], [by_id[node[0].decode()] for node in places["nodes"]]


class AcrossCoordinators(SharedCase):
    """The coordinator of the sessions is a mere replica of the pages, whose own coordinator has room."""

    SESSIONS = 4000

    def databases(self, cluster):
        places = {db: self.place(cluster, db) for db in range(1, 16)}
        for sessions, pages in itertools.permutations(places, 2):
            if places[sessions][0] in places[pages][1] and places[pages][0] not in places[sessions][1]:
                return sessions, pages
        raise AssertionError("no two databases are placed like that")

    def sessions_survive(self, rounds=25, **directives):
        cluster = self.start(nodes=5, **directives)
        # A node that still catches up with another asks for no evictions.
        wait_until("ready nodes", lambda: all(readiness(node) == "ready" for node in cluster.nodes))
        sessions, pages = self.databases(cluster)
        reader, writer = self.select(cluster, sessions), self.select(cluster, pages)
        store(reader, range(self.SESSIONS), 1000)
        for turn in range(rounds):
            alive = reader.call("TOUCH", *[f"k{number}" for number in range(self.SESSIONS)])
            store(writer, range(100 * turn, 100 * turn + 100), 20_000)
            time.sleep(0.15)
        self.assertGreater(alive, 0.97 * self.SESSIONS)
        self.assertGreater(total(cluster, "evicted_keys"), 500)
        return cluster, pages

    def test_in_memory(self):
        cluster, pages = self.sessions_survive(maxmemory="20mb", maxmemory_policy="allkeys-lru")
        self.assertGreater(total(cluster, "eviction_requests"), 500)
        self.assertGreater(used(self.place(cluster, pages)[0], pages), 10 * MIB)

    def test_on_disk(self):
        self.sessions_survive(50, maxmemory="20mb", max_disk="64mb", maxmemory_policy="allkeys-adaptive")

    def test_the_coordinator_keeps_keys_that_the_replica_takes_for_unused(self):
        # The decay at a full minute would undo the one use that the test gives the keys.
        lfu = {"maxmemory_policy": "allkeys-lfu", "lfu_decay_time": 0}
        cluster = self.start(nodes=3, coordinators="spread", maxmemory="40mb", **lfu)
        coordinator, _ = self.place(cluster, 1)
        connection = self.select(coordinator, 1)
        store(connection, range(8000), 2000)
        self.assertEqual(connection.call("TOUCH", *[f"k{number}" for number in range(1000)]), 1000)
        time.sleep(1)  # Until then the keys count as just written.
        replica = next(node for node in cluster.nodes if node is not coordinator)
        replica.stop()  # It forgets which keys were used.
        replica.start()
        cluster.wait_until_up()
        wait_until("all keys in memory", lambda: replica.info("memory")["cold_keys"] == "0")
        self.assertEqual(self.select(replica, 0).call("CONFIG", "SET", "maxmemory", "10mb", "NODES", "LOCAL"), b"OK")
        wait_until("room", lambda: used(replica, 1) < 9.5 * MIB)
        self.assertEqual(existing(connection, range(1000)), 1000)
        self.assertGreater(connection.call("DBSIZE"), 3300)
        self.assertGreater(int(replica.info("stats")["eviction_requests_vetoed"]), 100)


class InOneDatabase(SharedCase):
    def test_single_writes_evict_no_hot_key_although_half_of_the_keys_are_hot(self):
        server = self.start(maxmemory="8mb", maxmemory_policy="allkeys-lfu", lfu_decay_time=0)
        connection = self.select(server, 0)
        store(connection, range(2000), 100)
        self.assertEqual(connection.call("TOUCH", *[f"k{number}" for number in range(2000)]), 2000)
        for number in range(2000, 8000):
            store(connection, [number], 3000)
        self.assertGreater(int(server.info("stats")["evicted_keys"]), 3000)
        self.assertGreater(existing(connection, range(2000)), 1995)


class AcrossShards(SharedCase):
    def test_a_cache_on_disk_evicts_on_the_shard_with_the_colder_keys(self):
        server = self.start(threads=2, maxmemory="24mb", max_disk="64mb", maxmemory_policy="allkeys-lru")
        sessions, pages = self.select(server, 1), self.select(server, 2)
        store(sessions, range(2000), 1000)
        for turn in range(40):
            store(pages, range(100 * turn, 100 * turn + 100), 20_000)
            replies = sessions.pipeline([("SET", f"k{number}", "s" * 1000, "XX") for number in range(2000)])
            time.sleep(0.1)
        self.assertGreater(replies.count(b"OK"), 1940)
        self.assertGreater(int(figures(server, 2)["evicted_keys"]), 500)

    def test_a_shard_without_writes_gives_up_its_old_keys(self):
        server = self.start(threads=2, maxmemory="8mb", max_disk="64mb", maxmemory_policy="allkeys-lru")
        old, new = self.select(server, 1), self.select(server, 2)
        store(old, range(3000), 12_000)
        time.sleep(3)
        for first in range(0, 8000, 200):
            store(new, range(first, first + 200), 12_000)
            time.sleep(0.1)
        self.assertLess(old.call("DBSIZE"), 1000)
        self.assertGreater(new.call("DBSIZE"), 3000)
        self.assertLess(server.disk_bytes(), 1.1 * 64 * MIB)


class DatabaseLimits(SharedCase):
    LIMITS = "1 6mb allkeys-adaptive 2 4mb noeviction"

    def shared(self, **more):
        directives = {"maxmemory": "20mb", "maxmemory_policy": "allkeys-lru", "database_maxmemory": self.LIMITS}
        return self.start(**{**directives, **more})

    def test_each_database_keeps_to_its_own_limit(self):
        for threads, persistence in (1, "no"), (3, "yes"):
            with self.subTest(threads=threads):
                server = self.shared(threads=threads, persistence=persistence)
                rest, cache, queue = (self.select(server, db) for db in range(3))
                store(cache, range(1000), 2000)
                queue.call("RPUSH", "jobs", *[JOB] * 100)
                store(rest, range(15_000), 2000)
                self.assertEqual((cache.call("DBSIZE"), queue.call("LLEN", "jobs")), (1000, 100))
                self.assertTrue(6 * MIB < used(server, 0) < 10.5 * MIB, used(server, 0))

                kept = rest.call("DBSIZE")
                store(cache, range(15_000), 2000)
                accepted, refusal = push_until_refused(queue)
                self.assertRegex(refusal, "^OOM .*'database-maxmemory'")
                self.assertAlmostEqual(used(server, 1) / MIB, 6, delta=0.3)
                self.assertAlmostEqual(used(server, 2) / MIB, 4, delta=0.3)
                self.assertGreater(rest.call("DBSIZE"), 0.95 * kept)
                self.assertEqual(queue.call("LLEN", "jobs"), accepted + 100)
                self.assertEqual(figures(server, 2)["evicted_keys"], "0")

    def test_a_full_database_refuses_what_adds_to_it_until_it_has_room(self):
        for threads in 1, 3:
            with self.subTest(threads=threads):
                server = self.shared(threads=threads)
                rest, queue = self.select(server, 0), self.select(server, 2)
                push_until_refused(queue)
                self.assertEqual(rest.call("SET", "k", "v"), b"OK")
                script = "redis.call('SELECT', 2) return redis.call('SET', 'k', 'v')"
                for words in ("MOVE", "k", 2), ("COPY", "k", "k", "DB", 2), ("EVAL", script, 0):
                    self.assertRegex(rest.call(*words), "OOM ", words)
                self.assertEqual((rest.call("GET", "k"), queue.call("DBSIZE")), (b"v", 1))
                code, text = status_tool(f"redis://{server.host}:{server.port}")
                self.assertEqual(code, 1, text)
                self.assertIn("Database 2 has reached its limit of 4", text)
                self.assertEqual(len(queue.call("LPOP", "jobs", 500)), 500)
                wait_until("room", lambda: queue.call("SET", "k", "v") == b"OK")  # noqa: B023

    def test_the_limit_of_database_0_covers_all_threads(self):
        server = self.start(threads=4, persistence="no", database_maxmemory="0 4mb noeviction")
        connection = self.select(server, 0)
        push_until_refused(connection, "{one slot}")
        self.assertAlmostEqual(used(server, 0) / MIB, 4, delta=0.3)
        connection.call("CONFIG", "SET", "database-maxmemory", "0 4mb allkeys-lru")
        connection.call("FLUSHDB")
        store(connection, range(10_000), 1000)
        self.assertAlmostEqual(used(server, 0) / MIB, 4, delta=0.5)

    def test_a_queue_loses_no_job_beside_an_overflowing_cache_and_through_a_failover(self):
        cluster = self.start(nodes=3, maxmemory="20mb", maxmemory_policy="allkeys-lru")
        self.assertEqual(self.select(cluster, 0).call("CONFIG", "SET", "database-maxmemory", self.LIMITS), b"OK")
        coordinator, _ = self.place(cluster, 2)
        survivor = next(node for node in cluster.nodes if node is not coordinator)
        rest, cache, queue = (self.select(survivor, db) for db in range(3))
        for turn in range(3):
            store(queue, range(500 * turn, 500 * turn + 500), 1000)
            for connection in rest, cache:
                store(connection, range(4000 * turn, 4000 * turn + 4000), 4000)
            if turn == 0:
                coordinator.kill()
            if turn == 1:
                coordinator.start()
                cluster.wait_until_up()
        self.assertGreater(total(cluster, "evicted_keys"), 4000)
        self.assertEqual(existing(self.select(coordinator, 2), range(1500)), 1500)
        self.assertRegex(push_until_refused(queue)[1], "^OOM")

    def test_the_keys_stay_in_memory_while_those_of_other_databases_move_to_disk(self):
        server = self.shared(maxmemory_policy="noeviction")
        store(self.select(server, 2), range(3000), 1000)
        store(self.select(server, 0), range(15_000), 2000)
        before = used(server, 2)
        self.assertGreater(before, 3000 * 1000)
        server.stop()
        server.start()
        wait_until("the keys in memory", lambda: used(server, 2) > 0.99 * before)
        self.assertEqual(self.select(server, 0).call("DBSIZE"), 15_000)
        self.assertRegex(push_until_refused(self.select(server, 2))[1], "^OOM")

    def test_a_database_that_fills_is_compressed_although_the_node_has_no_limit(self):
        options = [("database-maxmemory", "1 16mb allkeys-lru")]
        server = self.enterContext(Server(compat_case.binary(), options=options))
        self.select(server, 1).pipeline([("SET", f"k{number}", f"page {number} " * 200) for number in range(4000)])
        wait_until("compression", lambda: used(server, 1) < 5 * MIB)

    def test_a_limit_follows_swapdb(self):
        server = self.shared()
        connection = self.select(server, 5)
        self.assertEqual(connection.call("SWAPDB", 2, 5), b"OK")
        self.assertRegex(push_until_refused(connection)[1], "^OOM")
        wanted = f"1 {6 * MIB} allkeys-adaptive 5 {4 * MIB} noeviction".encode()
        self.assertEqual(connection.call("CONFIG", "GET", "database-maxmemory")[1], wanted)
        self.assertEqual(connection.call("CONFIG", "SET", "database-maxmemory", "5 8mb noeviction"), b"OK")
        self.assertEqual(figures(server, 5)["maxmemory"], str(8 * MIB))
        server.stop()
        server.start()
        self.assertEqual(self.select(server, 0).call("CONFIG", "GET", "database-maxmemory")[1], wanted)

    def test_each_database_has_its_own_policy_and_figures(self):
        server = self.start(database_maxmemory="1 6mb allkeys-lfu")
        rest, cache = self.select(server, 0), self.select(server, 1)
        for connection in rest, cache:
            connection.call("SET", "k", "v")
        self.assertEqual(cache.call("OBJECT", "FREQ", "k"), 5)
        self.assertIsInstance(rest.call("OBJECT", "FREQ", "k"), wire.ReplyError)
        rest.call("CONFIG", "RESETSTAT")
        cache.pipeline([("GET", "k"), ("GET", "k"), ("GET", "absent")])
        store(cache, range(5000), 2000)
        line = figures(server, 1)
        self.assertEqual([line[name] for name in ("maxmemory_policy", "keyspace_hits", "keyspace_misses")],
                         ["allkeys-lfu", "2", "1"])
        self.assertEqual(int(line["evicted_keys"]), 5001 - cache.call("DBSIZE"))
        self.assertEqual(figures(server, 0)["keyspace_hits"], "0")
        shown = as_map(as_map(rest.call("DYN.STATUS", 0))["databases"][1])
        self.assertEqual([shown[name] for name in ("db", "maxmemory-bytes", "hits")], [1, 6 * MIB, 2])
        cache.call("FLUSHDB")
        self.assertLess(used(server, 1), 1000)

    def test_limits_that_cannot_be_kept_are_refused(self):
        connection = self.select(self.shared(), 0)
        for value, reason in (
            ("1 15mb allkeys-lru 2 6mb noeviction", "add up to 21"), ("16 1mb noeviction", "no database 16"),
            ("1 0 noeviction", "the limit"), ("1 1mb lru", "the policy"), ("x 1mb noeviction", "the database"),
            ("1 1mb", "triples"),
        ):
            self.assertIn(reason, connection.call("CONFIG", "SET", "database-maxmemory", value))
        self.assertIn("add up to", connection.call("CONFIG", "SET", "maxmemory", "9mb"))
        self.assertIn("region", connection.call("CONFIG", "SET", "region", "eu"))
        held = self.select(self.start(hold_data_format="yes"), 0)
        self.assertIn("hold-data-format", held.call("CONFIG", "SET", "database-maxmemory", self.LIMITS))
        member = self.start(nodes=2, hold_data_format="yes").nodes[0]
        member.stop()
        member.configure("database-maxmemory", self.LIMITS)
        with self.assertRaisesRegex(ServerFailed, "database-maxmemory needs all nodes to be upgraded"):
            member.start()
        with self.assertRaisesRegex(ServerFailed, "add up to"):
            self.shared(maxmemory="8mb")

    def test_status_names_a_node_that_is_too_small_for_the_limits(self):
        cluster = self.start(nodes=3)
        first, _, small = cluster.nodes
        self.select(small, 0).call("CONFIG", "SET", "maxmemory", "8mb", "NODES", "LOCAL")
        self.assertEqual(self.select(first, 0).call("CONFIG", "SET", "database-maxmemory", self.LIMITS), b"OK")
        _, text = status_tool(f"redis://{first.host}:{first.port}")
        self.assertIn(f"The limits of the databases exceed the maxmemory of {small.host}:{small.port}", text)


if __name__ == "__main__":
    compat_case.main()
