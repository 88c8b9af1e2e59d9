#!/usr/bin/env python3
"""What is secret in a command shows in nothing that others can read: MONITOR, the logs of commands, INFO, the lists of
clients, the server's log. Nor do the secrets of the configuration show in the process list or in an error."""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, wire
from harness import server as server_module
from harness.replication_case import ReplicationCase, call, url

SECRET = "correct-horse-battery"
COMMANDS = [
    ("AUTH", SECRET),
    ("AUTH", "nobody", SECRET),
    ("HELLO", 3, "AUTH", "nobody", SECRET),
    ("HELLO", 3, "SETNAME", "me", "AUTH", "nobody", SECRET),
    ("ACL", "SETUSER", "someone", f">{SECRET}", f"<{SECRET}", f"!{SECRET}"),
    ("ACL", "SETUSER", "someone", "on", f">{SECRET}"),
    ("AUTH", "someone", SECRET),
    ("CONFIG", "SET", "masterauth", SECRET),
    ("CONFIG", "SET", "primaryauth", SECRET),
    ("CONFIG", "SET", "appendonly", "yes", "masteruser", SECRET),
    ("CONFIG", "SET", "tls-key-file-pass", SECRET),
    ("CONFIG", "SET", "cluster-secret", SECRET),
]


class Secrets(compat_case.ServerCase):
    def setUp(self) -> None:
        super().setUp()
        self.node = self.server.one_node()
        self.admin = self.enterContext(self.node.connect())
        for log in ("slowlog-log-slower-than", "latency-monitor-threshold", "loglevel"):
            before = self.admin.call("CONFIG", "GET", log)[1]
            self.addCleanup(self.admin.call, "CONFIG", "SET", log, before)
        self.admin.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        self.admin.call("CONFIG", "SET", "loglevel", "debug")
        for user in ("someone", "reader"):
            self.addCleanup(self.admin.call, "ACL", "DELUSER", user)

    def run_all(self) -> None:
        with self.node.connect() as client:
            client.call("SET", "k", "v")
            for command in COMMANDS:
                client.call(*command)
                client.call("AUTH", "default", "")
            client.call("MULTI")
            client.call("CONFIG", "SET", "masterauth", SECRET)
            client.call("EXEC")

    def test_none_shows(self) -> None:
        with self.node.connect() as monitor:
            monitor.call("MONITOR")
            self.run_all()
            self.admin.call("ECHO", "the end")
            heard = monitor.read_until(b'"the end"\r\n')
        self.assertIn(b'"HELLO"', heard)
        shown = {"MONITOR": heard, "log": self.node.log()}
        for asked in (
            ("SLOWLOG", "GET", -1),
            ("COMMANDLOG", "GET", -1, "slow"),
            ("ACL", "LOG"),
            ("INFO", "everything"),
            ("CLIENT", "LIST"),
            ("LATENCY", "DOCTOR"),
        ):
            shown[" ".join(map(str, asked))] = self.admin.call(*asked)
        for where, text in shown.items():
            self.assertNotIn(SECRET, str(text), where)

    def test_settings_are_for_those_who_may_see_them(self) -> None:
        self.admin.call("CONFIG", "SET", "masterauth", SECRET)
        self.admin.call("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+@all", "-@admin")
        with self.node.connect() as reader:
            self.assertEqual(reader.call("AUTH", "reader", ""), b"OK")
            self.assertIsInstance(reader.call("CONFIG", "GET", "*"), wire.ReplyError)


def command_line(process) -> str:
    return pathlib.Path(f"/proc/{process.pid}/cmdline").read_text()


class Configuration(ReplicationCase):
    def test_the_process_list_has_no_password(self) -> None:
        options = [(name, SECRET) for name in ("masterauth", "cluster-secret", "tls-key-file-pass")]
        node = self.node(password=SECRET, options=options)
        self.assertEqual(call(node, "CONFIG", "GET", "masterauth"), [b"masterauth", SECRET.encode()])
        backups = [Backup(self, node, "--masterauth", SECRET),
                   Backup(self, node, url_of=lambda server: url(server, f"default:{SECRET}@"))]
        for backup in backups:
            backup.next_second()
        for process in (node.process, *(backup.process for backup in backups)):
            self.assertIn(str(node.port), command_line(process))
            self.assertNotIn(SECRET, command_line(process))

    def test_the_error_for_a_mistyped_line_has_no_password(self) -> None:
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "quorate.conf")
        for line in (f"requirepas {SECRET}", f"requirepass {SECRET} more", f'masterauth "{SECRET}',
                     f"user app on >{SECRET} +@nothing", f"region-lnk us redis://link:{SECRET}@127.0.0.1:1"):
            with self.subTest(line):
                file.write_text(line + "\n")
                with self.assertRaises(server_module.ServerFailed) as failure:
                    self.node(config_file=file)
                self.assertIn(line.split()[0], str(failure.exception))
                self.assertNotIn(SECRET, str(failure.exception))


if __name__ == "__main__":
    compat_case.main()
