#!/usr/bin/env python3
"""MIGRATE moves keys to a Redis, keeps them if the target fails, and loses no concurrent write. Needs redis-server."""

import os
import pathlib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import server as server_module


class Migrate(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.here, self.other = (self.enterContext(self.server.connect()) for _ in range(2))
        self.target = self.enterContext(server_module.Server("redis-server"))
        self.there = self.enterContext(self.target.connect())
        self.here.call("MSET", "a", 1, "b", 2)

    def migrate(self, key, *options, db=0):
        return self.here.call("MIGRATE", "127.0.0.1", self.target.port, key, db, 20000, *options)

    def stall(self, client, timeout_ms=60000):
        """Starts to migrate the key `a` to a socket of the test, and returns that when it has the RESTORE."""
        with socket.create_server(("127.0.0.1", server_module.free_port())) as listener:
            listener.settimeout(30)
            client.send("MIGRATE", *listener.getsockname(), "a", 0, timeout_ms)
            target = self.enterContext(listener.accept()[0])
        self.assertEqual(target.recv(999), wire.encode("SELECT", 0))
        target.sendall(b"+OK\r\n")
        self.assertIn(b"RESTORE", target.recv(999))
        return target

    def test_keys_move_with_their_times_to_live(self):
        large = os.urandom(5_000_000)
        self.here.pipeline([("SET", "KEYS", large, "EX", 900), ("RPUSH", "l", *range(5000)), ("HSET", "h", "f", "v")])
        self.assertEqual(self.migrate("", "KEYS", "a", "none", "KEYS", "l", "h", db=3), b"OK")
        self.assertEqual(self.other.call("KEYS", "*"), [b"b"])
        found = self.there.pipeline([("SELECT", 3), ("TTL", "a"), ("LLEN", "l"), ("HGET", "h", "f"), ("GET", "KEYS")])
        self.assertEqual(found[1:], [-1, 5000, b"v", large])
        self.assertAlmostEqual(self.there.call("TTL", "KEYS"), 870, delta=30)
        self.assertEqual([self.migrate("a"), self.migrate("", "KEYS")], [b"NOKEY"] * 2)

    def test_it_keeps_its_place_in_a_pipeline_and_uses_the_selected_database(self):
        move = ("MIGRATE", "localhost", self.target.port, "a", 0, 20000)
        self.assertEqual(self.here.pipeline([("SELECT", 2), ("SET", "a", 7), move, ("GET", "a")])[2:], [b"OK", None])
        self.assertEqual([self.there.call("GET", "a"), self.other.call("GET", "a")], [b"7", b"1"])

    def test_a_refused_key_stays_and_the_others_move(self):
        self.assertEqual(self.migrate("a", "COPY"), b"OK")
        self.assertRegex(self.migrate("b", db=99), "DB index is out of range")
        self.assertRegex(self.migrate("", "KEYS", "a", "b"), "^ERR Target instance replied with error: BUSYKEY")
        self.assertEqual(self.here.call("MGET", "a", "b"), [b"1", None])
        self.assertEqual(self.migrate("a", "REPLACE"), b"OK")

    def test_passwords_are_sent_and_not_logged(self):
        self.there.call("ACL", "SETUSER", "u", "on", ">secret2", "+@all", "~*")
        self.there.call("CONFIG", "SET", "requirepass", "secret")
        self.here.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        self.assertRegex(self.migrate("a"), "NOAUTH")
        self.assertRegex(self.migrate("a", "AUTH", "KEYS", "COPY"), "WRONGPASS")
        self.assertEqual([self.migrate("a", "AUTH", "secret"), self.migrate("b", "AUTH2", "u", "secret2")], [b"OK"] * 2)
        log = str(self.here.call("SLOWLOG", "GET", -1))
        self.assertIn("b'AUTH2', b'(redacted)', b'(redacted)'", log)
        self.assertNotIn("secret", log)

    def test_a_write_waits_for_its_key_only_and_is_kept(self):
        target = self.stall(self.here)
        self.assertEqual(self.other.call("INCR", "{a}same slot"), 1)
        self.other.send("APPEND", "a", "new")
        self.assertEqual(self.other.read_to_end(0.2)[0], b"")
        target.sendall(b"+OK\r\n")
        self.assertEqual([self.here.read(), self.other.read(), self.here.call("GET", "a")], [b"OK", 3, b"new"])

    def test_the_key_stays_if_the_target_fails(self):
        for port in (server_module.free_port(), "none"):
            self.assertRegex(self.here.call("MIGRATE", "127.0.0.1", port, "a", 0, 1000), "^IOERR")
        self.stall(self.here, timeout_ms=1000)
        self.assertEqual(self.here.read(), "IOERR error or timeout reading to target instance")
        for reply in (b"", b"HTTP/1.1 400\r\n", b"+" * 9000):
            with self.stall(self.here) as target:
                target.sendall(reply)
            self.assertRegex(self.here.read(), "^IOERR")
        self.assertEqual(self.other.call("INCR", "a"), 2)

    def test_killing_the_client_unlocks_the_key(self):
        self.here.call("CLIENT", "SETNAME", "mover")
        self.stall(self.here)
        self.assertEqual(self.other.call("CLIENT", "KILL", "NAME", "mover", "NODES", "ALL"), 1)
        self.assertEqual(self.other.call("INCR", "a"), 2)

    def test_a_node_stops_in_the_middle_and_keeps_the_key(self):
        with server_module.Server(compat_case.binary()) as node, node.connect() as client:
            client.call("SET", "a", 1)
            self.stall(client)
            node.stop()
            node.start()
            self.assertEqual(self.enterContext(node.connect()).call("GET", "a"), b"1")

    def test_bad_and_forbidden_requests_move_nothing(self):
        for options in (("AUTH",), ("AUTH2", "u"), ("KEYS", "b"), ("OTHER",)):
            self.assertRegex(self.migrate("a", *options), "^ERR")
        move = ("MIGRATE", "127.0.0.1", self.target.port, "a", 0, 1000)
        self.assertRegex(self.here.pipeline([("MULTI",), move, ("EXEC",)])[-1], "^EXECABORT")
        self.assertRegex(self.here.call("EVAL", "return redis.call(unpack(ARGV))", 0, *move), "not allowed")
        self.here.pipeline([("ACL", "SETUSER", "u", "on", "nopass", "+migrate", "~a", "~KEYS"), ("AUTH", "u", "")])
        self.assertRegex(self.migrate("", "KEYS", "b", "KEYS", "a"), "^NOPERM")
        self.assertEqual(self.there.call("DBSIZE"), 0)
        self.assertEqual(self.migrate("", "KEYS", "a"), b"OK")


if __name__ == "__main__":
    compat_case.main()
