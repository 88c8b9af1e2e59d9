#!/usr/bin/env python3
"""LMOVEM, BLMOVEM, SUNIONCARD, SDIFFCARD, and MAXCOUNT and MAXSIZE of XREAD and XREADGROUP. Needs redis-server."""

import itertools
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import server as server_module
from harness.mock_server import MockMaster
from harness.waiting import wait_until

# Keys in one slot, and keys of several shards and nodes.
KEY_SETS = (("{t}a", "{t}b", "{t}c"), ("a", "b", "c"), ("d", "e", "f"))
ENDS = ("LEFT", "RIGHT")


def words(text):
    return text.encode().split()


def ids_of(reply):
    """The first numbers of the IDs of each stream in a reply of XREAD."""
    streams = reply.items() if isinstance(reply, dict) else reply
    return [[int(entry[0].split(b"-")[0]) for entry in entries] for _, entries in streams]


class Case(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.connection = self.enterContext(self.server.connect())
        self.nodes = getattr(self.server, "nodes", [self.server])

    def call(self, line, *more):
        return self.connection.call(*line.split(), *more)

    def in_multi(self, line):
        return self.connection.pipeline([("MULTI",), line.split(), ("EXEC",)])[2][0]

    def in_script(self, line):
        return self.connection.call("EVAL", "return redis.call(unpack(ARGV))", 0, *line.split())

    def block(self, line):
        """Returns a connection that waits in that command."""
        def blocked():
            return sum(int(node.info("clients")["blocked_clients"]) for node in self.nodes)

        before, waiter = blocked(), self.enterContext(self.server.connect())
        waiter.send(*line.split())
        wait_until("the client waits", lambda: blocked() > before)
        return waiter

    def assert_refused(self, lines):
        for line in lines.split(";"):
            self.assertIsInstance(self.call(line), wire.ReplyError, line)


class Lists(Case):
    def test_order(self):
        runs = itertools.cycle((self.call, self.in_multi, self.in_script))
        for (a, b, _), source, target, order in itertools.product(KEY_SETS, ENDS, ENDS, ("OBO", "BULK")):
            moved, kept = (words("1 2"), words("3 4 5")) if source == "LEFT" else (words("4 5"), words("1 2 3"))
            if order == "OBO" and source == target:
                moved.reverse()
            for to, before in ((b, [b"x"]), (a, kept)):
                self.connection.pipeline([("DEL", a, b), ("RPUSH", a, 1, 2, 3, 4, 5), ("RPUSH", b, "x")])
                line = f"LMOVEM {a} {to} {source} {target} COUNT 2 {order}"
                self.assertEqual(next(runs)(line), moved, line)
                self.assertEqual(self.call(f"LRANGE {to} 0 -1"), moved + before if target == "LEFT" else before + moved)
                self.assertEqual(self.call(f"LLEN {a}"), 5 if to == a else 3)

    def test_counts(self):
        for a, b, _ in KEY_SETS:
            self.connection.pipeline([("RPUSH", a, *range(20_003)), ("EXPIRE", a, 999)])
            self.assertEqual(self.call(f"LMOVEM {a} {b} LEFT RIGHT"), [b"0"])
            self.assertEqual(len(self.call(f"BLMOVEM {a} {b} LEFT RIGHT 0 EXACTLY 20000 BULK")), 20_000)
            self.assertIsNone(self.call(f"LMOVEM {a} {b} LEFT RIGHT EXACTLY 3 BULK"))
            for run in (self.in_multi, self.in_script):
                self.assertIsNone(run(f"BLMOVEM {a} {b} LEFT RIGHT 0 EXACTLY 3 BULK"))
            self.assertIsNone(self.call(f"BLMOVEM {a} {b} LEFT RIGHT 0.02 EXACTLY 3 BULK"))
            self.assertEqual(self.call(f"LMOVEM {a} {a} LEFT RIGHT COUNT 9 OBO"), words("20001 20002"))
            self.assertGreater(self.call(f"TTL {a}"), 900)
            self.assertEqual(self.call(f"LMOVEM {a} {b} LEFT RIGHT COUNT {2**63 - 1} OBO"), words("20001 20002"))
            self.assertEqual([self.call(f"EXISTS {a}"), self.call(f"LMOVEM {a} {b} LEFT LEFT")], [0, None])
            self.assertTrue(self.call(f"LRANGE {b} 0 -1") == [b"%d" % number for number in range(20_003)])

    def test_bad_input_changes_nothing(self):
        self.connection.pipeline([("RPUSH", "a", 1, 2), ("SET", "b", 1)])
        self.assert_refused("""LMOVEM a b LEFT LEFT; LMOVEM b a LEFT LEFT; LMOVEM a c UP LEFT; LMOVEM a c LEFT;
            LMOVEM a c LEFT LEFT COUNT; LMOVEM a c LEFT LEFT COUNT 1; LMOVEM a c LEFT LEFT COUNT 0 OBO;
            LMOVEM a c LEFT LEFT EXACTLY -1 OBO; LMOVEM a c LEFT LEFT COUNT x OBO; LMOVEM a c LEFT LEFT SOME 1 OBO;
            LMOVEM a c LEFT LEFT COUNT 1 ANY; LMOVEM a c LEFT LEFT COUNT 1 OBO OBO; BLMOVEM a c LEFT LEFT -1;
            BLMOVEM a c LEFT LEFT COUNT 1 OBO; BLMOVEM none c LEFT LEFT 0 EXACTLY x OBO; BLMOVEM a b LEFT LEFT 0""")
        self.assertEqual([self.call("LLEN a"), self.call("EXISTS c")], [2, 0])

    def test_exactly_waits_without_polling_and_lets_others_pass(self):
        def commands():
            return sum(int(node.info("stats")["total_commands_processed"]) for node in self.nodes)

        for (a, b, _), _ in itertools.product(KEY_SETS, range(3)):
            self.call(f"RPUSH {a} 1")
            exact = self.block(f"BLMOVEM {a} {b} LEFT RIGHT 20 EXACTLY 3 BULK")
            self.call(f"RPUSH {a} 2")
            before = commands()
            time.sleep(0.05)
            self.assertLess(commands() - before, 20)
            self.assertEqual(self.call(f"LPOP {a} 2"), words("1 2"))
            some = self.block(f"BLMOVEM {a} {b} LEFT RIGHT 20 COUNT 5 BULK")
            self.call(f"RPUSH {a} 3 4")
            self.assertEqual(some.read(), words("3 4"))
            self.connection.pipeline([("RPUSH", a, value) for value in (5, 6, 7, 8)])
            self.assertEqual([exact.read(), self.call(f"LPOP {a} 9")], [words("5 6 7"), [b"8"]])

    def test_events(self):
        for node in self.nodes:
            with node.connect() as connection:
                connection.call("CONFIG", "SET", "notify-keyspace-events", "KA")
        for a, b, _ in KEY_SETS:
            listeners = [self.enterContext(self.server.connect()) for _ in range(2)]
            for listener, key in zip(listeners, (a, b)):
                listener.call("SUBSCRIBE", f"__keyspace@0__:{key}")
            for line in (f"RPUSH {a} 1 2 3", f"LMOVEM {a} {a} LEFT RIGHT", f"LMOVEM {a} {b} LEFT RIGHT COUNT 2 OBO",
                         f"BLMOVEM {a} {b} RIGHT LEFT 0", f"DEL {b}"):
                self.call(line)
            events = [list(iter(lambda: listener.read()[2], b"del")) for listener in listeners]
            self.assertEqual(events, [words("rpush lpop rpush lpop rpop"), words("rpush lpush")])


class Sets(Case):
    def test_counts(self):
        for (a, b, c), run in zip(KEY_SETS, (self.in_script, self.call, self.in_multi)):
            self.connection.pipeline([("SADD", a, *"wxyz"), ("SADD", b, *"uvw"), ("SADD", c, *"x")])
            for line, count in ((f"SUNIONCARD 4 {a} {b} {c} none", 6), (f"SUNIONCARD 2 {a} {b} LIMIT 0 APPROX", 6),
                                (f"SUNIONCARD 2 {a} {b} APPROX LIMIT 4", 4), (f"SUNIONCARD 2 {c} {b} LIMIT 2", 2),
                                (f"SDIFFCARD 4 {a} none {b} {c}", 2), (f"SDIFFCARD 2 {a} {b} LIMIT 2", 2),
                                (f"SDIFFCARD 2 {a} {a}", 0), (f"SDIFFCARD 2 none {a}", 0), ("SUNIONCARD 1 APPROX", 0)):
                self.assertEqual(run(line), count, line)

    def test_bad_input(self):
        self.call("SET text x")
        for name in ("SUNIONCARD", "SDIFFCARD"):
            for arguments in ("0 a", "x a", "2 a", "1 a b", "1 a LIMIT", "1 a LIMIT -1", "1 a LIMIT x", "2 a text"):
                self.assert_refused(f"{name} {arguments}")
        self.assert_refused("SDIFFCARD 1 a APPROX; SINTERCARD 1 a APPROX")


class Streams(Case):
    def fill(self, keys):
        """Each entry takes 126 bytes of a reply."""
        adds = [("XADD", key, number, "f", "v" * 94) for key in keys for number in (1, 2, 3)]
        self.connection.pipeline([("DEL", *keys), *adds, *(("XGROUP", "CREATE", key, "g", 0) for key in keys)])

    def test_budgets_cover_all_streams(self):
        resp3 = self.enterContext(self.server.connect(protocol=3))
        runs = (self.call, self.in_multi, self.in_script, lambda line: resp3.call(*line.split()))
        cases = (("MAXCOUNT 4", [[1, 2, 3], [1]]), ("COUNT 2 MAXCOUNT 5", [[1, 2], [1, 2], [1]]),
                 ("MAXSIZE 1", [[1]]), ("MAXSIZE 600", [[1, 2, 3], [1, 2]]), ("MAXSIZE 9999 MAXCOUNT 3", [[1, 2, 3]]))
        for keys, run, (options, ids) in itertools.product(KEY_SETS[:2], runs, cases):
            self.fill(keys)
            streams = "STREAMS " + " ".join(keys)
            self.assertEqual(ids_of(run(f"XREAD {options} {streams} 0 0 0")), ids, options)
            self.assertEqual(ids_of(run(f"XREADGROUP GROUP g c {options} {streams} > > >")), ids, options)
            self.assertEqual(sum(self.call(f"XPENDING {key} g")[0] for key in keys), sum(map(len, ids)))
            run(f"XREADGROUP GROUP g c {streams} > > >")
            self.assertEqual(ids_of(run(f"XREADGROUP GROUP g c {options} {streams} 0 0 0")), ids, options)
            for key in keys:  # CLAIM takes the entries that have been idle longest.
                self.call(f"XCLAIM {key} g c 0 1 2 3 TIME 1")
            self.assertEqual(ids_of(run(f"XREADGROUP GROUP g d CLAIM 0 {options} {streams} > > >")), ids, options)

    def test_a_blocked_read_keeps_its_budget(self):
        for a, b, _ in KEY_SETS:
            self.fill((a, b))
            self.call(f"XREADGROUP GROUP g c STREAMS {a} {b} > >")
            readers = [self.block(f"XREAD MAXCOUNT 2 BLOCK 0 STREAMS {a} {b} $ $"),
                       self.block(f"XREADGROUP GROUP g c MAXSIZE 1 BLOCK 0 STREAMS {a} {b} > >")]
            self.connection.pipeline([("MULTI",), *(("XADD", b, number, "f", "v") for number in (4, 5, 6)), ("EXEC",)])
            self.assertEqual([ids_of(reader.read()) for reader in readers], [[[4, 5]], [[4]]])

    def test_bad_input(self):
        self.fill("ab")
        self.call("SET c text")
        for command, ids in (("XREAD", "0 0"), ("XREADGROUP GROUP g c", "> >")):
            for options in ("MAXCOUNT 0", "MAXSIZE -1", "MAXCOUNT x", "MAXSIZE", "COUNT 3 MAXCOUNT 2"):
                self.assert_refused(f"{command} {options} STREAMS a b {ids}")
            self.assert_refused(f"{command} MAXCOUNT 1 STREAMS a c {ids}")
        self.assertEqual(self.call("XPENDING a g")[0], 0)


class Replication(Case):
    COMMANDS = [line.split() for line in (
        "RPUSH a 1 2 3 4 5 6", "LMOVEM a b LEFT LEFT EXACTLY 2 OBO", "LMOVEM a a RIGHT LEFT COUNT 2 BULK",
        "LMOVEM a a LEFT LEFT COUNT 3 OBO", "XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g c MAXCOUNT 1 STREAMS s >", "SET done 1")]
    APPLIED = [words("3 6 5 4"), words("2 1"), 1, b"1"]

    def state_of(self, server):
        with server.connect() as connection:
            lists = [connection.call("LRANGE", key, 0, -1) for key in "ab"]
            return [*lists, connection.call("XPENDING", "s", "g")[0], connection.call("GET", "done")]

    def assert_applied(self, server):
        wait_until("the commands have arrived", lambda: self.state_of(server)[-1] == b"1")
        self.assertEqual(self.state_of(server), self.APPLIED)

    def test_an_older_redis_replicates_them(self):
        with server_module.Server("redis-server", options=[("replicaof", f"127.0.0.1 {self.server.port}")]) as replica:
            wait_until("the link is up", lambda: replica.info("replication")["master_link_status"] == "up")
            self.connection.pipeline(self.COMMANDS)
            # The keys belong to several shards and groups, so "done" may arrive before the others.
            wait_until("all keys have arrived", lambda: self.state_of(replica) == self.APPLIED,
                       details=lambda: self.state_of(replica))

    def test_a_master_sends_them(self):
        master = MockMaster(self, b"REDIS0009\xff" + bytes(8), self.COMMANDS)
        self.assertEqual(self.call("REPLICAOF 127.0.0.1", master.port), b"OK")
        self.addCleanup(self.call, "REPLICAOF NO ONE")
        self.assert_applied(self.server)

    def test_an_append_only_file_has_them_and_a_restart_keeps_them(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        pathlib.Path(directory, "appendonly.aof").write_bytes(b"".join(wire.encode(*each) for each in self.COMMANDS))
        options = [("appendonly", "yes")]
        with server_module.Server(compat_case.binary(), threads=3, directory=directory, options=options) as node:
            self.assert_applied(node)
            node.stop()
            self.assert_applied(node.start())


if __name__ == "__main__":
    compat_case.main()
