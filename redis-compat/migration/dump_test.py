#!/usr/bin/env python3
"""Values go from Redis to the server under test and back: DUMP there, RESTORE here, Redis's own
MIGRATE, and a whole dump.rdb that a new node finds. Needs redis-server."""

import contextlib
import pathlib
import random
import subprocess
import sys
import tempfile
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module

KEY, COPY = "{k}", "{k}copy"
SIZES = (0, 1, 20, 21, 63, 64, 16383, 16384, 1 << 20)
LIBRARY = "#!lua name=l\nredis.register_function('f', function() return 'called' end)"
NUMBERS = (0, -1, 127, -128, 32767, -32769, 1 << 31, -(1 << 63), "007", "-0")


def commands():
    """One command for each kind of value, and how to read what it made."""
    noise = random.Random(1)
    texts = [*NUMBERS, *("x" * size for size in SIZES), *(noise.randbytes(size) for size in SIZES)]
    for text in texts:
        yield ("SET", KEY, text), ("GET",)
    for fields in (1, 128, 129, 20000):
        pairs = [word for i in range(fields) for word in (f"field{i}", i)]
        yield ("HSET", KEY, *pairs), ("HGETALL",)
    yield ("HSET", KEY, "", "", "1", 2, "long", "y" * 1000, "noise", noise.randbytes(1000)), ("HGETALL",)
    for size in (1, 129, 20000):
        yield ("RPUSH", KEY, *range(size)), ("LRANGE", 0, -1)
        yield ("SADD", KEY, *range(size)), ("SMEMBERS",)
        yield ("SADD", KEY, *(f"member{i}" for i in range(size))), ("SMEMBERS",)
        scores = [word for i in range(size) for word in (i / 8, f"member{i}")]
        yield ("ZADD", KEY, *scores), ("ZRANGE", 0, -1, "WITHSCORES")
    yield ("XADD", KEY, "5-1", "field", "value", "", noise.randbytes(1000)), ("XRANGE", "-", "+")
    for size in (122, 16377, 16378, 16379):  # where a listpack counts with one byte more
        yield ("RPUSH", KEY, "x" * size, "y"), ("LRANGE", 0, -1)
        yield ("XADD", KEY, "5-1", "field", "x" * size, "y", "z"), ("XRANGE", "-", "+")


def read(connection, key, how):
    """The value; of a hash and a set without the order, which is nobody's business."""
    answer = connection.call(how[0], key, *how[1:])
    if how[0] == "HGETALL":
        return dict(zip(answer[::2], answer[1::2]))
    return sorted(answer) if how[0] == "SMEMBERS" else answer


class Dump(compat_case.ServerCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.redis = server_module.Server("redis-server")
        cls.addClassCleanup(cls.redis.close)
        cls.redis.start()

    def setUp(self):
        super().setUp()
        self.here, self.there = self.server.connect(), self.redis.connect()
        self.addCleanup(self.here.close)
        self.addCleanup(self.there.close)
        self.there.call("FLUSHALL")

    def check(self, source, target):
        for command, how in commands():
            with self.subTest(command=str(command)[:100]):
                source.call("DEL", KEY)
                source.call(*command)
                value = read(source, KEY, how)
                payload = source.call("DUMP", KEY)
                self.assertEqual(target.call("RESTORE", COPY, 0, payload, "REPLACE"), b"OK")
                self.assertEqual(read(target, COPY, how), value)

    def test_redis_restores_what_was_dumped_here(self):
        self.check(self.here, self.there)

    def test_what_redis_dumped_is_restored_here(self):
        self.check(self.there, self.here)
        self.there.call("CONFIG", "SET", "rdbcompression", "no")
        self.check(self.there, self.here)

    def test_redis_cli_fetches_all_keys(self):
        """Several at once, and Redis loads what came."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        value = random.Random(1).randbytes(1 << 20).hex()
        self.here.pipeline([("SET", f"k{i}", value[i:]) for i in range(20)])
        port = str(self.server.one_node().port)
        files = [folder / name for name in ("dump.rdb", "another.rdb")]
        fetching = [subprocess.Popen(["redis-cli", "-p", port, "--rdb", file]) for file in files]
        self.assertEqual([process.wait(60) for process in fetching], [0, 0])
        self.assertGreater(files[1].stat().st_size, 20 << 20)
        with server_module.Server(
            "redis-server", directory=str(folder), options=[("appendonly", "no")]
        ) as redis:
            with redis.connect() as connection:
                for number in range(20):
                    self.assertEqual(connection.call("GET", f"k{number}"), value[number:].encode())

    def test_functions_go_both_ways(self):
        for source, target in ((self.here, self.there), (self.there, self.here)):
            source.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)
            payload = source.call("FUNCTION", "DUMP")
            self.assertEqual(target.call("FUNCTION", "RESTORE", payload, "FLUSH"), b"OK")
            self.assertEqual(target.call("FCALL", "f", 0), b"called")
            target.call("FUNCTION", "FLUSH")

    def test_redis_migrates_keys_to_here(self):
        self.there.call("SET", KEY, "text", "PX", 100000)
        self.there.call("HSET", COPY, "f", "v")
        migrated = self.there.call(
            "MIGRATE", "127.0.0.1", self.server.port, "", 0, 5000, "KEYS", KEY, COPY
        )
        self.assertEqual(migrated, b"OK")
        self.assertEqual(self.there.call("DBSIZE"), 0)
        self.assertEqual(self.here.call("GET", KEY), b"text")
        self.assertGreater(self.here.call("PTTL", KEY), 90000)
        self.assertEqual(self.here.call("HGET", COPY, "f"), b"v")

    def test_redis_loads_what_was_saved_here(self):
        values = {}
        for number, (command, how) in enumerate(commands()):
            key = f"key{number}"
            self.here.call(command[0], key, *command[2:])
            values[key] = (how, read(self.here, key, how))
        self.here.call("MSET", *(word for i in range(5000) for word in (f"n{i}", i)))
        self.here.call("PEXPIRE", "n0", 10**8)
        self.here.call("SELECT", 3)
        self.here.call("SET", "other", "database")
        self.here.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)
        self.assertEqual(self.here.call("SAVE"), b"OK")
        dump = pathlib.Path(self.server.one_node().directory, "dump.rdb").read_bytes()
        directory = self.enterContext(tempfile.TemporaryDirectory())
        pathlib.Path(directory, "dump.rdb").write_bytes(dump)
        options = [("appendonly", "no")]
        redis = server_module.Server("redis-server", directory=directory, options=options)
        self.addCleanup(redis.close)
        there = self.enterContext(redis.start().connect())
        self.assertEqual(there.call("DBSIZE"), len(values) + 5000)
        for key, (how, value) in values.items():
            self.assertEqual(read(there, key, how), value)
        self.assertGreater(there.call("PTTL", "n0"), 10**7)
        self.assertEqual(there.call("PTTL", "n1"), -1)
        there.call("SELECT", 3)
        self.assertEqual(there.call("GET", "other"), b"database")
        self.assertEqual(there.call("FCALL", "f", 0), b"called")


class DumpFile(unittest.TestCase):
    """An empty node starts where a dump.rdb of Redis lies."""

    KEYS = 20000

    @classmethod
    def setUpClass(cls):
        with server_module.Server("redis-server") as redis, redis.connect() as there:
            cls.values = {}
            for number, (command, how) in enumerate(commands()):
                key = f"key{number}"
                there.call(command[0], key, *command[2:])
                cls.values[key] = (how, read(there, key, how))
            for first in range(0, cls.KEYS, 1000):
                words = [word for i in range(first, first + 1000) for word in (f"n{i}", i)]
                there.call("MSET", *words)
            there.call("SET", "expiring", "v", "PX", 10**8)
            there.call("SET", "gone", "v", "PX", 1)
            there.call("SELECT", 3)
            there.call("SET", "other", "database")
            there.call("FUNCTION", "LOAD", LIBRARY)
            there.call("SAVE")
            cls.dump = pathlib.Path(redis.directory, "dump.rdb").read_bytes()

    def node(self, dump):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        pathlib.Path(directory, "dump.rdb").write_bytes(dump)
        node = compat_case.new_server(directory)
        self.addCleanup(node.close)
        return node

    def when_loaded(self, node):
        connection = self.enterContext(node.connect())
        while str(connection.call("GET", "none")).startswith("LOADING"):
            time.sleep(0.01)
        return connection

    def check(self, connection):
        self.assertEqual(connection.call("DBSIZE"), len(self.values) + self.KEYS + 1)
        for key, (how, value) in self.values.items():
            self.assertEqual(read(connection, key, how), value)
        self.assertEqual(connection.call("GET", f"n{self.KEYS - 1}"), b"%d" % (self.KEYS - 1))
        self.assertGreater(connection.call("PTTL", "expiring"), 10**7)
        connection.call("SELECT", 3)
        self.assertEqual(connection.call("GET", "other"), b"database")
        connection.call("SELECT", 0)
        self.assertEqual(connection.call("FCALL", "f", 0), b"called")

    def test_it_has_the_keys_and_keeps_what_becomes_of_them(self):
        node = self.node(self.dump).start()
        connection = self.when_loaded(node)
        self.check(connection)
        connection.call("SET", "key0", "new")
        connection.call("DEL", "key1")
        node.stop()
        connection = self.when_loaded(node.start())
        self.assertEqual(connection.call("MGET", "key0", "key1"), [b"new", None])

    def is_cut_off(self, node):
        """Starts the node and kills it while it loads, unless it was quicker."""

        def start():
            with contextlib.suppress(server_module.ServerFailed):
                node.start()

        mark = pathlib.Path(node.directory, "dump-load")
        starter = threading.Thread(target=start)
        starter.start()
        while starter.is_alive() and not mark.exists():
            time.sleep(0.001)
        node.kill()
        starter.join()
        return mark.exists()

    def test_a_load_that_was_cut_off_begins_anew(self):
        nodes = (self.node(self.dump) for _ in range(20))
        node = next(node for node in nodes if self.is_cut_off(node))
        self.check(self.when_loaded(node.start()))

    def test_a_damaged_file_ends_the_node(self):
        dump = bytearray(self.dump)
        dump[len(dump) // 2] ^= 1
        node = self.node(dump)
        with contextlib.suppress(server_module.ServerFailed):  # perhaps before it answered a PING
            node.start()
        self.assertNotEqual(node.process.wait(30), 0)
        self.assertIn("Can't load", node.log())


if __name__ == "__main__":
    compat_case.main()
