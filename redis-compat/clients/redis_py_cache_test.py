#!/usr/bin/env python3
"""The client-side cache of redis-py, which refuses servers that report a version below 7.4.

Debian 12's redis-py has no such cache. So this program installs a newer one from conda-forge, once,
into the user's cache directory, and runs again with it. It is skipped where micromamba is missing.
"""

import pathlib
import sys
from collections.abc import Callable
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, conda_forge
from harness.waiting import wait_until

INVALIDATED_WITHIN_S = 30
KEYS = [f"key:{number}" for number in range(12)]  # enough for every node to coordinate some


class ClientSideCache(compat_case.ServerCase):
    """In a cluster, the reader and the writer are connected to different nodes."""

    def setUp(self) -> None:
        import redis
        from redis.cache import CacheConfig

        super().setUp()
        self.node = self.server.one_node()
        self.reader: Any = redis.Redis(self.node.host, self.node.port, protocol=3, cache_config=CacheConfig())
        self.addCleanup(self.reader.close)
        self.writer = self.server.connect()
        self.addCleanup(self.writer.close)

    def assert_becomes(self, read: Callable[[], object], expected: object) -> None:
        wait_until(repr(expected), lambda: read() == expected, INVALIDATED_WITHIN_S, details=read)
        self.assertEqual(read(), expected)

    def test_a_repeated_read_does_not_reach_the_server(self) -> None:
        self.writer.call("SET", "key", "value")
        self.assertEqual(self.reader.get("key"), b"value")
        before = int(self.node.info("stats")["total_commands_processed"])
        for _ in range(100):
            self.assertEqual(self.reader.get("key"), b"value")
        self.assertLess(int(self.node.info("stats")["total_commands_processed"]), before + 50)

    def test_a_change_by_another_client_is_seen(self) -> None:
        # redis-py does not cache the absence of a key, so the first round only creates the keys.
        for value in (b"first", b"second", b"third"):
            for key in KEYS:
                self.assertNotEqual(self.reader.get(key), value)
                self.writer.call("SET", key, value)
                self.assert_becomes(lambda: self.reader.get(key), value)

    def test_its_own_transaction_is_seen(self) -> None:
        for key in KEYS:
            self.writer.call("SET", key, 0)
            self.assertEqual(self.reader.get(key), b"0")
            self.assertEqual(self.reader.pipeline().get(key).incr(key).execute(), [b"0", 1])
            self.assert_becomes(lambda: self.reader.get(key), b"1")

    def test_expiry_is_seen(self) -> None:
        self.writer.call("HSET", "hash", "field", "value")
        self.assertEqual(self.reader.hgetall("hash"), {b"field": b"value"})
        self.writer.call("PEXPIRE", "hash", 500)
        self.reader.hgetall("hash")  # PEXPIRE has invalidated the key, so this caches it again.
        self.assert_becomes(lambda: self.reader.hgetall("hash"), {})

    def test_a_flush_is_seen(self) -> None:
        self.writer.call("SET", "key", "value")
        self.assertEqual(self.reader.get("key"), b"value")
        self.writer.call("FLUSHALL")
        self.assert_becomes(lambda: self.reader.get("key"), None)


if __name__ == "__main__":
    conda_forge.run_with_python("redis-py", "redis-py>=5.1")
    compat_case.main()
