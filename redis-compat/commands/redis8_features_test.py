#!/usr/bin/env python3
"""Features of Redis 8.8 and Valkey 9.1 that depend on time, on other clients or on a restart."""

import itertools
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.waiting import wait_until


def fields_of(reply):
    return dict(zip((name.decode() for name in reply[::2]), reply[1::2]))


class Features(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.first, self.second = (self.enterContext(self.server.connect()) for _ in range(2))

    def call(self, line):
        return self.first.call(*line.split())

    def deliver(self, entries):
        self.call("XGROUP CREATE s g 0 MKSTREAM")
        for number in range(1, entries + 1):
            self.call(f"XADD s {number} f v")
        self.call("XREADGROUP GROUP g old STREAMS s >")

    def one_node(self):
        """A node and a connection to it, for what only concerns that node."""
        node = getattr(self.server, "nodes", [self.server])[0]
        return node, self.enterContext(node.connect())

    def test_the_slow_log_truncates_and_counts_its_entries(self):
        node, connection = self.one_node()
        names = ("slowlog-log-slower-than", "slowlog-entry-max-argc", "slowlog-entry-max-string-len")
        self.addCleanup(connection.call, "CONFIG", "SET", *connection.call("CONFIG", "GET", *names))
        connection.call("CONFIG", "SET", *itertools.chain(*zip(names, (0, 3, 7))))
        connection.call("COMMAND", "INFO", "a", "b")
        connection.call("ECHO", "123456789")
        self.assertEqual([entry[3] for entry in connection.call("SLOWLOG", "GET", 2)],
                         [[b"ECHO", b"1234567... (2 more bytes)"], [b"COMMAND", b"INFO", b"... (2 more arguments)"]])
        self.assertGreaterEqual(int(node.info("stats")["slowlog_commands_count"]), 2)
        self.assertIsInstance(connection.call("CONFIG", "SET", "slowlog-entry-max-argc", 1), wire.ReplyError)

    def test_denials_are_logged_with_their_command_and_counted(self):
        node, connection = self.one_node()
        connection.call("CONFIG", "RESETSTAT")
        self.assertEqual(connection.call(*"ACL SETUSER guest on nopass +get +publish %R".split()), b"OK")
        self.assertEqual(fields_of(connection.call("ACL", "GETUSER", "guest"))["keys"], b"%R~")
        with node.connect() as guest:
            lines = ("AUTH nobody x", "AUTH guest x", "GET k", "GET l", "PUBLISH c m", "DEL k")
            guest.pipeline([line.split() for line in lines])
        self.assertIn(b" cmd=del ", fields_of(connection.call("ACL", "LOG", 1)[0])["client-info"])
        counts = [node.info("stats")[f"acl_access_denied_{reason}"] for reason in ("auth", "key", "channel", "cmd")]
        self.assertEqual(counts, ["1", "2", "1", "1"])

    def test_expired_fields_are_counted(self):
        def expired(name):
            return sum(int(node.info("stats")[name]) for node in getattr(self.server, "nodes", [self.server]))

        before = [expired("expired_subkeys"), expired("expired_subkeys_active")]
        self.call("HSET h kept 1")
        self.call("HSETEX h PX 20 FIELDS 2 a 1 b 2")
        wait_until("the fields expire", lambda: expired("expired_subkeys_active") >= before[1] + 2)
        self.assertGreaterEqual(expired("expired_subkeys"), before[0] + 2)

    def test_fields_that_are_set_with_a_past_deadline_have_events(self):
        for node in getattr(self.server, "nodes", [self.server]):
            connection = self.enterContext(node.connect())
            connection.call("CONFIG", "SET", "notify-keyspace-events", "Sh")
            self.addCleanup(connection.call, "CONFIG", "SET", "notify-keyspace-events", "")
        self.second.call("SUBSCRIBE", "__subkeyspace@0__:h")
        self.call("HSETEX h PX 0 FIELDS 2 f v g v")
        self.assertEqual([self.second.read()[2] for _ in range(2)], [b"hset|1:f,1:g", b"hdel|1:f,1:g"])

    def test_a_blocked_claim_ends_when_an_entry_is_idle_or_released(self):
        self.deliver(1)
        [[_, [[entry, _, idle_ms, deliveries]]]] = self.call("XREADGROUP GROUP g new BLOCK 0 CLAIM 200 STREAMS s >")
        self.assertEqual((entry, deliveries), (b"1-0", 1))
        self.assertGreaterEqual(idle_ms, 200)
        self.second.send(*"XREADGROUP GROUP g third BLOCK 0 CLAIM 9999999 STREAMS s >".split())
        wait_until("the reader waits", lambda: len(self.call("XINFO CONSUMERS s g")) == 3)
        self.assertEqual(self.call("XNACK s g FAIL IDS 1 1"), 1)
        self.assertEqual(self.second.read()[0][1][0][3], 2)

    def test_released_entries_are_claimed_first_and_in_order_also_after_a_restore(self):
        self.deliver(4)
        self.call("XNACK s g SILENT IDS 2 4 2")
        self.first.call("RESTORE", "t", 0, self.call("DUMP s"))
        self.call("XNACK t g FATAL IDS 1 3")
        self.assertEqual(self.call("XPENDING t g")[3], [[b"old", b"1"]])
        self.assertEqual(len(self.call("XINFO CONSUMERS t g")), 1)
        [[_, entries]] = self.call("XREADGROUP GROUP g new CLAIM 0 STREAMS t >")
        self.assertEqual([(of[0], of[3]) for of in entries],
                         [(b"4-0", 0), (b"2-0", 0), (b"3-0", 2**63 - 1), (b"1-0", 1)])

    def test_a_duplicate_is_recognized_within_the_limits(self):
        first = self.call("XADD s IDMPAUTO p * a 1 b 2")
        self.assertEqual(self.second.call(*"XADD s IDMPAUTO p * b 2 a 1".split()), first)
        self.assertNotEqual(self.call("XADD s IDMPAUTO q * a 1 b 2"), first)
        self.call("XCFGSET s IDMP-MAXSIZE 2")
        ids = [self.call(f"XADD s IDMP p {iid} * f v") for iid in "abacba"]
        self.assertEqual([ids.index(each) for each in ids], [0, 1, 0, 3, 1, 5])
        info = fields_of(self.call("XINFO STREAM s"))
        self.assertEqual([info[name] for name in ("length", "iids-tracked", "iids-duplicates")], [6, 2, 3])

    def test_records_of_producers_that_never_return_are_removed(self):
        self.call("XADD s 1 f v")
        self.call("XCFGSET s IDMP-DURATION 1")
        self.first.pipeline([f"XADD s MAXLEN 0 IDMP {n} {'i' * 1000} * f v".split() for n in range(300)])
        before = self.call("MEMORY USAGE s")
        time.sleep(1.1)
        self.first.pipeline([f"XADD s MAXLEN 0 IDMP {n} i * f v".split() for n in range(300)])
        self.assertLess(self.call("MEMORY USAGE s"), before / 2)

    def test_idempotent_ids_and_releases_survive_a_restart(self):
        self.deliver(1)
        self.call("XNACK s g FAIL IDS 1 1")
        self.call("XCFGSET s IDMP-MAXSIZE 1000 IDMP-DURATION 1000")
        adds = [f"XADD s IDMP p {n} * f {'v' * 2000}".split() for n in range(600)]
        ids = self.first.pipeline(adds)
        self.assertEqual(self.first.call("RESTORE", "t", 0, self.call("DUMP s")), b"OK")
        self.assertEqual(self.call("XLEN t"), 601)
        self.server.stop()
        self.server.start()
        with self.server.connect() as connection:
            self.assertEqual(connection.pipeline(adds), ids)
            self.assertEqual(connection.call(*"XPENDING s g - + 9".split()), [[b"1-0", b"", -1, 1]])

    def assert_events(self, classes, pattern, steps):
        self.call(f"CONFIG SET notify-keyspace-events {classes}")
        self.addCleanup(self.first.call, "CONFIG", "SET", "notify-keyspace-events", "")
        self.second.call("PSUBSCRIBE", pattern)
        for line, events in steps.items():
            self.call(line)
            self.assertEqual([self.second.read()[3].decode() for _ in events.split()], events.split(), line)

    def test_a_write_whose_reply_would_be_too_large_changes_nothing(self):
        value = "v" * (1 << 20)
        self.first.pipeline([("HSET", "h", "f", value), ("XADD", "s", 1, "f", value)])
        self.deliver(0)
        for line in ("HGETEX h EX 100 FIELDS 600" + " f" * 600, "XCLAIM s g new 0" + " 1" * 600):
            self.assertIn("the reply would be larger", self.call(line))
        self.assertEqual(self.call("HTTL h FIELDS 1 f"), [-1])
        self.assertEqual(self.call("XPENDING s g")[3], [[b"old", b"1"]])
        self.assertEqual(len(self.call("HGETEX h EX 100 FIELDS 2 f f")), 2)
        self.assertEqual(len(self.call("XCLAIM s g new 0" + " 1" * 600 + " JUSTID")), 600)

    def test_overwritten_keys_are_announced(self):
        self.assert_events("KAoc", "__keyspace@0__:k", {
            "SADD k m": "sadd", "SET k 1": "overwritten type_changed set", "INCR k": "incrby",
            "MSET k 1 other 2": "overwritten set", "RENAME other k": "rename_to overwritten", "SADD set m": "",
            "SUNIONSTORE k set": "overwritten type_changed sunionstore", "DEL k": "del"})

    def test_a_deadline_in_the_past_only_deletes(self):
        self.assert_events("KA", "__keyspace@0__:k", {
            "SET k 1 PXAT 1": "", "INCREX k PXAT 1": "", "SET k 1": "set", "SET k 2 PXAT 1": "del",
            "INCR k": "incrby", "INCREX k EXAT 1": "del", "HSETEX k PX 0 FIELDS 1 f v": "hset hdel del",
            "SADD k m": "sadd"})

    def test_a_group_read_of_several_streams_delivers_nothing_if_one_fails(self):
        good = ["a", "b", "c", "d"]
        for key in good:
            self.first.pipeline([("XADD", key, 1, "f", "v"), ("XGROUP", "CREATE", key, "g", 0)])
        self.first.pipeline([("XADD", "groupless", 1, "f", "v"), ("SET", "string", 1)])
        for bad, error in (("groupless", "^NOGROUP .*'groupless'"), ("none", "^NOGROUP .*'none'"),
                           ("string", "^WRONGTYPE")):
            for keys, block in itertools.product(([*good, bad], [bad, *good]), ("", "BLOCK 0")):
                line = f"XREADGROUP GROUP g reader {block} STREAMS {' '.join(keys)}" + " >" * len(keys)
                self.assertRegex(str(self.call(line)), error, line)
                self.assertEqual([self.call(f"XPENDING {key} g")[0] for key in good], [0] * len(good), line)
        delivered = self.call("XREADGROUP GROUP g reader STREAMS a b c d > > > >")
        self.assertEqual(delivered, [[key.encode(), [[b"1-0", [b"f", b"v"]]]] for key in good])

    def test_subkey_events_name_the_changed_fields(self):
        self.assert_events("Sh", "__subkeyspace@0__:h", {
            "HSET h a 1 bb 2 c 3": "hset|1:a,2:bb,1:c", "HSET h c a": "hset|1:c", "HSET h a 1": "hset|1:a",
            "HINCRBY h a 1": "hincrby|1:a", "HGETDEL h FIELDS 2 c none": "hdel|1:c",
            "HSETEX h EX 99 FIELDS 1 d 1": "hset|1:d hexpire|1:d", "HGETEX h PERSIST FIELDS 2 a d": "hpersist|1:d",
            "HEXPIRE h 0 FIELDS 1 d": "hdel|1:d", "HPEXPIRE h 100 FIELDS 1 a": "hexpire|1:a hexpired|1:a"})

    def test_all_subkey_channels(self):
        self.assert_events("STIVh", "__subkey*", {"HSET h f v": "hset|1:f 1:h|1:f hset 1:f"})

    def test_clients_are_filtered(self):
        self.second.pipeline([("CLIENT", "SETNAME", "worker"), ("SELECT", 2), ("CLIENT", "CAPA", "redirect")])
        for options, listed in {"NAME worker DB 2 IP 127.0.0.1 FLAGS N CAPA r": True, "NOT-TYPE pubsub": True,
                                "NOT-DB 2": False, "NAME worker IDLE 999": False, "LIB-NAME other": False}.items():
            self.assertEqual(b"name=worker" in self.call(f"CLIENT LIST {options} NODES ALL"), listed, options)
        for options in ("DB 99", "FLAGS Z", "NOT-IDLE 1", "NAME"):
            self.assertRegex(str(self.call(f"CLIENT KILL {options}")), "^ERR")
        self.assertEqual(self.call("CLIENT KILL NAME worker NODES ALL"), 1)

    def test_the_list_of_clients_has_the_last_command_and_the_traffic(self):
        def listed():
            line = self.call("CLIENT LIST NAME busy NODES ALL").decode()
            return dict(field.split("=", 1) for field in line.split())

        self.second.call("CLIENT", "SETNAME", "busy")
        before = listed()
        commands = [("SET", "a", "v" * 5000), ("GET", "a"), ("GET", "b")]
        received = 0
        for command in commands:
            self.second.send(*command)
            received += len(self.second.read_with_bytes()[1])
        after = listed()
        self.assertEqual([int(after[name]) - int(before[name]) for name in ("tot-net-in", "tot-net-out", "tot-cmds")],
                         [sum(len(wire.encode(*command)) for command in commands), received, len(commands)])
        self.second.pipeline([("MULTI",), ("GET", "a"), ("INCR", "b"), ("EXEC",)])
        self.assertEqual(listed()["cmd"], "exec")

    def test_clusterscan_returns_all_keys_or_those_of_a_slot(self):
        def scan(options):
            cursor, keys = self.call(f"CLUSTERSCAN 0 {options}")
            while cursor != b"0":
                cursor, more = self.call(f"CLUSTERSCAN {cursor.decode()} {options}")
                keys += more
            return sorted(key.decode() for key in keys)

        keys = [f"{{{tag}}}{n:02}" for tag in "abc" for n in range(30)]
        self.first.pipeline([("SET", key, 1) for key in keys])
        self.assertEqual(scan("COUNT 7"), keys)
        self.assertEqual(scan("SLOT 3300"), keys[30:60])
        self.assertEqual(scan("SLOT 16383"), [])
        self.assertRegex(str(self.call("CLUSTERSCAN 0 SLOT 16384")), "^ERR")

    def test_a_polygon_has_the_members_and_distances_of_valkey(self):
        self.call("GEOADD g 10 10 a 11 12 b 20 20 c")
        self.assertEqual(self.call("GEOSEARCH g BYPOLYGON 3 0 0 30 0 10 25 WITHDIST ASC"),
                         [[b"a", b"410307.2918"], [b"b", b"472025.4424"]])
        self.assertEqual(self.call("GEOSEARCHSTORE to g BYPOLYGON 4 0 0 11 11 30 0 10 25"), 1)
        for rest in ("4 0 0 30 0 1 1", "3 0 0 30 0 10 95", "3 0 0 30 0 10 25 FROMMEMBER a"):
            self.assertRegex(str(self.call(f"GEOSEARCH g BYPOLYGON {rest}")), "^ERR")

    def test_cjson_keeps_empty_arrays_on_request(self):
        script = "local j = cjson.new() j.decode_array_with_array_mt(ARGV[2]) return j.encode(j.decode(ARGV[1]))"
        for text in (b"[]", b"{}", b"7", b'{"[":[[],{},null,[[1]],"\\"]{}\\\\",{"a":[ ]}]}'):
            self.assertEqual(self.first.call("EVAL", script, 0, text, "on"), text.replace(b" ", b""))
        self.assertEqual(self.first.call("EVAL", script, 0, "[[]]", "off"), b"[{}]")
        self.assertRegex(str(self.first.call("EVAL", script, 0, "[[],]", "on")), "at character 5")
        self.assertRegex(str(self.first.call("EVAL", script, 0, "[]", "maybe")), "invalid option")
        sparse = "return cjson.encode({[4] = {}, [2] = setmetatable({}, {__is_cjson_array = true}), [3] = {}})"
        self.assertEqual(self.first.call("EVAL", sparse, 0), b"[null,[],{},{}]")

    def test_the_docs_have_tokens_that_are_no_words(self):
        docs = str(self.call("COMMAND DOCS xadd xgroup migrate"))
        for token in ("*", "=", "~", "$", ""):
            self.assertIn(f"b'token', b'{token}'", docs)


if __name__ == "__main__":
    compat_case.main()
