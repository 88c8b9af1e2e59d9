#!/usr/bin/env python3
"""quorate-server --import --follow keeps a Redis or a Redis Cluster equal to Quorate, and exits with 0 only if that
has everything. --users copies ACL users without locking anyone out."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.replication_case import Load, call, info, url
from harness.sample_keys import some_commands
from harness.waiting import wait_until
from migration.copying_test import LIBRARY, CopyingCase, run_all

REDIS = os.environ.get("QUORATE_TARGET_REDIS", "redis-server")
THIRDS = [(0, 5460), (5461, 10922), (10923, 16383)]
FULL_COPY, FOLLOWING = "Copying all keys", "Following"


class Follower:
    """The process of --import --follow."""

    def __init__(self, case, source, target, *options):
        self._log = pathlib.Path(case.enterContext(tempfile.TemporaryDirectory())) / "log"
        with open(self._log, "wb") as log:
            command = [compat_case.binary(), "--import", source, target, "--follow", *options]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        case.addCleanup(self.stop, signal.SIGKILL)

    def log(self):
        return self._log.read_text()

    def wait_for(self, text, times=1):
        wait_until(text, lambda: self.log().count(text) >= times, 60, details=self.log)

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        return self.process.wait(30)


def change_keys(client):
    """Changes keys of all types in database 0, and a long queue."""
    commands = [command for command in some_commands(client.random) if command[0] != "SELECT"]
    client.connection.pipeline([*commands, ("RPUSH", "queue", client.rounds), ("LPOP", "queue")])


def has_caught_up(source):
    with source.connect() as connection:
        fields = info(connection)
    return f",offset={fields['master_repl_offset']}," in fields.get("slave0", "")


def move_slot(masters, slot, old, new, between=lambda: None):
    old_id, new_id = call(old, "CLUSTER", "MYID"), call(new, "CLUSTER", "MYID")
    assert call(new, "CLUSTER", "SETSLOT", slot, "IMPORTING", old_id) == b"OK"
    assert call(old, "CLUSTER", "SETSLOT", slot, "MIGRATING", new_id) == b"OK"
    while keys := call(old, "CLUSTER", "GETKEYSINSLOT", slot, 1):
        call(old, "MIGRATE", "127.0.0.1", new.port, keys[0], 0, 10000)
        between()
    for node in (new, *masters):
        call(node, "CLUSTER", "SETSLOT", slot, "NODE", new_id)


class MovingBackCase(CopyingCase):
    redis_binary = REDIS

    def follow(self, source, target, *options):
        follower = Follower(self, url(source), url(target), *options)
        follower.wait_for(FOLLOWING)
        return follower

    def switch_over(self, follower, source, target, *options):
        wait_until("equal offsets", lambda: has_caught_up(source), 60, details=follower.log)
        self.assertEqual(follower.stop(), 0, follower.log())
        self.assert_succeeds("--compare", url(source), url(target), *options)

    def cluster_with_replica(self, options=()):
        """Three masters, and a replica of the second."""
        options = [("cluster-node-timeout", 2000), ("repl-diskless-sync-delay", 0), *options]
        *masters, replica = self.redis_cluster([*THIRDS, None], options)
        self.assertEqual(call(replica, "CLUSTER", "REPLICATE", call(masters[1], "CLUSTER", "MYID")), b"OK")
        wait_until("the replica", lambda: replica.info("replication").get("master_link_status") == "up")
        wait_until("its role", lambda: all(b"slave" in call(node, "CLUSTER", "NODES") for node in masters))
        return masters, replica


class OneServer(MovingBackCase):
    def test_the_target_follows_through_a_broken_link_a_restart_and_a_flush(self):
        source, target = self.node(threads=2), self.redis()
        run_all(source, ("SET", "early", 1), ("SET", "doomed", 1), ("FUNCTION", "LOAD", LIBRARY))
        run_all(target, ("SET", "foreign", 1), ("FUNCTION", "LOAD", LIBRARY.replace("=library", "=foreign")))
        with Load(source, pause_s=0.001) as load:
            follower = self.follow(source, target)
            self.assertEqual(run_all(target, ("GET", "early"), ("GET", "foreign")), [b"1", None])
            self.assertEqual(call(source, "CLIENT", "KILL", "TYPE", "replica"), 1)
            follower.wait_for("Resuming")
            load.wait_for_writes(30)
            self.assertEqual(follower.log().count(FULL_COPY), 1, follower.log())
            target.stop()
            call(source, "DEL", "doomed")
            target.start()
            follower.wait_for(FOLLOWING, 3)
            self.assertEqual(call(target, "EXISTS", "doomed"), 0)
            run_all(source, ("SELECT", 1), ("FLUSHDB",))
            follower.wait_for(FOLLOWING, 4)
            load.wait_for_writes(30)
        self.switch_over(follower, source, target)

    def test_a_search_index_is_sent_and_its_refusal_is_reported(self):
        source, target = self.node(), self.redis()
        run_all(source, ("FT.CREATE", "books", "SCHEMA", "t", "TEXT"), ("HSET", "book", "t", "title"))
        follower = self.follow(source, target)
        follower.wait_for('Not copied: the search index "books": ERR unknown command')
        self.assertEqual((follower.stop(), call(target, "DBSIZE")), (1, 1), follower.log())
        self.assertEqual(self.follow(source, target, "--match", "*").stop(), 0)

        follower = self.follow(source, target)
        call(source, "FT.DROPINDEX", "books")
        self.switch_over(follower, source, target)

    def test_a_key_that_the_target_has_lost_or_refused_is_sent_again(self):
        source, target = self.node(), self.redis()
        follower = self.follow(source, target)
        run_all(source, ("RPUSH", "session", *range(100)), ("EXPIRE", "session", 1000))
        wait_until("the key", lambda: call(target, "PEXPIRE", "session", 1) == 1)
        wait_until("its expiry", lambda: call(target, "EXISTS", "session") == 0)
        call(source, "RPUSH", "session", "last")
        wait_until("the whole key", lambda: call(target, "LLEN", "session") == 101, details=follower.log)

        call(target, "CONFIG", "SET", "maxmemory", 1)
        call(source, "SET", "refused", 1)
        follower.wait_for('Not copied: "refused" in database 0: SET was refused: OOM')
        self.assertFalse(has_caught_up(source))
        call(target, "CONFIG", "SET", "maxmemory", 0)
        self.switch_over(follower, source, target)

    def test_only_the_selected_keys_are_written_and_removed(self):
        source, target = self.node(), self.redis()
        run_all(source, ("MSET", "a:1", 1, "b:1", 1), ("SELECT", 1), ("SET", "a:2", 1))
        run_all(target, ("MSET", "a:old", 1, "b:old", 1), ("SELECT", 1), ("SET", "a:old", 1))
        follower = Follower(self, url(source, database="/0"), url(target), "--match", "a:*")
        follower.wait_for(FOLLOWING)
        run_all(source, ("MSET", "a:3", 1, "b:3", 1), ("SELECT", 1), ("SET", "a:4", 1))
        self.assertEqual(follower.stop(), 0, follower.log())
        first, _, second = run_all(target, ("KEYS", "*"), ("SELECT", 1), ("KEYS", "*"))
        self.assertEqual((sorted(first), second), ([b"a:1", b"a:3", b"b:old"], [b"a:old"]))

    def test_servers_that_do_not_fit_are_refused(self):
        node, redis = self.node(), self.redis()
        call(redis, "SET", "kept", 1)
        self.assert_fails(["--import", url(redis), url(node), "--follow"], "needs Quorate 0.12.1")
        self.assert_fails(["--import", url(node), url(node), "--follow"], "it is a Quorate")
        call(node, "REPLICAOF", "127.0.0.1", redis.port)
        self.assert_fails(["--import", url(node), url(redis), "--follow"], "REPLICAOF NO ONE")
        self.assertEqual(call(redis, "GET", "kept"), b"1")


class RedisCluster(MovingBackCase):
    def test_three_nodes_under_load_through_a_resharding_and_a_failover(self):
        nodes = self.cluster().nodes
        masters, replica = self.cluster_with_replica()
        run_all(nodes[0], ("RPUSH", "queue", *range(200)), ("MSET", "{queue}1", 1, "{queue}2", 2))
        with LoadGenerator(nodes, change_keys) as writers:
            follower = self.follow(nodes[0], masters[1])
            writers.wait_for_writes(50)
            slot = call(masters[0], "CLUSTER", "KEYSLOT", "queue")
            move_slot(masters, slot, masters[2], masters[0], lambda: writers.wait_for_writes(20))
            writers.wait_for_writes(20)
            self.assertEqual(follower.log().count(FULL_COPY), 1, follower.log())
            self.assertIn("errorstat_ASK", masters[2].info("errorstats"))
            masters[1].kill()
            self.assertEqual(call(replica, "CLUSTER", "FAILOVER", "TAKEOVER"), b"OK")
            follower.wait_for(FOLLOWING, 2)
            writers.wait_for_writes(50)
        self.switch_over(follower, nodes[0], masters[0])


class Failures(MovingBackCase):
    def test_a_stop_fails_while_the_source_is_written_or_a_key_is_refused(self):
        source, target = self.node(), self.redis()
        follower = self.follow(source, target)
        with Load(source) as load:
            load.wait_for_writes(1)
            self.assertEqual(follower.stop(), 1, follower.log())
        self.assertIn("changes are still arriving", follower.log())

        call(target, "ACL", "SETUSER", "default", "-set")
        follower = self.follow(source, target)
        call(source, "SET", "refused", 1)
        self.assertEqual(follower.stop(), 1, follower.log())
        self.assertIn("1 keys could not be copied", follower.log())

    def test_a_stop_fails_if_the_node_is_cut_off_from_its_cluster(self):
        nodes, target = self.cluster().nodes, self.redis()
        follower = self.follow(nodes[0], target)
        for node in nodes[1:]:
            node.kill()
        # A coordinator may confirm the stop while it has its lease, since no other node can take writes.
        wait_until("the lease has ended", lambda: isinstance(call(nodes[0], "DBSIZE"), wire.ReplyError), 60)
        self.assertEqual(follower.stop(), 1, follower.log())
        self.assertIn("has not confirmed", follower.log())

    def test_a_target_that_evicts_or_lacks_a_database_ends_the_import(self):
        source, target = self.node(), self.redis(options=[("maxmemory", "3mb"), ("maxmemory-policy", "allkeys-lru")])
        run_all(source, *(("SET", f"k{i}", os.urandom(1000)) for i in range(5000)), ("SELECT", 1), ("SET", "k", 1))
        self.assert_fails(["--import", url(source), url(target), "--follow"], "it evicts keys")
        masters = self.redis_cluster(THIRDS)
        self.assert_fails(["--import", url(source), url(masters[0]), "--follow"], "SELECT 1 was refused")

    def test_large_keys_arrive_in_pieces_from_nodes_that_store_a_part(self):
        nodes = self.cluster(4).nodes
        masters, replica = self.cluster_with_replica()
        names = ["large", "a}b", "{tag}c"]
        for name in names:
            run_all(nodes[0], *(("RPUSH", name, *(os.urandom(10_000) for _ in range(100))) for _ in range(9)))
        run_all(nodes[0], *(("SADD", f"set{i}", *range(50)) for i in range(40)))
        follower = self.follow(nodes[0], masters[0])
        for master in masters:
            for name in call(master, "KEYS", "set*"):
                call(master, "DEL", name)
        run_all(nodes[1], *(("SADD", f"set{i}", "more") for i in range(40)), ("RENAME", "large", "renamed"))
        wait_until("the sets", lambda: sum(len(call(master, "KEYS", "set*")) for master in masters) == 40)
        self.assertEqual(follower.log().count(FULL_COPY), 1, follower.log())
        self.switch_over(follower, nodes[0], masters[0])

    def test_the_manual_s_switchover_after_a_manual_failover_and_a_restart_of_the_source(self):
        source = self.node()
        masters, replica = self.cluster_with_replica()
        with LoadGenerator([source], change_keys) as writers:
            follower = self.follow(source, masters[0])
            self.assertEqual(call(replica, "CLUSTER", "FAILOVER"), b"OK")
            follower.wait_for(FOLLOWING, 2)
            writers.wait_for_writes()
        source.kill()
        source.start()
        follower.wait_for(FOLLOWING, 3)
        # The read timeout of a client may expire during the pause.
        with LoadGenerator([source], change_keys, on_disconnect=OnDisconnect.STOP) as writers:
            writers.wait_for_writes()
            self.assertEqual(call(source, "CLIENT", "PAUSE", 120_000, "WRITE"), b"OK")
            try:
                self.switch_over(follower, source, masters[0])
            finally:
                call(source, "CLIENT", "UNPAUSE")


class Users(MovingBackCase):
    RULES = ("on", ">secret", "~app:*", "%R~shared:*", "&news", "+@read", "+set", "(~other:*", "+del)")

    def assert_has_user(self, server):
        with contextlib.closing(wire.Connection(server.port)) as connection:
            self.assertIn("WRONGPASS", connection.call("AUTH", "app", "wrong"))
            self.assertEqual(connection.call("AUTH", "app", "secret"), b"OK")
        allowed = [("SET", "app:1", 1), ("GET", "shared:1"), ("DEL", "other:1")]
        for command in (*allowed, ("SET", "shared:1", 1), ("DEL", "app:1"), ("SUBSCRIBE", "other")):
            self.assertEqual(call(server, "ACL", "DRYRUN", "app", *command) == b"OK", command in allowed, command)

    def test_users_move_in_and_back_to_every_node(self):
        redis, node = self.redis(), self.node(password="own")
        run_all(redis, ("ACL", "SETUSER", "app", *self.RULES), ("SET", "key", 1))
        call(node, "ACL", "SETUSER", "app", "on", ">wrong", "~*", "+@all")
        self.assert_succeeds("--import", url(redis), url(node, ":own@"), "--users")
        self.assert_has_user(node)
        self.assertEqual(call(node, "GET", "key"), b"1")

        masters, replica = self.cluster_with_replica()
        for each in (*masters, replica):
            call(each, "ACL", "SETUSER", "admin", "on", ">there", "~*", "+@all")
        call(node, "ACL", "SETUSER", "admin", "off")
        status, said = self.run_tool("--import", url(node, ":own@"), url(masters[0], "admin:there@"), "--users-only")
        self.assertEqual(status, 0, said)
        self.assertIn('the user "admin", because the import logs in', said)
        self.assertIn('the user "default", because the target\'s replicas', said)
        for each in (*masters, replica):
            self.assert_has_user(each)
            self.assertEqual(run_all(each, ("DBSIZE",), ("AUTH", "admin", "there")), [0, b"OK"])

    def test_a_lone_node_keeps_imported_users_until_one_of_its_files_has_them(self):
        redis, acl_file = self.redis(), pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "users.acl")
        acl_file.touch()
        run_all(redis, ("ACL", "SETUSER", "app", *self.RULES), ("ACL", "SETUSER", "deleted"))
        plain, with_file = self.node(), self.node(options=[("aclfile", acl_file)])
        for node in (plain, with_file):
            self.assert_succeeds("--import", url(redis), url(node), "--users-only")
            run_all(node, ("ACL", "DELUSER", "deleted"), ("ACL", "SETUSER", "unsaved"))
            for _ in range(2):
                node.kill()
                node.start()
                self.assertEqual(call(node, "ACL", "USERS"), [b"app", b"default"])
                self.assert_has_user(node)
        call(with_file, "ACL", "SAVE")
        with_file.stop()
        acl_file.write_text("")
        with_file.start()
        self.assertEqual(call(with_file, "ACL", "USERS"), [b"default"])

    def test_the_default_user_is_copied_by_another_and_refused_rules_are_named(self):
        node, redis = self.node(password="own"), self.redis()
        call(redis, "ACL", "SETUSER", "admin", "on", ">there", "~*", "+@all")
        call(node, "ACL", "SETUSER", "operator", "on", ">x", "+dyn.members")
        arguments = ["--import", url(node, ":own@"), url(redis, "admin:there@"), "--users"]
        self.assert_fails(arguments, 'Not copied: the user "operator"', "dyn.members")
        self.assertIn("NOAUTH", call(redis, "GET", "key"))
        self.assertEqual(call(redis, "AUTH", "own"), b"OK")


if __name__ == "__main__":
    compat_case.main()
