#!/usr/bin/env python3
"""TLS for clients: redis-cli, redis-benchmark and redis-py with certificates of their own and without, large
values and long pipelines, new certificates while clients are connected, and whoever speaks something else."""

import os
import pathlib
import socket
import ssl
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import authority, compat_case, replication_case, skips, wire
from harness import server as server_module
from harness.load_generator import LoadClient, LoadGenerator
from harness.waiting import wait_until

FILES = ("tls-cert-file", "tls-key-file", "tls-ca-cert-file")


class Tls(compat_case.ServerCase):
    """Against one node of those under test, each in its turn."""

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        folder = tempfile.TemporaryDirectory(prefix="quorate-tls-")
        cls.addClassCleanup(folder.cleanup)
        cls.authority = authority.Authority(pathlib.Path(folder.name), "ours")
        cls.other = authority.Authority(pathlib.Path(folder.name), "other")
        cls.own = cls.authority.sign("server")
        cls.client = cls.authority.sign("client")
        cls.ports = {}

    def setUp(self) -> None:
        super().setUp()
        self.node = self.server.one_node()
        self.port = self.ports.setdefault(self.node.port, server_module.free_port())
        self.configure(*self.own, self.authority.certificate, peers="yes", port=self.port)

    def config_set(self, *settings: object) -> object:
        with self.node.connect() as connection:
            return connection.call("CONFIG", "SET", *settings)

    def configure(self, cert: str, key: str, authorities: object, peers: str, port: int) -> None:
        files = [part for pair in zip(FILES, (cert, key, authorities)) for part in pair]
        reply = self.config_set(*files, "tls-auth-clients", peers, "tls-port", port)
        self.assertEqual(reply, b"OK", self.node.log_tail())

    def context(self, with_certificate: bool = True) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=str(self.authority.certificate))
        if with_certificate:
            context.load_cert_chain(*self.client)
        return context

    def connect(self, context: ssl.SSLContext | None = None) -> wire.Connection:
        connection = wire.Connection(self.port)
        connection.socket = (context or self.context()).wrap_socket(
            connection.socket, server_hostname="127.0.0.1"
        )
        return connection

    def refused(self, context: ssl.SSLContext) -> None:
        with self.assertRaises((ssl.SSLError, ConnectionError)):
            with self.connect(context) as connection:
                connection.call("PING")  # with TLS 1.3 the client learns of it only now

    def run_client(self, program: str, *arguments: str) -> str:
        files = ("--cacert", str(self.authority.certificate), "--cert", self.client[0])
        done = subprocess.run(
            [program, "-p", str(self.port), "--tls", *files, "--key", self.client[1], *arguments],
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_redis_cli(self) -> None:
        self.assertEqual(self.run_client("redis-cli", "SET", "k", "v"), "OK\n")
        self.assertEqual(self.run_client("redis-cli", "-3", "GET", "k"), "v\n")
        with self.server.connect() as connection:
            self.assertEqual(connection.call("GET", "k"), b"v")

    def test_a_certificate_names_its_user(self) -> None:
        reply = self.config_set("tls-auth-clients-user", "CN")
        if self.node.redis and reply != b"OK":
            self.skipTest(skips.by_design("Redis has it from 8.6 on"))
        self.assertEqual(reply, b"OK")
        self.addCleanup(self.config_set, "tls-auth-clients-user", "off")
        with self.node.connect() as admin:
            admin.call("ACL", "SETUSER", "client", "on", "~*", "+get", "+acl|whoami")
            admin.call("ACL", "SETUSER", "away", "off", "~*", "+@all")
            admin.call("ACL", "LOG", "RESET")
            with self.connect() as connection:
                self.assertEqual(connection.call("ACL", "WHOAMI"), b"client")
                self.assertIsInstance(connection.call("SET", "k", "v"), wire.ReplyError)
            for name in ("nobody", "away"):
                context = self.context(with_certificate=False)
                context.load_cert_chain(*self.authority.sign(name))
                with self.connect(context) as connection:
                    self.assertEqual(connection.call("ACL", "WHOAMI"), b"default")
            denied = [entry[entry.index(b"username") + 1] for entry in admin.call("ACL", "LOG")]
            self.assertEqual(set(denied), {b"client", b"nobody", b"away"})
            admin.call("ACL", "DELUSER", "client", "away")

    def test_redis_benchmark(self) -> None:
        answer = self.run_client("redis-benchmark", "-t", "set,get", "-n", "2000", "-P", "8", "-q")
        self.assertIn("GET: ", answer)

    def test_redis_py(self) -> None:
        try:
            import redis  # pylint: disable=import-outside-toplevel
        except ImportError:
            self.skipTest("redis-py is missing")
        client = redis.Redis(
            port=self.port,
            ssl=True,
            ssl_ca_certs=str(self.authority.certificate),
            ssl_certfile=self.client[0],
            ssl_keyfile=self.client[1],
        )
        with client.pipeline() as pipeline:
            pipeline.set("k", "v").get("k")
            self.assertEqual(pipeline.execute(), [True, b"v"])
        client.close()

    def test_clients_of_node(self) -> None:
        if "QUORATE_TEST_MODULES" not in os.environ:
            self.skipTest("the clients are not installed")
        program = pathlib.Path(__file__).with_name("tls_clients.mjs")
        command = ["node", str(program), str(self.port), str(self.authority.certificate), *self.client]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.stdout, "ok\n", done.stderr)

    def test_other_nodes_are_named_with_their_ports_for_tls(self) -> None:
        nodes = getattr(self.server, "nodes", [self.server])
        if self.node.redis or len(nodes) == 1:
            self.skipTest(skips.by_design("there are no other nodes"))
        for node in nodes:
            self.node = node
            port = self.ports.setdefault(node.port, server_module.free_port())
            self.configure(*self.own, self.authority.certificate, peers="yes", port=port)
        self.port = port

        def ports(connection: wire.Connection) -> set[int]:
            return {node[1] for shard in connection.call("CLUSTER", "SLOTS") for node in shard[2:]}

        with self.connect() as over_tls, nodes[0].connect() as plain:
            expected = set(self.ports.values())
            wait_until("the TLS ports", lambda: ports(over_tls) == expected, 10, details=lambda: ports(over_tls))
            self.assertEqual(ports(plain), {node.port for node in nodes})
            line = over_tls.call("CLUSTER", "NODES").decode().splitlines()[0]
            self.assertIn(int(line.split()[1].partition("@")[0].partition(":")[2]), self.ports.values())

    def test_large_values_and_long_pipelines(self) -> None:
        value = bytes(range(256)) * 40_000
        with self.connect() as connection:
            self.assertEqual(connection.call("SET", "large", value), b"OK")
            self.assertEqual(connection.call("GET", "large"), value)
            replies = connection.pipeline([("GET", "large")] * 5 + [("INCR", "n")] * 20_000)
            self.assertEqual(replies, [value] * 5 + list(range(1, 20_001)))

    def test_a_reply_that_is_followed_by_the_end_comes_whole(self) -> None:
        value = b"v" * 3_000_000
        with self.connect() as connection:
            connection.call("SET", "large", value)
            self.assertEqual(connection.pipeline([("GET", "large"), ("QUIT",)]), [value, b"OK"])

    def test_clients_without_a_certificate(self) -> None:
        self.refused(self.context(with_certificate=False))
        for peers in ("optional", "no"):
            self.assertEqual(self.config_set("tls-auth-clients", peers), b"OK")
            with self.connect(self.context(with_certificate=False)) as connection:
                self.assertEqual(connection.call("PING"), b"PONG")

    def test_a_certificate_of_another_authority(self) -> None:
        for peers in ("yes", "optional"):
            self.assertEqual(self.config_set("tls-auth-clients", peers), b"OK")
            context = self.context(with_certificate=False)
            context.load_cert_chain(*self.other.sign("stranger"))
            self.refused(context)

    def test_versions(self) -> None:
        for versions, version in (("TLSv1.2", "TLSv1.2"), ("TLSv1.3", "TLSv1.3"), ("", "TLSv1.3")):
            self.assertEqual(self.config_set("tls-protocols", versions), b"OK")
            with self.connect() as connection:
                self.assertEqual(connection.socket.version(), version)
        context = self.context()
        context.maximum_version = ssl.TLSVersion.TLSv1_1
        self.refused(context)

    def test_new_certificates_while_clients_are_connected(self) -> None:
        with self.connect() as before:
            certificate, key = self.authority.sign("renewed")
            reply = self.config_set("tls-cert-file", certificate, "tls-key-file", key)
            self.assertEqual(reply, b"OK")
            with self.connect() as after:
                subject = dict(pair[0] for pair in after.socket.getpeercert()["subject"])
                self.assertEqual(subject["commonName"], "renewed")
            self.assertEqual(before.call("PING"), b"PONG")

    def test_new_certificates_under_load(self) -> None:
        """For as many seconds as the environment says, one each second."""
        seconds = int(os.environ.get("QUORATE_TLS_SECONDS", "2"))
        done: list[object] = []

        def load(client: LoadClient) -> None:
            with self.connect() as fresh:
                done.extend((client.connection.call("INCR", "load"), fresh.call("PING")))

        with LoadGenerator([self] * 4, load):
            for second in range(seconds):
                files = self.authority.sign(f"of-second-{second}")
                self.configure(*files, self.authority.certificate, "yes", self.port)
                time.sleep(1)
        self.assertGreater(len(done), 20 * seconds)
        self.assertFalse([reply for reply in done if isinstance(reply, wire.ReplyError)])

    def test_files_that_are_replaced_in_place(self) -> None:
        if self.node.redis:
            self.skipTest(skips.by_design("Redis has to be told"))
        certificate, key = self.authority.sign("in-place")
        self.configure(certificate, key, self.authority.certificate, peers="yes", port=self.port)
        other_certificate, other_key = self.authority.sign("later")

        def served() -> str:
            with self.connect() as connection:
                return dict(pair[0] for pair in connection.socket.getpeercert()["subject"])["commonName"]

        self.assertEqual(served(), "in-place")
        pathlib.Path(other_certificate).replace(certificate)
        self.assertEqual(served(), "in-place")  # its key is still to come
        pathlib.Path(other_key).replace(key)
        self.assertEqual(served(), "later")

    def test_what_cannot_be_used_changes_nothing(self) -> None:
        for setting in (("tls-cert-file", "/nowhere"), ("tls-key-file", self.client[1]), ("tls-protocols", "SSL")):
            self.assertIn("Unable to update TLS configuration", self.config_set(*setting))
            with self.connect() as connection:
                self.assertEqual(connection.call("PING"), b"PONG")

    def test_those_who_speak_something_else(self) -> None:
        silent = [socket.create_connection(("127.0.0.1", self.port)) for _ in range(20)]
        with wire.Connection(self.port, timeout_s=5) as plain:
            plain.send("PING")
            data, closed = plain.read_to_end(quiet_s=5)
            self.assertTrue(closed)
            self.assertNotIn(b"PONG", data)
        with self.connect() as connection:
            self.assertEqual(connection.call("PING"), b"PONG")
        for one in silent:
            one.close()


class OutgoingConnections(replication_case.ReplicationCase):
    """The servers' certificates are not valid for clients, and name no address of theirs."""

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.authority = authority.Authority(self.folder, "ours")
        own = self.authority.sign("server", "extendedKeyUsage=serverAuth")
        self.files = list(zip(FILES, (*own, self.authority.certificate)))
        certificate, plain_key = self.authority.sign("client", "extendedKeyUsage=clientAuth")
        key = str(self.folder / "encrypted.key")
        authority.openssl("pkey", "-in", plain_key, "-aes128", "-passout", "pass:phrase", "-out", key)
        self.client_files = [
            ("tls-client-cert-file", certificate),
            ("tls-client-key-file", key),
            ("tls-client-key-file-pass", "phrase"),
        ]

    def test_a_replica_shows_the_client_certificate(self) -> None:
        port = server_module.free_port()
        master = self.node(options=[("tls-port", port), *self.files])
        replica = self.node(options=[("tls-replication", "yes"), *self.files])
        with master.connect() as there, replica.connect() as here:
            there.call("SET", "key", "value")
            here.call("REPLICAOF", "127.0.0.1", port)
            wait_until("the refusal", lambda: "cannot be replicated" in replica.log())
            self.assertRegex(replica.log(), "cannot be replicated.*certificate")
            settings = [word for pair in self.client_files for word in pair]
            self.assertEqual(here.call("CONFIG", "SET", *settings), b"OK")
            wait_until("the key", lambda: here.call("GET", "key") == b"value")

    def test_nodes_show_the_client_certificate(self) -> None:
        nodes = self.cluster(options=[("tls-cluster", "yes"), *self.files, *self.client_files])
        with nodes.connect() as one, nodes.connect() as other:
            self.assertEqual(one.call("SET", "key", "value"), b"OK")
            self.assertEqual(other.call("GET", "key"), b"value")


if __name__ == "__main__":
    compat_case.main()
