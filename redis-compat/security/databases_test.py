#!/usr/bin/env python3
"""The ACL rules `db=`, `alldbs` and `resetdbs` confine a user to databases, with the replies of Valkey 9.1."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, mock_server, wire
from harness.cluster import Cluster
from harness.replication_case import as_map, call, url
from harness.server import Server, ServerFailed
from harness.waiting import wait_until
from migration.copying_test import CopyingCase

DENIED = "NOPERM No permissions to access database"
EVERYTHING = ("on", ">secret", "~*", "&*", "+@all")


def listed(server, name="team"):
    prefix = f"user {name} ".encode()
    return next(line for line in call(server, "ACL", "LIST") if line.startswith(prefix)).removeprefix(prefix).decode()


class Confined(compat_case.ServerCase):
    """The user `team` may do everything in databases 1 and 2. With --nodes, its clients use each node in turn."""

    def setUp(self):
        super().setUp()
        self.admin = self.enterContext(self.server.connect())
        self.set_user("reset", *EVERYTHING, "db=1,2")

    def set_user(self, *rules):
        self.assertEqual(self.admin.call("ACL", "SETUSER", "team", *rules), b"OK")

    def team(self, db=None, node=None, **arguments):
        connection = self.enterContext((node or self.server).connect(**arguments))
        self.assertEqual(connection.call("AUTH", "team", "secret"), b"OK")
        if db is not None:
            self.assertEqual(connection.call("SELECT", db), b"OK")
        return connection

    def on_each_node(self, db=None):
        return [self.team(db, node) for node in getattr(self.server, "nodes", [self.server])]

    def assert_denied(self, connection, *lines):
        for line in lines:
            self.assertEqual(connection.call(*line.split()), DENIED, line)

    def test_each_rule_replaces_the_set(self):
        for rules, shown in (("db=3,1,01", "db=1,3 "), ("db=1 DB=99", "db=99 "), ("db=1 resetdbs", "resetdbs "),
                             ("db=1 alldbs", ""), ("db=1 reset", "")):
            self.set_user("reset", *rules.split())
            self.assertEqual(listed(self.server), f"off resetchannels {shown}-@all")
        for reason, rules in (("Syntax error", "db= db=1, db=,1 db=1,,2 db=a db=1-3"),
                              ("The provided database ID is out of range", "db=-1 db=2147483648")):
            for rule in rules.split():
                self.assertEqual(self.admin.call("ACL", "SETUSER", "team", rule),
                                 f"ERR Error in ACL SETUSER modifier '{rule}': {reason}")

    def test_getuser_shows_databases_only_for_a_user_with_such_rules(self):
        self.set_user("alldbs", "(db=3 +get)", "(resetdbs)")
        user = as_map(self.admin.call("ACL", "GETUSER", "team"))
        shown = [fields["databases"] for fields in (user, *map(as_map, user["selectors"]))]
        self.assertEqual(shown, ["alldbs", "db=3", ""])
        self.assertNotIn(b"databases", self.admin.call("ACL", "GETUSER", "default"))

    def test_commands_about_keys_need_the_selected_database(self):
        for team in self.on_each_node():
            self.assert_denied(team, "GET k", "SET k 1", "WATCH k", "KEYS *", "SCAN 0", "DBSIZE", "RANDOMKEY",
                               "FLUSHDB", "EVAL return(1) 0", "MOVE k 1", "COPY k l DB 1", "DYN.GET k", "DYN.WHY k",
                               "DYN.UNLINK MATCH *", "TS.QUERYINDEX a=b", "CLUSTER GETKEYSINSLOT 0 1",
                               "CLUSTER COUNTKEYSINSLOT 0")
            self.assertEqual(team.pipeline([("PING",), ("SPUBLISH", "a", "b"), ("CONFIG", "GET", "nosuch")]),
                             [b"PONG", 0, []])
            replies = team.pipeline([("SELECT", 1), ("SET", "k", 1), ("SELECT", 0), ("GET", "k"), ("RESET",),
                                     ("AUTH", "team", "secret"), ("GET", "k")])
            self.assertEqual(replies, [b"OK", b"OK", DENIED, b"1", b"RESET", b"OK", DENIED])

    def test_databases_that_arguments_name_must_be_allowed(self):
        for team in self.on_each_node(1):
            self.assert_denied(team, "SELECT 3", "MOVE k 0", "COPY k l DB 0", "COPY k l REPLACE DB 0",
                               "COPY k l DB 2 DB 0", "SWAPDB 0 1", "SWAPDB 1 0")
            self.assertEqual(team.call("SELECT", 99), "ERR DB index is out of range")
            replies = team.pipeline([("SET", "k", 1), ("COPY", "k", "l", "DB", 2, "REPLACE"), ("MOVE", "l", 2)])
            self.assertEqual(replies, [b"OK", 1, 0])

    def test_commands_about_all_databases_need_them_all(self):
        self.assert_denied(self.team(1), "FLUSHALL", "MONITOR", "SYNC", "PSYNC ? -1", "REPLICAOF NO ONE",
                           "SLAVEOF NO ONE", "DEBUG SLEEP 0", "SLOWLOG GET", "COMMANDLOG GET 1 SLOW", "HOTKEYS GET",
                           "DYN.LARGEST", "DYN.LOAD none.rdb", "DYN.UPLOAD 1 0 x", "DYN.LINK x", "DYN.COLOCATE LIST",
                           "CLIENT TRACKING ON BCAST")
        self.set_user("db=" + ",".join(map(str, range(16))))
        self.assertEqual(self.team().call("FLUSHALL"), b"OK")

    def test_a_monitor_is_disconnected_when_it_loses_a_database(self):
        self.set_user("alldbs")
        monitor, tracker = self.team(timeout_s=5), self.team()
        self.assertEqual([monitor.call("MONITOR"), tracker.call("CLIENT", "TRACKING", "ON", "BCAST")], [b"OK"] * 2)
        self.set_user("db=1")
        wait_until("two disconnections", lambda: b"user=team" not in self.admin.call("CLIENT", "LIST"))
        for connection in (monitor, tracker):
            with self.assertRaises(OSError):
                for _ in range(100):
                    connection.call("PING")

    def test_a_transaction_is_checked_in_the_databases_that_it_selects(self):
        for team in self.on_each_node():
            self.assertEqual(team.pipeline([("MULTI",), ("SELECT", 1), ("SET", "k", 1), ("EXEC",)])[-1], [b"OK"] * 2)
            replies = team.pipeline([("MULTI",), ("SELECT", 0), ("SET", "k", 1), ("EXEC",)])
            self.assertEqual(replies[1], DENIED)
            self.assertRegex(replies[3], "^EXECABORT")
        team.call("SELECT", 2)
        team.pipeline([("MULTI",), ("SET", "late", 1), ("SELECT", 1)])
        self.set_user("db=1")
        self.assertEqual(team.call("EXEC"), f"EXECABORT Transaction discarded because of: {DENIED}")

    def test_a_script_cannot_leave_the_databases(self):
        for team in self.on_each_node(1):
            for source in ("redis.call('select', 0)", "redis.call('copy', KEYS[1], 'l', 'db', 0)",
                           "redis.call('flushall')"):
                self.assertIn("ACL failure in script: No permissions to access database",
                              team.call("EVAL", source, 1, "k"))
        self.set_user("db=1", "(db=2 ~* +select +get)")
        may_set = "(redis.acl_check_cmd('set', 'k', 1) or 0)"
        source = f"local before = {may_set} redis.call('select', 2) return {{before, {may_set}}}"
        for team in self.on_each_node(1):
            self.assertEqual(team.call("EVAL", source, 1, "k"), [1, 0])
            self.assertIn("ACL failure", team.call("EVAL", "redis.call('select', 2) redis.call('set', 'k', 1)", 1, "k"))

    def test_a_blocked_client_fails_when_it_loses_its_database(self):
        node = self.server.one_node()
        team = self.team(1, node)
        team.send("BLPOP", "queue", 0)
        wait_until("it blocks", lambda: node.info("clients")["blocked_clients"] == "1")
        self.set_user("db=2")
        self.assertEqual(team.read(), DENIED)

    def test_the_database_is_the_weakest_reason_among_selectors(self):
        self.set_user("(db=0 ~shared:* +get)")
        team = self.team()
        self.assertIsNone(team.call("GET", "shared:1"))
        self.assertEqual(team.call("GET", "k"), "NOPERM No permissions to access a key")
        self.assertIn("to run the 'set' command", team.call("SET", "shared:1", 1))

    def test_indexes_and_samples_show_only_the_allowed_keys(self):
        self.admin.pipeline([("HSET", "shared:1", "t", "word"), ("HSET", "private:1", "t", "word"),
                             ("FT.CREATE", "index", "SCHEMA", "t", "TEXT")])
        for team in self.on_each_node(1):
            self.assert_denied(team, "FT.SEARCH index *", "FT.AGGREGATE index *", "FT.TAGVALS index t",
                               "FT.DROPINDEX index DD", "FT._LIST")
            team.call("SET", "own:1", 1)
            prefixes = as_map(team.call("DYN.PREFIXES"))["prefixes"]
            self.assertEqual([as_map(fields)["prefix"] for fields in prefixes], ["own:"])
        self.set_user("(db=0 ~shared:* +@all)")
        for team in self.on_each_node(1):
            self.assertEqual(team.call("FT.SEARCH", "index", "*", "NOCONTENT"), [1, b"shared:1"])
            self.assertRegex(team.call("FT.DROPINDEX", "index"), "^NOPERM")
        team.call("SELECT", 0)
        self.assertEqual(team.call("DYN.UNLINK", "MATCH", "*"), 1)
        self.assertEqual(self.admin.call("KEYS", "*"), [b"private:1"])

    def test_keyspace_events_of_other_databases_are_not_delivered(self):
        self.admin.call("CONFIG", "SET", "notify-keyspace-events", "E$")
        self.addCleanup(self.admin.call, "CONFIG", "SET", "notify-keyspace-events", "")
        subscribers = self.on_each_node()
        for team in subscribers:
            team.call("PSUBSCRIBE", "__key*")
        self.admin.pipeline([("SET", "private", 1), ("SELECT", 1), ("SET", "own", 1)])
        for team in subscribers:
            self.assertEqual(team.read()[2:], [b"__keyevent@1__:set", b"own"])

    def test_denials_are_logged_counted_and_predicted(self):
        node = self.server.one_node()
        call(node, "ACL", "LOG", "RESET")
        before = int(node.info("stats")["acl_access_denied_db"])
        self.assert_denied(self.team(node=node), "GET k", "SELECT 5")
        entries = [as_map(entry) for entry in call(node, "ACL", "LOG")]
        self.assertEqual([(entry["reason"], entry["object"]) for entry in entries],
                         [("database", "5"), ("database", "get")])
        self.assertEqual(int(node.info("stats")["acl_access_denied_db"]), before + 2)
        dry_run = ("ACL", "DRYRUN", "team")
        replies = self.admin.pipeline([(*dry_run, "GET", "k"), ("SELECT", 1), (*dry_run, "GET", "k"),
                                       (*dry_run, "MOVE", "k", 5)])
        refusal = b"User team has no permissions to access database "
        self.assertEqual(replies, [refusal + b"GET", b"OK", b"OK", refusal + b"5"])


class LoneNode(CopyingCase):
    def test_rules_name_databases_as_clients_see_them_after_swapdb(self):
        node = self.node(options=[("user", "team on >secret ~* +@all db=1")])
        with node.connect() as admin, node.connect() as team:
            team.pipeline([("AUTH", "team", "secret"), ("SELECT", 1)])
            admin.pipeline([("SET", "k", "moved"), ("SWAPDB", 0, 1)])
            self.assertEqual(team.pipeline([("GET", "k"), ("SELECT", 0)]), [b"moved", DENIED])

    def test_an_aclfile_keeps_the_rules(self):
        server = Server(compat_case.binary(), options=[("aclfile", "users.acl")])
        pathlib.Path(server.directory, "users.acl").write_text("user team on nopass alldbs +@all (db=2,1 +get)\n")
        with server:
            self.assertEqual([call(server, "ACL", verb) for verb in ("SAVE", "LOAD")], [b"OK"] * 2)
            self.assertEqual(listed(server), "on nopass resetchannels +@all (resetchannels db=1,2 -@all +get)")

    def test_the_users_of_a_valkey_are_imported(self):
        line = b"user team on nopass sanitize-payload ~* resetchannels db=1 +@all (resetchannels alldbs -@all +ping)"
        replies = {"ACL": [line], "INFO": mock_server.VALKEY.encode(), "CLUSTER": wire.ReplyError("ERR no cluster")}
        valkey = mock_server.MockServer(self, lambda name, _: mock_server.encoded(replies.get(name, "OK")))
        node = self.node()
        self.assert_succeeds("--import", f"redis://127.0.0.1:{valkey.port}", url(node), "--users-only")
        self.assertEqual(listed(node), "on nopass ~* resetchannels db=1 +@all (resetchannels -@all +ping)")


class Upgrade(unittest.TestCase):
    def test_the_rules_are_refused_until_all_members_can_parse_them(self):
        cluster = Cluster(compat_case.binary(), options=[("hold-data-format", "yes"), ("aclfile", "users.acl")])
        files = [pathlib.Path(node.directory, "users.acl") for node in cluster.nodes]
        for file in files:
            file.touch()
        first, *_ = self.enterContext(cluster).nodes
        self.assertEqual(call(first, "ACL", "SETUSER", "team", "alldbs"), b"OK")
        refusal = "the user 'team' cannot be limited to databases until all nodes are upgraded"
        self.assertIn(refusal, call(first, "ACL", "SETUSER", "team", "(db=1)"))
        files[0].write_text("user team db=1\n")
        self.assertIn(refusal, call(first, "ACL", "LOAD"))
        first.stop()
        with self.assertRaisesRegex(ServerFailed, refusal):
            first.start()
        files[0].write_text("")
        first.start()
        cluster.wait_until_up()
        for node in cluster.nodes:
            self.assertEqual(call(node, "CONFIG", "SET", "hold-data-format", "no"), b"OK")
        wait_until("the upgrade", lambda: call(first, "ACL", "SETUSER", "team", "db=1") == b"OK")


if __name__ == "__main__":
    compat_case.main()
