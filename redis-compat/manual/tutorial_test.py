#!/usr/bin/env python3
"""Runs the commands of docs/using/tutorial.md and compares their outputs with the page. Also tests scripts/cluster.

  tutorial_test.py --server PATH [TEST…]

On the page, a command is an indented line that begins with `$ `, and the indented lines after it are its output.
There, `…` matches any text within a line, or any number of lines if it stands alone.
"""

import argparse
import contextlib
import os
import pathlib
import pty
import re
import select
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import wire
from harness import server as server_module
from harness.waiting import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs" / "using" / "tutorial.md"
TIMEOUT_S = 120
END_OF_COMMAND = "end-of-command"
JOB_NOTICE = re.compile(r"^bash: line \d+: +\d+ Killed .*\n", re.MULTILINE)
# A starved node can be suspected for a moment. A command is then repeated if it got an error and has changed nothing.
READS = re.compile(r"redis-cli -p \S+ (get|lrange|dyn\.get) ")
ERROR = re.compile(r"^\(error\) ", re.MULTILINE)
REFUSAL = re.compile(r"^\(error\) (NOQUORUM|LOADING) ", re.MULTILINE)
# Only these outputs may take time to become right: the status, and a GET of the key that is written with W = 1.
EVENTUALLY_RIGHT = re.compile(r"quorate-server --status |redis-cli -p \S+ get cart$")


def may_be_repeated(command, output):
    is_failed_read = READS.match(command) and ERROR.search(output)
    return bool(is_failed_read or REFUSAL.search(output) or EVENTUALLY_RIGHT.match(command))


def steps_of(text):
    """Yields each command of the page with the lines of its output."""
    for command, output in re.findall(r"^    \$ (.+)\n((?:    (?!\$ ).*\n)*)", text, re.MULTILINE):
        yield command, [line[4:] for line in output.splitlines()]


def pattern_of(lines):
    """Returns the regular expression for the output that the page shows."""
    return "".join(r"(?:.*\n)*" if line == "…" else re.escape(line).replace("…", ".+") + r"\n" for line in lines)


@contextlib.contextmanager
def process_group(command, **options):
    """Runs a command in a new process group, and kills what is left of that group afterwards."""
    with subprocess.Popen(command, start_new_session=True, text=True, **options) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


class Shell:
    """One bash that prints to a terminal, because redis-cli formats its replies only for a terminal."""

    def __init__(self, stack, directory):
        self._terminal, output = pty.openpty()
        stack.callback(os.close, self._terminal)
        stack.callback(os.close, output)
        environment = {"PATH": os.environ["PATH"], "TMPDIR": str(directory), "HOME": str(directory)}
        environment.update((name, value) for name, value in os.environ.items() if name.endswith("SAN_OPTIONS"))
        self._bash = stack.enter_context(
            process_group(["bash"], stdin=subprocess.PIPE, stdout=output, stderr=output, cwd=directory, env=environment)
        )

    def run(self, command):
        """Returns what the command prints."""
        print(f"{command}\necho {END_OF_COMMAND}", file=self._bash.stdin, flush=True)
        output = b""
        while not output.endswith(f"{END_OF_COMMAND}\r\n".encode()):
            if not select.select([self._terminal], [], [], TIMEOUT_S)[0]:
                raise AssertionError(f"not finished within {TIMEOUT_S} s: {command}\n{output.decode()}")
            output += os.read(self._terminal, 65536)
        return JOB_NOTICE.sub("", output.decode().replace("\r\n", "\n")).removesuffix(f"{END_OF_COMMAND}\n")


class Case(unittest.TestCase):
    binary = None

    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.directory = pathlib.Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-tutorial-")))
        self.ports = [server_module.free_port() for _ in range(3)]


class Tutorial(Case):
    def test_commands_print_what_the_page_shows(self):
        link = self.directory / "build" / "release" / "quorate-server"
        link.parent.mkdir(parents=True)
        link.symlink_to(self.binary)
        text = re.sub(r"\b700([123])\b", lambda port: str(self.ports[int(port[1]) - 1]), PAGE.read_text("utf-8"))
        steps = list(steps_of(text))
        self.assertEqual(len(steps), text.count("    $ "))
        self.assertTrue(steps)
        shell = Shell(self.stack, self.directory)
        for command, lines in steps:
            self.check(shell, command, lines)

    def check(self, shell, command, lines):
        outputs = []

        def details():
            logs = [f"--- {log.name}\n{log.read_text()[-1500:]}" for log in sorted(self.directory.glob("*/*.log"))]
            return "\n".join([*logs, f"$ {command}", "The page shows:", *lines, "The output was:", outputs[-1]])

        def matches():
            outputs.append(shell.run(command))
            if re.fullmatch(pattern_of(lines), outputs[-1]):
                return True
            if not may_be_repeated(command, outputs[-1]):
                self.fail(details())
            print(f"Repeating `{command}` after:\n{outputs[-1]}", file=sys.stderr)
            return False

        wait_until(command, matches, pause_s=0.5, details=details)


class ClusterScript(Case):
    def launch(self, *arguments, nodes=3):
        ports = ",".join(map(str, self.ports[:nodes]))
        own = ["--server", self.binary, "--data", self.directory, "--ports", ports, "--http-port", "0"]
        command = [sys.executable, ROOT / "scripts" / "cluster", *arguments, *own]
        script = self.stack.enter_context(
            subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )
        self.stack.callback(script.terminate)  # The script stops its nodes.
        return script

    def await_start(self, script):
        lines = []
        for line in script.stdout:
            if line.startswith("Ctrl-C"):
                return
            lines.append(line)
        self.fail("".join(lines))

    def call(self, node, *words):
        with wire.Connection(self.ports[node]) as connection:
            return connection.call(*words)

    def test_failover_reports_each_phase_and_loses_no_write(self):
        script = self.launch("--failover")
        output, _ = script.communicate(timeout=TIMEOUT_S)
        print(output)
        self.assertEqual(script.returncode, 0)
        self.assertRegex(output, r"writes/s +longest wait +errors +lost connections")
        phases = re.findall(r"(up|killed|restarted) +[\d,]+ +[\d,]+ ms +\d+ +\d+", output)
        self.assertEqual(phases, ["up", "killed", "restarted", "killed", "restarted"])
        self.assertIn("No acknowledged write was lost.", output)
        self.assertEqual(list(self.directory.iterdir()), [])

    def test_a_cluster_gets_the_other_options_and_stops_on_a_signal(self):
        script = self.launch("2", "--maxclients", "77", nodes=2)
        self.await_start(script)
        self.assertEqual(self.call(1, "CONFIG", "GET", "maxclients"), [b"maxclients", b"77"])
        self.assertIn(b"cluster_known_nodes:2", self.call(0, "CLUSTER", "INFO"))
        script.send_signal(signal.SIGINT)
        self.assertEqual(script.communicate(timeout=TIMEOUT_S)[0], "stopped\n")
        self.assertRaises(ConnectionRefusedError, self.call, 0, "PING")

    def test_regions_are_linked(self):
        self.await_start(self.launch("1", "--regions", nodes=2))
        wait_until("a write in eu", lambda: self.call(0, "SET", "greeting", "hello") == b"OK")
        wait_until("its arrival in us", lambda: self.call(1, "GET", "greeting") == b"hello")

    def test_invalid_arguments_are_refused(self):
        for arguments, message in (
            (["0"], "at least one node"),
            (["5", "--failover"], "needs three nodes"),
            (["--failover", "--regions"], "not allowed with"),
            (["4"], "needs 4 different ports"),
        ):
            with self.subTest(arguments):
                script = self.launch(*arguments)
                self.assertIn(message, script.communicate(timeout=TIMEOUT_S)[0])
                self.assertNotEqual(script.returncode, 0)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True, help="the server binary under test")
    arguments, tests = parser.parse_known_args()
    Case.binary = pathlib.Path(arguments.server).resolve(strict=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # The cleanups then stop the nodes.
    unittest.main(argv=[sys.argv[0], *tests], verbosity=2, failfast=True)


if __name__ == "__main__":
    main()
