#!/usr/bin/env python3
"""The hash of a password admits no node, and a server that requires certificates admits neither a node nor a Sentinel
client without one. Needs openssl."""

import contextlib
import hashlib
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import cluster as cluster_module
from harness import server as server_module
from harness.authority import Authority
from harness.operating_case import OperatingCase, members, serve_only_tls
from harness.replication_case import call
from harness.waiting import wait_until

PASSWORD = "the-password"
PRIVATE = {"key": b"private"}
REFUSAL = re.compile(r"refused (by|here)|TLS|certificate")


def meet(node, other):
    return cluster_module.meet(node, other, dict(other.options)["cluster-port"])


class AdmissionCase(OperatingCase):
    def with_only_the_hash(self, cluster, binary=None):
        """Returns a newcomer whose aclfile is what ACL LIST shows in the cluster."""
        listed = b"\n".join(call(cluster.nodes[0], "ACL", "LIST")).decode()
        self.assertIn(hashlib.sha256(PASSWORD.encode()).hexdigest(), listed)
        path = self.folder() / "users.acl"
        path.write_text(listed + "\n")
        node = self.newcomer(cluster, binary, [("aclfile", path)])
        node.login = (PASSWORD,)  # Only the test knows it.
        return node

    def assert_kept_out(self, cluster, new_stranger):
        """A stranger stays outside with seeds, after its own CLUSTER MEET, and after that of a member."""
        member = cluster.nodes[0]
        for way in ("seeds", "its own MEET", "a member's MEET"):
            with self.subTest(way), contextlib.closing(new_stranger()) as stranger:
                if way != "seeds":
                    stranger.configure("cluster-seeds", None)
                stranger.start()
                caller, called = (member, stranger) if way == "a member's MEET" else (stranger, member)
                if way != "seeds":
                    self.assertEqual(meet(caller, called), b"OK")
                self.wait_for_refusal(caller, called)
                self.assertNotEqual(call(stranger, "GET", "key"), PRIVATE["key"])
                self.assertEqual(len(members(member)), len(cluster.nodes))

    @staticmethod
    def wait_for_refusal(caller, called):
        address = f"127.0.0.1:{dict(called.options)['cluster-port']}"

        def is_logged():
            return any(address in line and REFUSAL.search(line) for line in caller.log().splitlines())

        wait_until("a refusal", is_logged, details=lambda: f"{caller.log_tail()}\n---\n{called.log_tail()}")


class Passwords(AdmissionCase):
    def test_a_node_needs_the_password_and_not_its_hash(self):
        cluster = self.found(self.planned(password=PASSWORD))
        self.store(cluster.nodes[0], PRIVATE)
        self.assert_kept_out(cluster, lambda: self.with_only_the_hash(cluster))

        path = self.folder() / "users.acl"
        path.write_text(f"user default on >{PASSWORD} ~* &* +@all\n")
        welcome = self.newcomer(cluster, options=[("aclfile", path)])
        welcome.login = (PASSWORD,)
        welcome.start()
        wait_until("it has joined", lambda: call(welcome, "GET", "key") == PRIVATE["key"], 60, 0.1, welcome.log_tail)


class Certificates(AdmissionCase):
    def guarded(self, *options):
        """Returns a cluster of one node that has no password, and serves only clients with a certificate."""
        self.signer = Authority(self.folder(), "ours")
        cluster = self.planned(1, options=[*self.signer.directives("server"), ("tls-auth-clients", "yes"), *options])
        node = cluster.nodes[0]
        node.configure("cluster-seeds", None)
        serve_only_tls(node, self.signer.client("client"))
        self.store(node.start(), PRIVATE)
        return cluster

    def test_the_sentinel_port_serves_only_tls_with_a_certificate(self):
        port = server_module.free_port()
        node = self.guarded(("sentinel-port", port)).nodes[0]
        for command in (["GET", "key"], ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"], ["PING"]):
            with wire.Connection(port) as plain:
                plain.send(*command)
                received, closed = plain.read_to_end(quiet_s=30)
            self.assertTrue(closed)
            self.assertNotRegex(received, rb"^[$*+]")
        with self.assertRaises(OSError), wire.Connection(port, tls=self.signer.anonymous_client()) as anonymous:
            anonymous.call("PING")
        with wire.Connection(port, tls=node.tls) as secured:
            master = secured.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        self.assertEqual(master, [b"127.0.0.1", b"%d" % node.port])

    def test_a_node_without_a_certificate_cannot_join(self):
        cluster = self.guarded()
        self.assert_kept_out(cluster, lambda: self.newcomer(cluster))

    def test_a_node_with_a_certificate_joins_with_tls_cluster(self):
        cluster = self.guarded(("tls-cluster", "yes"))
        node = self.newcomer(cluster, options=[*self.signer.directives("newcomer"), ("tls-cluster", "yes")]).start()
        wait_until("it has joined", lambda: call(node, "GET", "key") == PRIVATE["key"], 60, 0.1, node.log_tail)


if __name__ == "__main__":
    compat_case.main()
