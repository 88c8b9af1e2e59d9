#!/usr/bin/env python3
"""The procedures of docs/operating/credentials.md work step by step while a client keeps writing, and edited users and
renewed certificates take effect as users.md and tls.md say. Needs openssl."""

import pathlib
import shutil
import socket
import ssl
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.authority import Authority
from harness.operating_case import (
    DISKLESS, OperatingCase, accepts, members, node_id, persist, readiness, serve_only_tls, status_tool,
)
from harness.replication_case import call, url
from harness.waiting import wait_until

OLD, NEW = "old-password", "new-password"
ADMIN = "user default on >admin ~* &* +@all"


def users(**passwords):
    """Returns the text of an aclfile with the default user, and these users with their passwords."""
    lines = [f"user {name} on >{password} ~* +@all" for name, password in passwords.items()]
    return "\n".join([ADMIN, *lines]) + "\n"


def aclfile(node):
    return pathlib.Path(dict(node.options)["aclfile"])


class LoginCase(OperatingCase):
    def assert_logins(self, cluster, accepted=(), refused=()):
        """Waits until all nodes accept and refuse these arguments of AUTH."""
        expected = {**dict.fromkeys(accepted, True), **dict.fromkeys(refused, False)}

        def found():
            return [{login: accepts(node, *login) for login in expected} for node in cluster.nodes]

        wait_until(expected, lambda: found() == [expected] * len(cluster.nodes), 30, 0.1,
                   lambda: f"{found()}\n{cluster.log_tail()}")

    def with_aclfiles(self, text, binary=None):
        """Returns a running cluster in which each node has its own aclfile with this text."""
        cluster, folder = self.planned(binary=binary), self.folder()
        for node in cluster.nodes:
            node.configure("aclfile", folder / f"{node.port}.acl")
            node.login = ("admin",)
            aclfile(node).write_text(text)
        return self.found(cluster)

    def restart_with(self, cluster, node, password):
        """Restarts the node with this requirepass, which may leave the cluster with a warning."""
        node.stop()
        node.password = password
        node.start()
        self.wait_until_whole(cluster)

    def restart_and_read_log(self, cluster, node):
        """Restarts the node, and returns what it has logged since."""
        logged = len(node.log())
        self.restart(cluster, node)
        return node.log()[logged:]


class Password(LoginCase):
    def add_password_and_move_clients(self, cluster, writer):
        self.assertEqual(call(cluster.nodes[1], "ACL", "SETUSER", "default", f">{NEW}"), b"OK")
        self.assert_logins(cluster, accepted=[(OLD,), (NEW,)])
        for node in cluster.nodes:
            node.login = (NEW,)
        writer.wait_for_writes()

    def change_with_a_rolling_restart(self, options):
        cluster = self.found(self.planned(password=OLD, options=options))
        with self.writing(cluster) as writer:
            self.add_password_and_move_clients(cluster, writer)
            for node in cluster.nodes:
                node.password = NEW
                self.restart(cluster, node, writer)
                self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])

    def test_with_disks(self):
        self.change_with_a_rolling_restart([])

    def test_without_disks_and_without_a_secret(self):
        self.change_with_a_rolling_restart(DISKLESS)

    def test_config_set_revokes_without_a_restart(self):
        cluster = self.found(self.planned(password=OLD, options=DISKLESS))
        first, second, _ = cluster.nodes
        with self.writing(cluster) as writer, first.connect() as logged_in:
            self.add_password_and_move_clients(cluster, writer)
            self.assertEqual(call(second, "CONFIG", "SET", "requirepass", NEW), b"OK")
            self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])
            self.assertEqual(logged_in.call("PING"), b"PONG")
            second.password = NEW
            self.restart(cluster, second, writer)

    def test_with_an_aclfile_and_acl_load(self):
        cluster = self.with_aclfiles(users(app=OLD))

        def load(text):
            for node in cluster.nodes:
                aclfile(node).write_text(text)
            self.assertEqual(call(cluster.nodes[0], "ACL", "LOAD"), b"OK")

        for node in cluster.nodes:
            node.login = ("app", OLD)
        with self.writing(cluster) as writer:
            load(users(app=f"{OLD} >{NEW}"))
            self.assert_logins(cluster, accepted=[("app", OLD), ("app", NEW)])
            for node in cluster.nodes:
                node.login = ("app", NEW)
            writer.wait_for_writes()
            load(users(app=NEW))
            self.assert_logins(cluster, accepted=[("app", NEW)], refused=[("app", OLD)])


class Secret(OperatingCase):
    def change(self, old, steps):
        """Does a rolling restart for each pair of cluster-secret and cluster-secret-alternate."""
        before = [("cluster-secret", old)] if old else []
        cluster = self.found(self.planned(options=before))
        with self.writing(cluster) as writer:
            for secret, alternate in steps:
                for node in cluster.nodes:
                    node.configure("cluster-secret", secret)
                    node.configure("cluster-secret-alternate", alternate)
                self.rolling_restart(cluster, writer)
        outdated = self.newcomer(cluster, options=before).start()
        wait_until("a refusal", lambda: "refused by" in outdated.log(), details=outdated.log_tail)
        self.assertEqual((readiness(outdated), len(members(cluster.nodes[0]))), ("joining", 3))

    def test_from_an_old_secret(self):
        self.change("old", [("old", "new"), ("new", "old"), ("new", None)])

    def test_from_no_secret(self):
        self.change(None, [(None, "new"), ("new", "none"), ("new", None)])


class EditedUsers(LoginCase):
    def test_a_new_aclfile_takes_effect_and_an_outdated_one_does_not(self):
        cluster = self.with_aclfiles(users(app="leaked", former="gone"))
        edited, outdated, _ = cluster.nodes
        revoked = [("app", "leaked"), ("former", "gone")]
        self.assert_logins(cluster, accepted=revoked)
        # The default user stays although the file no longer has it.
        aclfile(edited).write_text(users(app="fresh").replace(ADMIN, ""))
        self.restart(cluster, edited)
        self.assert_logins(cluster, accepted=[("app", "fresh"), ("admin",)], refused=[*revoked, ("wrong",)])

        self.assertRegex(self.restart_and_read_log(cluster, outdated), r"app\b.*former")
        self.assert_logins(cluster, accepted=[("app", "fresh")], refused=revoked)

        self.assertEqual(call(outdated, "ACL", "LOAD"), b"OK")
        self.assert_logins(cluster, accepted=revoked, refused=[("app", "fresh")])

    def test_a_saved_aclfile_does_not_bring_back_a_deleted_user(self):
        cluster = self.with_aclfiles(users(app="kept"))
        node = cluster.nodes[0]
        self.assertEqual(call(node, "ACL", "SETUSER", "contractor", "on", ">temporary", "+ping"), b"OK")
        self.assertEqual(call(node, "ACL", "SAVE"), b"OK")
        self.assertIn("contractor", aclfile(node).read_text())
        self.assertEqual(call(node, "ACL", "DELUSER", "contractor"), 1)
        self.assertIn("contractor", self.restart_and_read_log(cluster, node))
        self.assert_logins(cluster, accepted=[("app", "kept")], refused=[("contractor", "temporary")])

    def test_an_empty_aclfile_changes_nothing(self):
        cluster = self.with_aclfiles(users(app="kept"))
        aclfile(cluster.nodes[0]).write_text("")
        self.restart(cluster, cluster.nodes[0])
        self.assert_logins(cluster, accepted=[("app", "kept"), ("admin",)], refused=[("wrong",)])

    def test_a_new_requirepass_takes_effect_and_a_known_or_empty_one_does_not(self):
        cluster = self.found(self.planned(password=OLD))
        edited, outdated, emptied = cluster.nodes
        edited.stop()
        edited.password = NEW
        edited.start()
        self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])
        for node in cluster.nodes:
            node.login = (NEW,)
        self.wait_until_healthy(cluster)
        emptied.password = None
        for node in (emptied, outdated):
            self.restart_with(cluster, node, node.password)
            self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])
            with wire.Connection(node.port) as anonymous:
                self.assertRegex(str(anonymous.call("GET", "key")), "^NOAUTH")


class Revocation(LoginCase):
    def test_config_get_shows_no_password_that_is_not_in_force(self):
        cluster = self.found(self.planned(password=OLD))
        first, second, absent = cluster.nodes
        absent.stop()
        self.change_password(cluster, first)
        self.assertEqual(call(second, "CONFIG", "GET", "requirepass"), [b"requirepass", NEW.encode()])
        absent.login = None
        absent.start()
        absent.login = (NEW,)
        self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])
        self.assertEqual(call(absent, "CONFIG", "GET", "requirepass"), [])

    def test_the_directory_of_a_former_member_gets_nothing(self):
        cluster = self.found(self.planned(password=OLD))
        former = cluster.nodes.pop()
        self.addCleanup(former.close)
        former_id = node_id(former)
        former.stop()
        self.assertEqual(call(cluster.nodes[0], "CLUSTER", "FORGET", former_id), b"OK")
        self.wait_until_whole(cluster)
        self.change_password(cluster, cluster.nodes[0])
        logged = len(former.log())
        former.start()
        wait_until("a refusal", lambda: "secret differs" in former.log()[logged:], details=former.log_tail)
        self.assertFalse(accepts(former, NEW))

    def change_password(self, cluster, node):
        with node.connect() as connection:
            self.assertEqual(persist(connection, [("CONFIG", "SET", "requirepass", NEW)]), [b"OK"])
        for each in cluster.nodes:
            each.login = (NEW,)


class Rollback(LoginCase):
    OPERATOR = ("operator", "operator-password")

    def with_password(self, password):
        """Returns a running cluster that the test can reach whichever password is in force."""
        cluster = self.found(self.planned(password=password, options=[("cluster-secret", "secret")]))
        name, own = self.OPERATOR
        self.assertEqual(call(cluster.nodes[0], "ACL", "SETUSER", name, "on", f">{own}", "+@all"), b"OK")
        for node in cluster.nodes:
            node.login = self.OPERATOR
        return cluster

    def wait_for_status(self, node, exit_code, text=""):
        *user, password = node.login

        def found():
            code, output = status_tool(url(node, f"{''.join(user)}:{password}@"))
            return code, " ".join(output.split())

        wait_until((exit_code, text), lambda: (now := found())[0] == exit_code and text in now[1], details=found)

    def test_an_earlier_password_takes_effect_again(self):
        cluster = self.with_password(OLD)
        for password, withdrawn in ((NEW, OLD), (OLD, NEW)):
            for node in cluster.nodes:
                self.restart_with(cluster, node, password)
                self.assert_logins(cluster, accepted=[(password,)], refused=[(withdrawn,)])
        self.wait_for_status(cluster.nodes[0], 0)
        for file in pathlib.Path(cluster.nodes[0].directory).iterdir():
            if file.is_file():
                self.assertNotRegex(file.read_bytes(), f"{OLD}|{NEW}".encode(), file)

    def test_an_earlier_aclfile_takes_effect_again(self):
        cluster = self.with_aclfiles(users(app=OLD))
        node, old, new = cluster.nodes[0], [("app", OLD)], [("app", NEW), ("added", NEW)]
        for text, accepted, refused in ((users(app=NEW, added=NEW), new, old), (users(app=OLD), old, new)):
            aclfile(node).write_text(text)
            self.restart(cluster, node)
            self.assert_logins(cluster, accepted, refused)

    def test_a_node_without_a_record_brings_no_password_back(self):
        cluster = self.with_password(OLD)
        edited = cluster.nodes[0]
        self.restart_with(cluster, edited, NEW)
        self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])
        newcomer = self.newcomer(cluster, options=[("cluster-secret", "secret")], password=OLD)
        newcomer.login = self.OPERATOR
        cluster.nodes.append(newcomer.start())
        self.wait_for_status(edited, 1, f"The configured requirepass is not in force on 127.0.0.1:{newcomer.port}")
        self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])
        self.assertEqual(call(edited, "CONFIG", "SET", "requirepass", OLD), b"OK")
        self.wait_for_status(edited, 0)

    def test_a_node_without_a_record_brings_no_aclfile_back(self):
        cluster = self.with_aclfiles(users(app=OLD))
        edited, outdated, _ = cluster.nodes
        aclfile(edited).write_text(users(app=NEW))
        self.restart(cluster, edited)
        newcomer = self.newcomer(cluster, options=[("aclfile", aclfile(outdated))])
        newcomer.login = edited.login
        cluster.nodes.append(newcomer.start())
        self.wait_for_status(edited, 1, f"The configured users are not in force on 127.0.0.1:{newcomer.port}")
        self.assert_logins(cluster, accepted=[("app", NEW)], refused=[("app", OLD)])
        self.assertEqual(call(newcomer, "ACL", "SAVE"), b"OK")
        self.wait_for_status(edited, 0)

    def test_a_start_without_options_is_no_rollback(self):
        cluster = self.with_password(OLD)
        edited, node, _ = cluster.nodes
        self.restart_with(cluster, edited, NEW)
        for password in (None, OLD):
            self.restart_with(cluster, node, password)
        self.wait_for_status(edited, 1, "requirepass is not in force")
        self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,)])

    def test_a_rewritten_configuration_is_no_rollback(self):
        cluster, file = self.with_password(OLD), self.folder() / "quorate.conf"
        file.write_text(f"requirepass {OLD}\n")
        node = self.newcomer(cluster, options=[("cluster-secret", "secret")], config_file=file)
        node.login = self.OPERATOR
        cluster.nodes.append(node.start())
        self.wait_until_whole(cluster)
        other = cluster.nodes[0]
        self.assertEqual(call(other, "ACL", "SETUSER", "default", ">another"), b"OK")
        self.assertEqual(call(node, "CONFIG", "SET", "requirepass", "saved"), b"OK")
        self.assertEqual(call(node, "CONFIG", "REWRITE"), b"OK")
        self.assertEqual(call(other, "CONFIG", "SET", "requirepass", NEW), b"OK")
        self.restart_with(cluster, node, None)
        self.wait_for_status(other, 0, "The configured users are not in force")
        self.assert_logins(cluster, accepted=[(NEW,)], refused=[(OLD,), ("saved",)])


def presented_name(port, context):
    """Returns the common name of the certificate that a port presents."""
    with socket.create_connection(("127.0.0.1", port), timeout=30) as plain:
        with context.wrap_socket(plain, server_hostname="127.0.0.1") as secured:
            return dict(part[0] for part in secured.getpeercert()["subject"])["commonName"]


def presented_names(node):
    """Returns the names that a node presents to clients and to other nodes."""
    return [presented_name(port, node.tls) for port in (node.port, dict(node.options)["cluster-port"])]


def replace_files(node, certificate, key):
    for source, directive in ((certificate, "tls-cert-file"), (key, "tls-key-file")):
        shutil.copyfile(source, dict(node.options)[directive])


class Certificates(OperatingCase):
    def setUp(self):
        folder = self.folder()
        self.old, self.new = Authority(folder, "old"), Authority(folder, "new")
        self.both = folder / "both.crt"
        self.both.write_text(self.old.certificate.read_text() + self.new.certificate.read_text())
        self.secured = self.planned(options=[("tls-cluster", "yes"), ("tls-auth-clients", "yes")])
        client = self.old.client("client")
        for node in self.secured.nodes:
            node.options += self.old.directives(f"old-{node.port}")
            node.configure("tls-ca-cert-file", folder / f"trusted-{node.port}.crt")
            self.trust(node, self.old.certificate)
            serve_only_tls(node, client)

    @staticmethod
    def trust(node, authorities):
        shutil.copyfile(authorities, dict(node.options)["tls-ca-cert-file"])

    def use_client(self, context):
        for node in self.secured.nodes:
            node.tls = context

    def test_a_new_authority_needs_no_restart_and_a_restarted_node_rejoins(self):
        cluster = self.found(self.secured)
        old_client = self.old.client("old-client", self.both)
        with self.writing(cluster) as writer:
            for node in cluster.nodes:
                self.trust(node, self.both)
            self.use_client(old_client)
            writer.wait_for_writes()

            for node in cluster.nodes:
                replace_files(node, *self.new.sign(f"new-{node.port}"))
                writer.wait_for_writes()
                self.assertEqual(presented_names(node), [f"new-{node.port}"] * 2)
            self.use_client(self.new.client("new-client", self.both))
            writer.wait_for_writes()

            for node in cluster.nodes:
                self.trust(node, self.new.certificate)
            self.use_client(self.new.client("newer-client"))
            writer.wait_for_writes()
            for node in cluster.nodes:
                with self.assertRaises((ssl.SSLError, ConnectionError)):
                    with wire.Connection(node.port, tls=old_client) as connection:
                        connection.call("PING")
            self.restart(cluster, cluster.nodes[2], writer)

    def test_config_set_reaches_the_links_between_nodes(self):
        for node in self.secured.nodes:
            self.trust(node, self.both)
        self.use_client(self.new.client("client", self.both))
        cluster = self.found(self.secured)
        for node in cluster.nodes:
            certificate, key = self.new.sign(f"new-{node.port}")
            self.assertEqual(call(node, "CONFIG", "SET", "tls-cert-file", certificate, "tls-key-file", key), b"OK")
            self.assertEqual(presented_names(node), [f"new-{node.port}"] * 2)
            node.configure("tls-cert-file", certificate)
            node.configure("tls-key-file", key)
        # A node that trusts only the new authority also checks the certificates of the others' outgoing connections.
        restarted = cluster.nodes[2]
        restarted.configure("tls-ca-cert-file", self.new.certificate)
        with self.writing(cluster) as writer:
            self.restart(cluster, restarted, writer)

    def test_an_expired_certificate_replaces_no_valid_one(self):
        certificate, key = self.old.sign("expired", days=0)
        node = self.secured.nodes[0]
        node.configure("cluster-seeds", None)
        node.start()
        time.sleep(2)  # The certificate was valid during the second in which it was signed.
        valid = [f"old-{node.port}"] * 2
        reply = call(node, "CONFIG", "SET", "tls-cert-file", certificate, "tls-key-file", key)
        self.assertRegex(str(reply), "^ERR")
        self.assertEqual(presented_names(node), valid)

        logged = len(node.log())
        replace_files(node, certificate, key)
        self.assertEqual(presented_names(node), valid)
        wait_until("a warning", lambda: "expired" in node.log()[logged:], details=node.log_tail)

        replace_files(node, *self.old.sign("renewed"))
        self.assertEqual(presented_names(node), ["renewed"] * 2)


if __name__ == "__main__":
    compat_case.main()
