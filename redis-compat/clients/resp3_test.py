#!/usr/bin/env python3
"""RESP3 on the wire, for the client libraries whose Debian versions cannot parse it (redis-py 4.3,
hiredis 0.14).

Checks the types that RESP3 adds and that only they are used after HELLO 3, and back after HELLO 2.
Checks also that an invalidation follows the reply that it makes stale.
"""

import pathlib
import select
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module
from harness import skips
from harness import wire


class Resp3(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.connection = self.server.connect()
        self.addCleanup(self.connection.close)

    def raw(self, *command):
        self.connection.send(*command)
        return self.connection.read_with_bytes()[1]

    def test_hello_switches_both_ways(self):
        greeting = self.connection.call("HELLO", "3", "SETNAME", "tester")
        self.assertIsInstance(greeting, dict)
        self.assertEqual(greeting[b"proto"], 3)
        self.assertEqual(greeting[b"server"], b"redis")
        self.assertEqual(greeting[b"role"], b"master")
        self.assertEqual([module[b"name"] for module in greeting[b"modules"]],
                         [b"ReJSON", b"bf", b"search", b"vectorset", b"timeseries"])
        self.assertEqual(self.connection.call("CLIENT", "GETNAME"), b"tester")
        self.assertEqual(self.raw("GET", "none"), b"_\r\n")
        self.assertIsInstance(self.connection.call("HELLO", "2"), list)
        self.assertEqual(self.raw("GET", "none"), b"$-1\r\n")

    def test_refused_versions_change_nothing(self):
        for version in ("1", "4", "x"):
            self.assertIsInstance(self.connection.call("HELLO", version), wire.ReplyError)
            self.assertEqual(self.raw("GET", "none"), b"$-1\r\n")

    def test_nulls(self):
        self.connection.call("HELLO", "3")
        self.assertEqual(self.raw("GET", "none"), b"_\r\n")
        self.assertEqual(self.raw("SET", "none", "v", "XX"), b"_\r\n")
        self.assertEqual(self.raw("MGET", "none", "nothing"), b"*2\r\n_\r\n_\r\n")
        self.assertEqual(self.raw("SET", "k", "v", "GET"), b"_\r\n")
        self.assertEqual(self.raw("COMMAND", "INFO", "nosuch"), b"*1\r\n_\r\n")

    def test_maps_and_sets(self):
        self.connection.call("HELLO", "3")
        self.assertEqual(
            self.raw("CONFIG", "GET", "appendfsync"),
            b"%1\r\n$11\r\nappendfsync\r\n$8\r\neverysec\r\n",
        )
        documentation = self.connection.call("COMMAND", "DOCS", "get")
        self.assertEqual(documentation[b"get"][b"since"], b"1.0.0")
        (description,) = self.connection.call("COMMAND", "INFO", "get")
        self.assertIsInstance(description[2], wire.SetReply)
        self.assertIn(b"readonly", description[2])

    def test_info_is_verbatim_text(self):
        self.connection.call("HELLO", "3")
        raw = self.raw("INFO", "server")
        self.assertEqual(raw[:1], b"=")
        self.assertEqual(raw[raw.index(b"\r\n") + 2 :][:4], b"txt:")

    def test_scan_and_pipelines(self):
        self.connection.call("HELLO", "3")
        replies = self.connection.pipeline(
            [("SET", f"k{i}", i) for i in range(100)] + [("GET", "none")]
        )
        self.assertEqual(replies, [b"OK"] * 100 + [None])
        seen, cursor = set(), b"0"
        while True:
            cursor, keys = self.connection.call("SCAN", cursor, "COUNT", "7")
            seen.update(keys)
            if cursor == b"0":
                break
        self.assertEqual(seen, {b"k%d" % i for i in range(100)})

    def test_errors_stay_simple(self):
        self.connection.call("HELLO", "3")
        self.assertEqual(self.raw("GET"), b"-ERR wrong number of arguments for 'get' command\r\n")

    def test_protocol_is_per_connection(self):
        with self.server.connect(protocol=3) as other:
            self.assertIsNone(other.call("GET", "none"))
            self.assertEqual(self.raw("GET", "none"), b"$-1\r\n")

    def test_hello_and_info_report_the_availability_zone(self):
        if self.server.redis:
            self.skipTest(skips.by_design("Redis has no zones"))
        with server_module.Server(compat_case.binary(), options=[("zone", "rack-1")]) as server:
            with server.connect(protocol=3) as connection:
                self.assertEqual(connection.call("HELLO")[b"availability_zone"], b"rack-1")
                self.assertEqual(connection.call("CONFIG", "SET", "availability-zone", "eu"), b"OK")
                for refused in ("two\r\nlines", "z" * 256):
                    reply = connection.call("CONFIG", "SET", "availability-zone", refused)
                    self.assertIn("must be one line of at most 255 bytes", reply)
                self.assertEqual(connection.call("HELLO")[b"availability_zone"], b"eu")
                self.assertEqual(server.info("server")["availability_zone"], "eu")


class Invalidations(compat_case.ServerCase):
    def setUp(self):
        """Sends no FLUSHALL, whose invalidation a slow replica may deliver later. The tests use different keys."""
        self.connection = self.server.connect()
        self.addCleanup(self.connection.close)

    def test_an_invalidation_follows_the_reply_to_exec(self):
        self.connection.call("HELLO", "3")
        self.connection.call("CLIENT", "TRACKING", "ON")
        for key in (b"k%d" % i for i in range(9)):
            replies = self.connection.pipeline([("MULTI",), ("GET", key), ("INCR", key), ("EXEC",)])
            self.assertEqual(replies[-1], [None, 1])
            self.assertEqual(self.connection.read(), [b"invalidate", [key]])

    def test_an_invalidation_during_xread_is_repeated_after_the_reply(self):
        if self.server.redis:
            self.skipTest(skips.by_design("Redis reads and replies at once, so it has nothing to repeat"))
        invalidation = [b"invalidate", [b"s"]]
        self.connection.call("XADD", "s", "1-0", "f", "v")
        with self.server.connect(protocol=3) as reader:
            reader.call("CLIENT", "TRACKING", "ON", "OPTIN")
            reader.call("CLIENT", "CACHING", "YES")
            reader.send("XREAD", "BLOCK", "0", "STREAMS", "s", "1-0")
            while True:  # until the request has arrived, and so its key is tracked
                self.connection.call("PEXPIRE", "s", "1000000")
                if select.select([reader.socket], [], [], 0.1)[0]:
                    break
            self.assertEqual(reader.read(), invalidation)
            self.connection.call("XADD", "s", "2-0", "f", "v")
            self.assertEqual(reader.read(), {b"s": [[b"2-0", [b"f", b"v"]]]})
            self.assertEqual(reader.read(), invalidation)


if __name__ == "__main__":
    compat_case.main()
