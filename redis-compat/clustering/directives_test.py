#!/usr/bin/env python3
"""CONFIG SET holds for the whole cluster, until a node starts with an edited configuration. Needs openssl."""

import pathlib
import re
import ssl
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import authority, compat_case, wire
from harness.replication_case import ReplicationCase, call
from harness.server import free_port
from harness.waiting import wait_until

SAMPLE = pathlib.Path(__file__).resolve().parents[2] / "conf" / "quorate.conf"


def setting(node, name):
    return call(node, "CONFIG", "GET", name)[1].decode()


def runtime_directives():
    """Returns the comment of each directive that the sample configuration marks [runtime]."""
    paragraphs = re.findall(r"((?:^#.*\n)+)^([a-z]\S*)", SAMPLE.read_text(), re.MULTILINE)
    return {name: comment for comment, name in paragraphs if "[runtime]" in comment}


class Directives(ReplicationCase):
    def folder(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="quorate-directives-")))

    def assert_soon(self, nodes, name, values):
        def found():
            return [setting(node, name) for node in nodes]

        wait_until(f"{name} is {values}", lambda: found() == values, details=found)

    def restart(self, servers, node, **options):
        node.stop()
        for name, value in options.items():
            node.configure(name, value)
        node.start()
        servers.wait_until_up()
        # The node compares its configuration with the cluster's when it has caught up.
        wait_until("the node is ready", lambda: node.info("progress")["readiness"] == "ready")

    def test_the_option_nodes_chooses_the_nodes(self):
        servers = self.cluster()
        first, second, _ = nodes = servers.nodes

        def values(name):
            return [setting(node, name) for node in nodes]

        self.assertEqual(call(first, "CONFIG", "SET", "appendfsync", "always", "hz", 7, "max-disk", 1 << 30), b"OK")
        self.assertEqual([values("appendfsync"), values("hz")], [["always"] * 3, ["7"] * 3])
        self.assertEqual(values("max-disk"), [str(1 << 30), "0", "0"])
        self.assertEqual(call(second, "CONFIG", "SET", "hz", 8, "nodes", "local"), b"OK")
        self.assertEqual(values("hz"), ["7", "8", "7"])
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 7), b"OK")
        self.assertEqual(values("hz"), ["7"] * 3)
        for words in (("maxmemory-policy", "allkeys-lru"), ("replicas", 2), ("hz", 9, "NODES", "ALL")):
            self.assertIsInstance(call(second, "CONFIG", "SET", *words, "NODES", "LOCAL"), wire.ReplyError)
        self.assertEqual(call(second, "CONFIG", "SET", "hz", 8, "NODES", "LOCAL"), b"OK")
        self.restart(servers, second)
        self.assertEqual([values("appendfsync"), values("hz")], [["always"] * 3, ["7"] * 3])

    def test_only_local_directives_change_without_a_majority(self):
        survivor, *others = self.cluster().nodes
        for node in others:
            node.kill()
        wait_until("the refusal", lambda: "NOQUORUM" in str(call(survivor, "CONFIG", "SET", "hz", 7)))
        self.assertEqual(setting(survivor, "hz"), "10")
        for name, comment in runtime_directives().items():
            words = ("CONFIG", "SET", name, setting(survivor, name))
            self.assertRegex(str(call(survivor, *words)), "OK" if "[local]" in comment else "^NOQUORUM", name)
            reply = str(call(survivor, *words, "NODES", "LOCAL"))
            self.assertRegex(reply, "NODES LOCAL is not possible" if "[shared]" in comment else "'OK'", name)

    def test_a_password_is_revoked_on_all_nodes_and_not_stored(self):
        servers = self.cluster(password="old")
        first, second, last = servers.nodes
        last.kill()
        self.assertEqual(call(first, "CONFIG", "SET", "requirepass", "a new password", "hz", 7), b"OK")
        for node in servers.nodes:
            node.login = ("a new password",)
        last.start()
        for node in servers.nodes:
            with wire.Connection(node.port) as client:
                self.assertIn("WRONGPASS", client.call("AUTH", "old"))
            self.assertEqual(setting(node, "hz"), "7")
            self.assertNotIn(b"a new password", (pathlib.Path(node.directory) / "members").read_bytes())
        self.assertIn("not possible", call(second, "CONFIG", "SET", "requirepass", "own", "NODES", "LOCAL"))

    def test_the_later_of_a_command_and_an_edited_configuration_wins(self):
        servers = self.cluster(options=[("hz", 11), ("maxmemory-samples", 6)])
        first, second, last = nodes = servers.nodes
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 20, "maxmemory-samples", 7), b"OK")
        self.restart(servers, second, hz=30, timeout=500)
        self.assert_soon(nodes, "hz", ["30"] * 3)
        self.assert_soon(nodes, "maxmemory-samples", ["7"] * 3)
        self.assert_soon(nodes, "timeout", ["0", "500", "0"])
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 40), b"OK")
        self.restart(servers, second)
        joined = servers.join(seeded=True)
        self.assert_soon(nodes, "hz", ["40"] * 4)
        self.restart(servers, last, hz=None)
        self.assert_soon([first, joined], "hz", ["10"] * 2)

    def test_a_node_without_a_disk_brings_only_a_new_value(self):
        servers = self.cluster(options=[("persistence", "no"), ("hz", 11)], seeded=True)
        first, second, _ = nodes = servers.nodes
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 20), b"OK")
        self.restart(servers, second)
        self.assert_soon(nodes, "hz", ["20"] * 3)
        self.restart(servers, second, hz=30)
        self.assert_soon(nodes, "hz", ["30"] * 3)

    def test_a_rewritten_file_is_no_edit(self):
        file = self.folder() / "quorate.conf"
        file.write_text("hz 11\n")
        servers = self.cluster(2, config_file=file)
        first, second = servers.nodes
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 20), b"OK")
        self.assertEqual(call(second, "CONFIG", "REWRITE"), b"OK")
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 30), b"OK")
        self.restart(servers, second)
        self.assert_soon(servers.nodes, "hz", ["30"] * 2)

    def test_the_last_node_of_a_cluster_obeys_an_edit(self):
        servers = self.cluster(2)
        first, second = servers.nodes
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 20), b"OK")
        self.assertEqual(call(second, "DYN.LEAVE"), b"OK")
        wait_until("the node has left", lambda: not second.running())
        for value, expected in ((None, "20"), (30, "30"), (30, "30")):
            first.stop()
            first.configure("hz", value)
            self.assertEqual(setting(first.start(), "hz"), expected)

    def test_a_joining_node_keeps_its_values_to_itself(self):
        servers = self.cluster(1)
        first = servers.nodes[0]
        self.assertEqual(call(first, "SET", "key", 1), b"OK")
        joined = servers.join(lambda node: call(node, "CONFIG", "SET", "maxmemory", "100mb"))
        servers.wait_until_up()
        self.assertEqual(call(joined, "CONFIG", "SET", "hz", 7), b"OK")
        self.assertEqual(setting(first, "maxmemory"), "0")

    def test_tls_policies_are_in_force_on_all_nodes_or_the_reply_is_an_error(self):
        signer = authority.Authority(self.folder(), "ours")
        certificate, key = signer.sign("server")
        servers = self.cluster(2, options=[("tls-cert-file", certificate), ("tls-key-file", key),
                                           ("tls-auth-clients", "no")])
        first, second = servers.nodes
        port = free_port()
        self.restart(servers, second, **{"tls-port": port})

        def admits_a_client_without_a_certificate():
            try:
                with wire.Connection(port, tls=ssl.create_default_context(cafile=signer.certificate)) as client:
                    return client.call("PING") == b"PONG"
            except OSError:
                return False

        demand = ("CONFIG", "SET", "tls-auth-clients", "yes")
        self.assertIn(f"has not changed all nodes: node {second.host}:{second.port}", call(first, *demand))
        self.assertTrue(admits_a_client_without_a_certificate())
        self.assertEqual(call(first, *demand, "tls-ca-cert-file", signer.certificate, "NODES", "ALL"), b"OK")
        self.assertFalse(admits_a_client_without_a_certificate())
        self.restart(servers, second, **{"tls-ca-cert-file": signer.certificate})
        self.assertFalse(admits_a_client_without_a_certificate())


if __name__ == "__main__":
    compat_case.main()
