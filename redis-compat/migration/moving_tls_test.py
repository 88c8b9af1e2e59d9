#!/usr/bin/env python3
"""Every way of moving in and back works over TLS: REPLICAOF a Redis or a Redis Cluster, --import, --compare,
--import --follow, --backup and --restore. Needs redis-server and openssl."""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup, BackupCase
from harness import cluster, compat_case
from harness import server as server_module
from harness.authority import Authority
from harness.redis_cluster import Writers, fill
from harness.replication_case import Load, call, tls_port, tls_url, url
from harness.waiting import wait_until
from migration.copying_test import CopyingCase
from migration.follow_cluster_test import ALL_TAGS, SOURCE, SourceCase, nodes_of
from migration.moving_back_test import FOLLOWING, Follower


class TlsCase(SourceCase, CopyingCase, BackupCase):
    """All servers demand a client certificate. They keep their plain ports for the test itself."""

    def setUp(self):
        authority = Authority(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), "authority")
        self.files = authority.directives("server")
        self.tool_options = [word for name, value in authority.directives("tool") for word in (f"--{name}", value)]
        self.replica_options = [("tls-replication", "yes"), *authority.directives("replica")]

    def listening(self):
        return [("tls-port", server_module.free_port()), *self.files]

    def listening_cluster(self):
        nodes = cluster.Cluster(compat_case.binary())
        for node in nodes.nodes:
            node.options += self.listening()
        return self.enterContext(nodes)

    def assert_tool_succeeds(self, *arguments):
        self.assert_succeeds(*arguments, *self.tool_options)

    def check_following_a_redis_cluster(self, replica):
        source = self.source(tls_files=self.files)
        fill(source, 500)
        self.assertEqual(call(replica, "REPLICAOF", "127.0.0.1", tls_port(source.nodes[0])), b"OK")
        for end in (replica.stop, replica.kill):
            with Writers(source, ALL_TAGS) as writers:
                self.wait_for_link(replica)
                for master in source.nodes:
                    call(master, "CLIENT", "KILL", "TYPE", "replica")
                writers.wait_for_writes(30)
            self.assert_follows(source, replica, loads=None)
            self.assertTrue(replica.running(), replica.log_tail())
            end()
            fill(source, 500, end.__name__)
            replica.start()
        self.assert_follows(source, replica, loads=None)
        self.assert_tool_succeeds("--compare", tls_url(source.nodes[1]), url(replica))
        replica.stop()

    def check_following_a_redis(self, replica):
        master = self.start(SOURCE, options=[("repl-diskless-sync-delay", 0), *self.listening()])

        def has_key(key):
            return all(call(node, "EXISTS", key) == 1 for node in nodes_of(replica))

        def write_and_compare(marker):
            with Load(master, workers=1) as load:
                load.wait_for_writes()
            call(master, "SET", marker, 1)
            wait_until("the last write", lambda: has_key(marker), 90, details=replica.log_tail)
            self.assertEqual(self.contents(nodes_of(replica)[0]), self.contents(master))

        self.assertEqual(call(replica, "REPLICAOF", "127.0.0.1", tls_port(master)), b"OK")
        write_and_compare("linked")
        for end in (replica.stop, replica.kill):
            end()
            replica.start()
            write_and_compare(end.__name__)
        replica.stop()


class OneNode(TlsCase):
    def test_follows_a_redis_cluster_also_after_a_restart(self):
        self.check_following_a_redis_cluster(self.node(threads=2, options=self.replica_options))

    def test_follows_a_redis_also_after_a_restart(self):
        self.check_following_a_redis(self.node(threads=2, options=self.replica_options))


class ThreeNodes(TlsCase):
    def test_follow_a_redis_cluster_also_after_a_restart(self):
        self.check_following_a_redis_cluster(self.cluster(options=self.replica_options))

    def test_follow_a_redis_also_after_a_restart(self):
        self.check_following_a_redis(self.cluster(options=self.replica_options))


class Tools(TlsCase):
    def test_a_redis_cluster_is_imported_and_compared(self):
        source, target = self.source(tls_files=self.files), self.node(options=self.listening())
        fill(source, 500)
        both = tls_url(source.nodes[0]), tls_url(target)
        self.assert_tool_succeeds("--import", *both)
        self.assertEqual(self.contents(target), source.contents())
        self.assert_tool_succeeds("--compare", *both)
        call(target, "SET", "k:7", "another")
        self.assert_fails(("--compare", *both, *self.tool_options), 'Differs: "k:7"', "1 keys differ")

    def test_a_redis_and_a_redis_cluster_are_kept_equal_through_a_broken_link(self):
        for target in (self.start(SOURCE, options=self.listening()), self.source(tls_files=self.files).nodes[0]):
            source = self.node(options=self.listening())
            call(source, "MSET", *range(200))
            both = tls_url(source), tls_url(target)
            follower = Follower(self, *both, *self.tool_options)
            follower.wait_for(FOLLOWING)
            self.assertEqual(call(source, "CLIENT", "KILL", "TYPE", "replica"), 1)
            follower.wait_for("Resuming")
            call(source, "MSET", *range(1, 201))
            self.assertEqual(call(source, "CLIENT", "PAUSE", 600_000, "WRITE"), b"OK")
            self.assertEqual(follower.stop(), 0, follower.log())
            self.assert_tool_succeeds("--compare", *both)

    def test_a_node_is_backed_up_and_restored(self):
        node = self.node(options=self.listening())
        self.fill(node)
        backup = Backup(self, node, *self.tool_options, url_of=tls_url)
        backup.next_second()
        call(node, "SET", "late", 1)
        expected = self.contents(node)
        backup.next_second()
        self.assertEqual(backup.stop(), 0, backup.log())
        for options in ((), ("--match", "*")):
            call(node, "FLUSHALL")
            self.assert_restored(backup.restore(node, *options, *self.tool_options))
            self.assertEqual(self.contents(node).keys(), expected.keys())

    def test_the_backup_of_a_cluster_continues_at_another_node(self):
        first, second, third = self.listening_cluster().nodes
        backup = Backup(self, first, *self.tool_options, url_of=tls_url)
        backup.next_second()
        first.kill()
        wait_until("a write without the node", lambda: call(second, "SET", "late", 1) == b"OK")
        backup.next_second()
        self.assertEqual(backup.stop(), 0, backup.log())
        call(second, "DEL", "late")
        self.assert_restored(backup.restore(third, *self.tool_options))
        self.assertEqual(call(second, "GET", "late"), b"1")


if __name__ == "__main__":
    compat_case.main()
