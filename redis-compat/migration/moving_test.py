#!/usr/bin/env python3
"""A Redis is killed under load, and a server under test starts in its folder: every key, element and
time to live must be there, for each form of its files. Needs redis-server."""

import pathlib
import re
import shutil
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module
from harness.load_generator import LoadClient, LoadGenerator, OnDisconnect
from harness.sample_keys import KEYS, contents, some_commands
from harness.waiting import wait_until

LOAD_S = 0.4
# With "everysec" Redis postpones its writes to the file during an fsync, and a kill loses them.
APPENDFSYNC = "no"
LIBRARY = "#!lua name=l\nredis.register_function('f', function() return 'called' end)"


def change_keys(client: LoadClient) -> None:
    for command in some_commands(client.random):
        client.connection.call(*command)


def persistent_keys(server: server_module.Server) -> int:
    """Returns the number of keys without a time to live, in all databases."""
    counts = re.findall(r"keys=(\d+),expires=(\d+)", str(server.info("keyspace")))
    return sum(int(keys) - int(expires) for keys, expires in counts)


class KilledRedis(unittest.TestCase):
    def folder(self) -> str:
        return self.enterContext(tempfile.TemporaryDirectory())

    def redis(self, folder: str, options: list[tuple[str, str]]) -> server_module.Server:
        redis = server_module.Server("redis-server", appendfsync=APPENDFSYNC, directory=folder, options=options)
        self.addCleanup(redis.close)
        return redis.start()

    def killed(self, options: list[tuple[str, str]], middle: str = "") -> str:
        """The folder of a Redis that was killed under load, with that command on the way."""
        folder = self.folder()
        redis = self.redis(folder, options)
        with redis.connect() as connection:
            connection.call("SELECT", 1)
            connection.call("SET", "s1", "swapped")
            connection.call("SWAPDB", 1, 3)
            connection.call("FUNCTION", "LOAD", LIBRARY)
            connection.call("FLUSHDB")
            with LoadGenerator([redis] * 3, change_keys, on_disconnect=OnDisconnect.STOP):
                time.sleep(LOAD_S / 2)
                wait_until("enough keys", lambda: persistent_keys(redis) > 2 * KEYS)
                if middle:
                    connection.call(middle)
                time.sleep(LOAD_S / 2)
                # The child process of a rewrite would survive the kill and change the folder while it is copied.
                wait_until("rewritten", lambda: redis.info("persistence")["aof_rewrite_in_progress"] == "0")
                redis.kill()
        return folder

    def check(self, folder: str, options: list[tuple[str, str]]) -> None:
        """Both servers have the same, each in a copy of the folder."""
        copy = pathlib.Path(self.folder(), "copy")
        shutil.copytree(folder, copy)
        redis = self.redis(str(copy), options)
        with redis.connect() as connection:
            wait_until("loaded", lambda: redis.info("persistence")["loading"] == "0")
            expected = contents(connection)
        redis.close()
        self.assertGreater(len(expected), KEYS)
        for threads in (1, 2):
            copy = pathlib.Path(self.folder(), "copy")
            shutil.copytree(folder, copy)
            node = server_module.Server(
                compat_case.binary(), directory=str(copy), threads=threads, options=options
            )
            self.addCleanup(node.close)
            connection = self.enterContext(node.start().connect())
            wait_until("loaded", lambda: not str(connection.call("GET", "none")).startswith("LOADING"))
            found = contents(connection)
            self.assertEqual(found.keys(), expected.keys())
            for key, value in expected.items():
                self.assertEqual(found[key], value, key)
            self.assertEqual(connection.call("FCALL", "f", 0), b"called")

    def test_append_only_files(self):
        options = [("appendonly", "yes"), ("aof-timestamp-enabled", "yes")]
        self.check(self.killed(options, "BGREWRITEAOF"), options)

    def test_append_only_files_without_an_rdb_and_with_names_of_their_own(self):
        options = [
            ("appendonly", "yes"),
            ("aof-use-rdb-preamble", "no"),
            ("appenddirname", "aof"),
            ("appendfilename", "my shop.aof"),
        ]
        self.check(self.killed(options, "BGREWRITEAOF"), options)

    def test_the_single_file_of_before_redis_7(self):
        for preamble in ("yes", "no"):
            options = [("appendonly", "yes"), ("aof-use-rdb-preamble", preamble)]
            folder = pathlib.Path(self.killed(options))
            parts = pathlib.Path(folder, "appendonlydir")
            files = sorted(parts.glob("*.aof"), key=lambda path: ".incr." in path.name)
            base = sorted(parts.glob("*.base.*"))
            whole = b"".join(path.read_bytes() for path in base + [f for f in files if f not in base])
            pathlib.Path(folder, "appendonly.aof").write_bytes(whole)
            shutil.rmtree(parts)
            self.check(str(folder), options)

    def test_a_dump(self):
        options = [("appendonly", "no")]
        self.check(self.killed(options, "SAVE"), options)


class Choice(unittest.TestCase):
    """A dump says `old`, younger append-only files say `new`."""

    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        with server_module.Server("redis-server", appendfsync=APPENDFSYNC, directory=self.folder) as redis:
            with redis.connect() as connection:
                connection.call("SET", "stock", "old")
                connection.call("SAVE")
                time.sleep(1.1)
                connection.call("SET", "stock", "new")
            redis.kill()

    def started(self, *options: tuple[str, str]) -> server_module.Server:
        node = server_module.Server(
            compat_case.binary(), directory=self.folder, options=options
        )
        self.addCleanup(node.close)
        return node.start()

    def stock(self, node: server_module.Server) -> bytes:
        with node.connect() as connection:
            wait_until("loaded", lambda: not str(connection.call("GET", "stock")).startswith("LOADING"))
            return connection.call("GET", "stock")

    def test_the_configuration_decides(self):
        self.assertEqual(self.stock(self.started(("appendonly", "no"))), b"old")

    def test_else_the_newer_one_loads_and_the_log_names_the_other(self):
        node = self.started()
        self.assertEqual(self.stock(node), b"new")
        self.assertIn("dump.rdb' also exists, and is not loaded", node.log())

    def test_a_dump_that_lies_alone_loads(self):
        shutil.rmtree(pathlib.Path(self.folder, "appendonlydir"))
        self.assertEqual(self.stock(self.started(("appendonly", "yes"))), b"old")

    def test_a_command_that_was_cut_off(self):
        last = max(pathlib.Path(self.folder, "appendonlydir").glob("*.incr.aof"))
        last.write_bytes(last.read_bytes()[:-3])
        with self.assertRaises(server_module.ServerFailed) as failed:
            node = self.started(("appendonly", "yes"), ("aof-load-truncated", "no"))
            node.process.wait(30)
            raise server_module.ServerFailed(node.log())
        self.assertIn("'aof-load-truncated no'", str(failed.exception))
        node = self.started(("appendonly", "yes"))
        self.assertEqual(self.stock(node), b"old")
        self.assertIn("ends in the middle of a command", node.log())


if __name__ == "__main__":
    compat_case.main()
