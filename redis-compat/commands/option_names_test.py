#!/usr/bin/env python3
"""Keys and values that are named like a command's options are not taken for those options. Needs redis-server."""

import itertools
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import server as server_module

SORT = "store by get limit alpha desc"
GEO = "store storedist count any asc"
STREAM = "streams count block group noack"
LIST, PLACES = "RPUSH {0} 2 1; ", "GEOADD {0} 1 1 {1} 1.1 1 b; "
STREAMS = "XADD {0} 1 f v; XADD {1} 2 f v; "
GROUPS = STREAMS + "XGROUP CREATE {0} {1} 0; XGROUP CREATE {1} {1} 0; "

# Each case runs for every pair of these words.
CASES = [
    (SORT, LIST + "SORT {0} STORE {1}"),
    (SORT, LIST + "SORT {0} STORE {1} ALPHA"),
    (SORT, LIST + "SORT {0} STORE {0} LIMIT 0 1 STORE {1} DESC"),
    (SORT, LIST + "SORT {0} BY {1} GET {0} ALPHA; SORT_RO {0} GET {1} DESC"),
    (SORT, LIST + "MSET w1 5 w2 3; SORT {0} BY w* STORE {1} GET {0} GET # ALPHA"),
    (GEO, PLACES + "GEORADIUS {0} 1 1 99 km STORE {1} ASC"),
    (GEO, PLACES + "GEORADIUS {0} 1 1 1 km STORE first STORE {1} COUNT 1"),
    (GEO, PLACES + "GEORADIUS {0} 1 1 99 km STOREDIST {0} STORE {1} ASC"),
    (GEO, PLACES + "GEORADIUSBYMEMBER {0} {1} 1 km STORE first STOREDIST {1} ASC"),
    (STREAM, STREAMS + "XREAD STREAMS {0} {1} 0 0; XREAD COUNT 1 BLOCK 1 STREAMS {1} 0; XREAD COUNT {0} STREAMS {1} 0"),
    (STREAM, GROUPS + "XREADGROUP GROUP {1} {0} STREAMS {0} {1} > >"),
    (STREAM, GROUPS + "XREADGROUP COUNT 1 NOACK GROUP {1} {0} STREAMS {0} {1} > >"),
    ("left right count", LIST + "LMPOP 2 {1} {0} RIGHT; BLMPOP 1 2 {1} {0} LEFT COUNT 1"),
    ("min max count", "ZADD {0} 1 a 2 b; ZMPOP 2 {1} {0} MAX; BZMPOP 1 2 {1} {0} MIN COUNT 1"),
    ("limit weights withscores", "SADD {0} a b; SINTERCARD 2 {0} {1} LIMIT 1; ZUNIONSTORE {1} 2 {0} {1} WEIGHTS 2 3"),
]


class OptionNames(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.here = self.enterContext(self.server.connect())
        self.redis = self.enterContext(server_module.Server("redis-server"))
        self.there = self.enterContext(self.redis.connect())

    def outcome(self, connection, commands):
        """The replies, and the keys with their lists or sorted sets. The keys are then removed."""
        replies = connection.pipeline(commands)
        keys = sorted(connection.call("KEYS", "*"))
        reads = [read for key in keys for read in (("LRANGE", key, 0, -1), ("ZRANGE", key, 0, -1, "WITHSCORES"))]
        return replies, keys, connection.pipeline([*reads, ("DEL", "none", *keys)])

    def test_commands_do_what_they_do_in_redis(self):
        for words, case in CASES:
            for turn, pair in enumerate(itertools.product(words.split(), repeat=2)):
                commands = [line.split() for line in case.format(*pair).split(";")]
                if turn % 3 == 2 and "COUNT {0}" not in case:
                    commands = [("MULTI",), *commands, ("EXEC",)]
                self.assertEqual(self.outcome(self.here, commands), self.outcome(self.there, commands), commands)

    def test_every_command_with_a_keyword_before_its_keys_has_a_case(self):
        commands = [each for command in self.here.call("COMMAND") for each in command[9] or [command]]
        named = {each[0].decode().upper() for each in commands if "keyword" in str(each[8])}
        covered = {line.split()[0] for _, case in CASES for line in case.split(";")}
        self.assertEqual(named - covered, {"MIGRATE"})

    def test_migrate(self):
        for password, key in itertools.product(("keys", "auth", "auth2", "copy"), repeat=2):
            self.there.call("CONFIG", "SET", "requirepass", password)
            for options in ((key, 0, 9000, "AUTH", password, "REPLACE"),
                            ("", 0, 9000, "AUTH2", "default", password, "KEYS", key, "none")):
                self.here.pipeline([("SET", key, 1), ("SET", "REPLACE", 1)])
                self.assertEqual(self.here.call("MIGRATE", "127.0.0.1", self.redis.port, *options), b"OK")
                self.assertEqual([self.here.call("KEYS", "*"), self.there.call("DEL", key)], [[b"REPLACE"], 1])

    def test_permissions_apply_to_the_key_that_is_written(self):
        self.here.pipeline([("RPUSH", "list", 1), "ACL SETUSER sorter on nopass +sort ~list ~ALPHA".split()])
        with self.server.connect() as sorter:
            sorter.call("AUTH", "sorter", "any")
            refusal = sorter.call("SORT", "list", "STORE", "store", "ALPHA")
        self.assertIsInstance(refusal, wire.ReplyError)
        self.assertIn("NOPERM", refusal)

    def test_keyspace_events(self):
        for node in getattr(self.server, "nodes", [self.server]):
            with node.connect() as connection:
                connection.call("CONFIG", "SET", "notify-keyspace-events", "KA")
        for key, lines, events in (
                ("left", "RPUSH left a b; LMPOP 1 left RIGHT", "rpush rpop"),
                ("min", "ZADD min inf incr 1 a; ZMPOP 1 min MAX", "zadd zpopmax"),
                ("k", "SET k keepttl EX 99; SETEX k 99 keepttl; SET k v KEEPTTL", "set expire set expire set"),
                ("keepttl", "MSETEX 1 keepttl keepttl EX 99", "set expire")):
            with self.server.connect() as listener:
                listener.call("SUBSCRIBE", f"__keyspace@0__:{key}")
                self.here.pipeline([*(line.split() for line in lines.split(";")), ("DEL", key)])
                self.assertEqual(b" ".join(iter(lambda: listener.read()[2], b"del")).decode(), events)


if __name__ == "__main__":
    compat_case.main()
