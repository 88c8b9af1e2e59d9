#!/usr/bin/env python3
"""Other servers get keys in their own dialect: from --import and MIGRATE, and in the dump that replaces their files.

RealServers needs Redis 8.8 and Valkey 9.1, which the variables REDIS88 and VALKEY91 name. Without them, it installs the
servers from conda-forge."""

import os
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, conda_forge, wire
from harness.mock_server import MockServer, encoded
from harness.replication_case import call, url
from harness.waiting import wait_until
from migration.copying_test import CopyingCase, run_all
from migration.dump_test import LIBRARY

EXPIRY_MS = 4_000_000_000_000
# A collection with this many elements is written in pieces.
LARGE = 20_000


def expiring_hash(key, size):
    fields = [word for number in range(size) for word in (number, "v" * 40)]
    return [("HSET", key, *fields), ("HPEXPIREAT", key, EXPIRY_MS, "FIELDS", 1, 1)]


def stream(key, size):
    return [*(("XADD", key, f"{number + 1}-1", "field", "v" * 40) for number in range(size)),
            ("XGROUP", "CREATE", key, "group", 0), ("XGROUP", "CREATECONSUMER", key, "group", "idle"),
            ("XREADGROUP", "GROUP", "group", "busy", "COUNT", 3, "STREAMS", key, ">")]


class DialectCase(CopyingCase):
    def run_checked(self, server, commands):
        self.assertEqual([reply for reply in run_all(server, *commands) if isinstance(reply, wire.ReplyError)], [])

    def check_expiring_fields_arrive(self, target, entrance):
        """`entrance` is the server through which `target` is written."""
        node = self.node()
        self.run_checked(node, [*expiring_hash("small", 2), *expiring_hash("large", LARGE), ("SET", "plain", 1)])
        migrate = ("MIGRATE", "127.0.0.1", entrance.port, "", 0, 5000, "KEYS", "small", "large", "plain")
        for transfer in (lambda: self.copy(node, entrance), lambda: self.assertEqual(call(node, *migrate), b"OK")):
            call(target, "FLUSHALL")
            transfer()
            self.assertEqual(run_all(target, ("DBSIZE",), ("HLEN", "small"), ("HLEN", "large")), [3, 2, LARGE])
            for key in ("small", "large"):
                self.assertEqual(call(target, "HPEXPIRETIME", key, "FIELDS", 2, 0, 1), [-1, EXPIRY_MS])


class StandIn(DialectCase):
    def test_expiring_fields_reach_a_server_that_refuses_the_versions_of_redis(self):
        target = self.node()

        def answer(name, arguments):
            if name == "DYN.RESTORE" or (name == "RESTORE" and 12 <= arguments[2][-10] < 80):
                return b"-ERR refused as in Valkey\r\n"
            reply = call(target, name, *arguments)
            return b"+OK\r\n" if reply == b"OK" else encoded(reply)

        self.check_expiring_fields_arrive(target, MockServer(self, answer))


class RealServers(DialectCase):
    def valkey(self):
        return os.environ.get("VALKEY91") or conda_forge.program("valkey-9.1", "valkey-server", "valkey-server=9.1")

    def redis_8(self):
        return os.environ.get("REDIS88") or conda_forge.program("redis-8.8", "redis-server", "redis-server=8.8")

    def start_from(self, binary, dump, as_base=False):
        """Starts a server from a dump, or from an append-only file that has the dump as its base."""
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        if as_base:
            (directory / "appendonlydir").mkdir()
            (directory / "appendonlydir/appendonly.aof.manifest").write_text("file base.rdb seq 1 type b\n")
        (directory / ("appendonlydir/base.rdb" if as_base else "dump.rdb")).write_bytes(dump)
        server = self.start(binary, directory=str(directory), options=[("appendonly", "yes" if as_base else "no")])
        wait_until("the load has ended", lambda: isinstance(call(server, "DBSIZE"), int))
        return server

    def saved(self, server):
        self.assertEqual(call(server, "SAVE"), b"OK")
        return pathlib.Path(server.directory, "dump.rdb").read_bytes()

    def check_the_dump_goes_back(self, binary, commands):
        """Returns the servers that have started from Quorate's dump."""
        first = self.start(binary)
        self.run_checked(first, [*stream("stream", 5), *stream("long stream", LARGE), ("ZADD", "zset", "-inf", "a"),
                                 ("FUNCTION", "LOAD", LIBRARY), *commands])
        original = self.saved(first)
        node = self.start_from(compat_case.binary(), original)
        for server in (first, node):
            call(server, "SET", "later", 1)
        dump = self.saved(node)
        self.assertEqual(dump[:9], original[:9])
        servers = [self.start_from(binary, dump, as_base) for as_base in (False, True)]
        for server in servers:
            self.assert_succeeds("--compare", url(first), url(server))
            for key in ("stream", "long stream"):
                self.assertEqual(self.describe(server, key), self.describe(first, key))
        return servers

    def describe(self, server, key):
        words = call(server, "XINFO", "STREAM", key, "FULL")
        return {name: value for name, value in zip(words[::2], words[1::2]) if not name.startswith(b"radix")}

    def test_redis_7_starts_from_the_dump(self):
        self.check_the_dump_goes_back("redis-server", [])

    def test_valkey_starts_from_the_dump(self):
        self.check_the_dump_goes_back(self.valkey(), [*expiring_hash("small", 2), *expiring_hash("large", LARGE)])

    def test_redis_8_starts_from_the_dump_and_knows_its_idempotent_ids(self):
        additions = [("XADD", key, "IDMP", "producer", "id", "*", "f", "v") for key in ("stream", "long stream")]
        commands = [*expiring_hash("large", LARGE), ("ARSET", "array", 5, "v"),
                    ("XCFGSET", "stream", "IDMP-DURATION", 999),
                    *additions, *(("XNACK", "stream", "group", "FAIL", "IDS", 1, entry) for entry in ("3-1", "1-1"))]
        for server in self.check_the_dump_goes_back(self.redis_8(), commands):
            self.run_checked(server, additions)
            self.assertEqual(run_all(server, ("XLEN", "stream"), ("XLEN", "long stream")), [6, LARGE + 1])

    def test_expiring_fields_reach_valkey(self):
        valkey = self.start(self.valkey())
        self.check_expiring_fields_arrive(valkey, valkey)


if __name__ == "__main__":
    compat_case.main()
