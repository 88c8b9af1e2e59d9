#!/usr/bin/env python3
"""A protection that the configuration or CONFIG SET asks for is given, or it is refused. Needs openssl."""

import grp
import os
import pathlib
import shutil
import signal
import socket
import stat
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module
from harness.authority import Authority
from harness.operating_case import OperatingCase
from harness.replication_case import call, url
from harness.waiting import wait_until

NO_REPLICAS = "NOREPLICAS Not enough good replicas to write."
MASTER_DOWN = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
TLS_REFUSAL = "Unable to update TLS configuration"


def words(options):
    return [str(word) for pair in options for word in pair]


def arguments(options):
    return words((f"--{name}", value) for name, value in options)


def run_tool(*command):
    return subprocess.run([compat_case.binary(), *command], capture_output=True, text=True, timeout=60, check=False)


class ProtectionCase(OperatingCase):
    def assert_does_not_start(self, options, reason, **more):
        with self.assertRaisesRegex(server_module.ServerFailed, reason):
            self.node(options=options, **more)

    def wait_for_reply(self, node, command, expected):
        """Each connection goes to the next shard, so this waits for the reply of two shards."""
        wait_until(expected, lambda: [call(node, *command) for _ in range(2)] == [expected] * 2,
                   details=lambda: f"{call(node, *command)}\n{node.log_tail()}")

    def listener(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(30)
        return listener


class Tls(ProtectionCase):
    def setUp(self):
        self.files = Authority(self.folder(), "authority").directives("node")

    def test_a_node_does_not_start_without_the_files(self):
        uses = [("tls-cluster", "yes"), ("tls-cluster", "prefer"), ("tls-replication", "yes")]
        for use in (*uses, ("tls-port", server_module.free_port())):
            for count, reason in enumerate(("No tls-cert-file", "No tls-key-file", "Either tls-ca-cert-file")):
                with self.subTest(use=use, reason=reason):
                    self.assert_does_not_start([use, *self.files[:count]], f"Failed to configure TLS: {reason}")

    def test_config_set_refuses_what_the_files_cannot_give(self):
        node = self.node()
        self.assertIn("immutable", call(node, "CONFIG", "SET", "tls-cluster", "yes"))
        for use in (("tls-replication", "yes"), ("tls-port", server_module.free_port())):
            self.assertIn(TLS_REFUSAL, call(node, "CONFIG", "SET", *use))
            self.assertIn(TLS_REFUSAL, call(node, "CONFIG", "SET", *use, *words(self.files[:2])))
        for use in ("tls-cluster", "tls-replication"):
            node = self.node(options=[(use, "yes"), *self.files])
            for name, value in self.files:
                self.assertIn(TLS_REFUSAL, call(node, "CONFIG", "SET", name, ""))
                self.assertEqual(call(node, "CONFIG", "GET", name)[1].decode(), value)

    def test_tls_replication_ends_a_link_in_plain_text(self):
        master = self.node()
        node = self.node(options=[("replicaof", f"127.0.0.1 {master.port}"), *self.files])
        wait_until("the link", lambda: node.info("replication").get("master_link_status") == "up")
        self.assertEqual(call(node, "CONFIG", "SET", "tls-replication", "yes"), b"OK")
        wait_until("the end of the link", lambda: master.info("replication")["connected_slaves"] == "0")

    def test_a_member_without_files_does_not_replicate_in_plain_text(self):
        equipped, bare = self.cluster(2).nodes
        self.assertEqual(call(equipped, "CONFIG", "SET", *words(self.files), "tls-replication", "yes"), b"OK")
        self.wait_for_reply(bare, ("CONFIG", "GET", "tls-replication"), [b"tls-replication", b"yes"])

    def test_a_tool_does_not_read_in_plain_text_under_tls_replication(self):
        source = self.node()
        for tool in (("--import", url(source), url(self.node())), ("--backup", url(source), str(self.folder()))):
            done = run_tool(*tool, "--tls-replication", "yes")
            self.assertEqual(done.returncode, 1)
            self.assertIn("rediss://", done.stderr)


class RenewedCertificates(ProtectionCase):
    """The source moves to a new authority, and so do the files of a tool that is running."""

    def setUp(self):
        self.old, self.new = (Authority(self.folder(), name) for name in ("old", "new"))
        port = server_module.free_port()
        self.source = self.node(options=[("tls-port", port), *self.old.directives("source")])
        self.source_url = f"rediss://127.0.0.1:{port}"
        self.files = self.old.directives("tool")
        self.output = self.folder() / "output"

    def start_tool(self, *command):
        with self.output.open("w") as output:
            tool = subprocess.Popen([compat_case.binary(), *command, *arguments(self.files)],
                                    stdout=output, stderr=subprocess.STDOUT)
        self.addCleanup(tool.wait)
        self.addCleanup(tool.kill)
        self.wait_for_reader()

    def wait_for_reader(self):
        wait_until("the tool reads the stream", lambda: "state=online" in str(self.source.info("replication")),
                   details=self.output.read_text)

    def renew_and_restart_the_source(self):
        for (_, used), (_, renewed) in zip(self.files, self.new.directives("tool")):
            shutil.copyfile(renewed, used)
        self.source.stop()
        for name, value in self.new.directives("source"):
            self.source.configure(name, value)
        self.source.start()
        self.wait_for_reader()

    def wait_for_bases(self, count):
        wait_until("a base", lambda: self.output.read_text().count("can be restored from") == count,
                   details=self.output.read_text)

    def test_a_backup_goes_on(self):
        self.start_tool("--backup", self.source_url, str(self.folder()))
        self.wait_for_bases(1)
        self.renew_and_restart_the_source()
        self.wait_for_bases(2)

    def test_an_import_follows_on(self):
        target = self.start("redis-server")
        call(self.source, "SET", "key", "before")
        self.start_tool("--import", self.source_url, url(target), "--follow")
        self.wait_for_reply(target, ("GET", "key"), b"before")
        self.renew_and_restart_the_source()
        call(self.source, "SET", "key", "after")
        self.wait_for_reply(target, ("GET", "key"), b"after")


class MinimumOfReplicas(ProtectionCase):
    def test_a_lone_node_counts_the_replicas_that_respond(self):
        node = self.node(threads=2, options=[("min-slaves-to-write", 1), ("min-slaves-max-lag", 1)])
        self.assertEqual(call(node, "SET", "key", "alone"), NO_REPLICAS)
        self.assertIn(NO_REPLICAS, call(node, "EVAL", "redis.call('set', KEYS[1], 'alone')", 1, "key"))
        self.assertIsNone(call(node, "GET", "key"))
        replica = self.start("redis-server", options=[("replicaof", f"127.0.0.1 {node.port}")])
        write = ("SET", "key", "copied")
        self.wait_for_reply(node, write, b"OK")
        replica.process.send_signal(signal.SIGSTOP)
        self.wait_for_reply(node, write, NO_REPLICAS)
        replica.process.send_signal(signal.SIGCONT)
        self.wait_for_reply(node, write, b"OK")
        replica.kill()
        self.wait_for_reply(node, write, NO_REPLICAS)
        self.assertEqual(call(node, "CONFIG", "SET", "min-replicas-max-lag", 0), b"OK")
        self.wait_for_reply(node, write, b"OK")

    def test_exec_checks_again(self):
        node = self.node()
        with node.connect() as connection:
            connection.call("MULTI")
            self.assertEqual(connection.call("SET", "key", "queued"), b"QUEUED")
            self.assertEqual(call(node, "CONFIG", "SET", "min-replicas-to-write", 1), b"OK")
            self.assertRegex(connection.call("EXEC"), "^EXECABORT.*NOREPLICAS")
        self.assertIsNone(call(node, "GET", "key"))

    def test_a_cluster_counts_its_healthy_members(self):
        first, second, third = self.found(self.planned()).nodes
        write = ("SET", "key", "value")
        self.assertEqual(call(first, "CONFIG", "SET", "min-replicas-to-write", 2), b"OK")
        self.wait_for_reply(second, write, b"OK")
        third.stop()
        for node in (first, second):
            self.wait_for_reply(node, write, NO_REPLICAS)
            self.wait_for_reply(node, ("GET", "key"), b"value")
        third.start()
        self.wait_for_reply(second, write, b"OK")


class StaleData(ProtectionCase):
    def test_a_replica_serves_data_only_while_it_is_linked(self):
        master = self.node()
        call(master, "SET", "key", "value")
        node = self.node(threads=2)
        call(node, "REPLICAOF", "127.0.0.1", master.port)
        self.assertEqual(call(node, "CONFIG", "SET", "slave-serve-stale-data", "no"), b"OK")
        self.wait_for_reply(node, ("GET", "key"), b"value")
        master.stop()
        self.wait_for_reply(node, ("GET", "key"), MASTER_DOWN)
        self.assertIn(MASTER_DOWN, call(node, "EVAL", "return redis.call('get', KEYS[1])", 1, "key"))
        self.assertEqual(node.info("replication")["master_link_status"], "down")
        master.start()
        self.wait_for_reply(node, ("GET", "key"), b"value")

        # The node has stored that its link is up.
        node.kill()
        master.kill()
        node.configure("replica-serve-stale-data", "no")
        with node.launch() as connection:
            reply = wait_until("loaded", lambda: "LOADING" not in str(found := connection.call("GET", "key")) and found)
        self.assertEqual(reply, MASTER_DOWN)
        wait_until("the promotion", lambda: call(node, "REPLICAOF", "NO", "ONE") == b"OK")
        self.wait_for_reply(node, ("GET", "key"), b"value")

    def test_every_member_refuses(self):
        master = self.node()
        call(master, "SET", "key", "value")
        nodes = self.found(self.planned()).nodes
        call(nodes[0], "REPLICAOF", "127.0.0.1", master.port)
        self.assertEqual(call(nodes[0], "CONFIG", "SET", "replica-serve-stale-data", "no"), b"OK")
        for node in nodes:
            self.wait_for_reply(node, ("GET", "key"), b"value")
        master.kill()
        for node in nodes:
            self.wait_for_reply(node, ("GET", "key"), MASTER_DOWN)


class UserDataInTheLog(ProtectionCase):
    def log_of_a_replica(self, hides):
        node = self.node(options=[("replica-read-only", "no"), ("hide-user-data-from-log", hides)])
        with node.connect() as connection:
            connection.call("CLIENT", "SETNAME", "private-client")
            connection.call("FLUSHALL")
        self.assertEqual(call(node, "DYN.COLOCATE", "ADD", "private-prefix:*:"), b"OK")
        self.assertEqual(call(node, "DYN.COLOCATE", "REMOVE", "private-prefix:*:"), b"OK")
        redis = self.start("redis-server", options=[("repl-diskless-sync-delay", 0)])
        call(redis, "SET", "copied", 1)
        call(node, "REPLICAOF", "127.0.0.1", redis.port)
        self.wait_for_reply(node, ("GET", "copied"), b"1")
        self.assertEqual(call(node, "SET", "private-key", "a string"), b"OK")
        call(redis, "LPUSH", "private-key", "element")
        wait_until("the refusal", lambda: "is left out" in node.log(), details=node.log_tail)
        return node.log()

    def test_keys_prefixes_and_names_are_hidden(self):
        self.assertRegex(self.log_of_a_replica("no"), "(?s)private-client.*private-prefix.*private-key")
        self.assertNotIn("private", self.log_of_a_replica("yes"))

    def test_config_set_hides_them(self):
        node = self.node()
        with node.connect() as connection:
            connection.call("CLIENT", "SETNAME", "private-client")
            self.assertEqual(connection.call("CONFIG", "SET", "hide-user-data-from-log", "yes"), b"OK")
            connection.call("FLUSHALL")
        self.assertRegex(node.log(), r"FLUSHALL.*name=\*redacted\*")


class Sockets(ProtectionCase):
    def test_the_unix_socket_gets_its_group(self):
        path = self.folder() / "socket"
        self.assert_does_not_start([("unixsocket", path), ("unixsocketgroup", "no-such-group")], "no such group")
        # Only root can give a file to a group of which it is no member.
        allowed = [group.gr_gid for group in grp.getgrall()] if os.geteuid() == 0 else os.getgroups()
        group = grp.getgrgid(next((gid for gid in allowed if gid != os.getegid()), os.getegid()))
        self.node(options=[("unixsocket", path), ("unixsocketgroup", group.gr_name), ("unixsocketperm", 770)])
        self.assertEqual((path.stat().st_gid, stat.S_IMODE(path.stat().st_mode)), (group.gr_gid, 0o770))

    def source_of_next_connection(self, listener):
        connection, (address, _) = listener.accept()
        connection.close()
        return address

    def test_connections_come_from_the_source_address(self):
        node = self.node(options=[("bind-source-addr", "127.0.0.2")])
        peer, master, source = self.listener(), self.listener(), self.listener()
        call(node, "CLUSTER", "MEET", "127.0.0.1", peer.getsockname()[1], peer.getsockname()[1])
        self.assertEqual(self.source_of_next_connection(peer), "127.0.0.2")
        self.assertEqual(call(node, "CONFIG", "SET", "bind-source-addr", "127.0.0.3"), b"OK")
        call(node, "REPLICAOF", *master.getsockname())
        self.assertEqual(self.source_of_next_connection(master), "127.0.0.3")

        command = ["--backup", f"redis://127.0.0.1:{source.getsockname()[1]}", self.folder()]
        with subprocess.Popen([compat_case.binary(), *command, "--bind-source-addr", "127.0.0.4"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as tool:
            try:
                self.assertEqual(self.source_of_next_connection(source), "127.0.0.4")
            finally:
                tool.kill()

    def test_an_unusable_source_address_is_refused(self):
        node = self.node()
        for address, reason in (("192.0.2.1", "connections cannot come from"), ("name", "is not an IP address")):
            self.assert_does_not_start([("bind-source-addr", address)], reason)
            self.assertIn(reason, call(node, "CONFIG", "SET", "bind-source-addr", address))

    def test_the_listeners_are_marked_or_the_node_does_not_start(self):
        options = [("socket-mark-id", 42)]
        with socket.socket() as probe:
            try:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, 42)
            except PermissionError:
                self.assert_does_not_start(options, "CAP_NET_ADMIN")
                return
        node = self.node(options=options)
        listed = subprocess.run(["ss", "-Hlnte", f"sport = :{node.port}"], capture_output=True, text=True, check=True)
        self.assertIn("fwmark:0x2a", listed.stdout)
        self.assertIn("immutable", call(node, "CONFIG", "SET", "socket-mark-id", 7))
        self.assert_does_not_start(options, "CAP_NET_ADMIN", wrapper=["setpriv", "--bounding-set=-net_admin,-net_raw"])


if __name__ == "__main__":
    compat_case.main()
