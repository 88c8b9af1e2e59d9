"""What replication tests share: clients that write continuously, and reading a server's contents."""

import contextlib
import random
import threading
import time
import unittest

from harness import compat_case
from harness import cluster as cluster_module
from harness import server as server_module
from harness.waiting import wait_until
from migration import moving_test

EQUAL_WITHIN_S = 30
WORKERS = 3


def url(server, credentials="", database=""):
    return f"redis://{credentials}127.0.0.1:{server.port}{database}"


def tls_port(server):
    return int(call(server, "CONFIG", "GET", "tls-port")[1])


def tls_url(server):
    return f"rediss://127.0.0.1:{tls_port(server)}"


def call(server, *command):
    with server.connect() as connection:
        return connection.call(*command)


def info(connection, section="replication"):
    """Fields of INFO."""
    lines = connection.call("INFO", section).decode().splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def contents_of(connection, databases=4):
    """Every key, but for what a replica of Redis does not know either: consumers of streams that
    never got an entry, and how many entries a group has read."""
    found = moving_test.contents(connection, databases)
    for value, _ in found.values():
        for group in value[1] if isinstance(value, tuple) else ():
            facts = dict(zip(group[::2], group[1::2]))
            group[:] = [facts[b"name"], facts[b"pending"], facts[b"last-delivered-id"]]
    return found


class Clients:
    """Runs work() in a thread for each tuple of arguments. It returns once `ended` is set, at the end of the block."""

    def __init__(self, arguments):
        self.rounds = 0
        self.ended = threading.Event()
        self._threads = [threading.Thread(target=self.work, args=each) for each in arguments]

    def wait_for_writes(self, rounds=100):
        wanted = self.rounds + rounds
        wait_until("more writes", lambda: self.rounds >= wanted, 60)

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        for thread in self._threads:
            thread.join()


class Load(Clients):
    """Clients that change the master until the end of the block."""

    def __init__(self, master, workers=WORKERS, pause_s=0.0):
        self._master = master
        self._pause_s = pause_s
        self._rounds = [0] * workers
        super().__init__((seed,) for seed in range(workers))

    def work(self, seed):
        rng = random.Random(seed)
        while not self.ended.is_set():
            with contextlib.suppress(OSError, EOFError), self._master.connect() as connection:
                while not self.ended.is_set():
                    for command in moving_test.some_commands(rng):
                        connection.call(*command)
                    connection.call("INCR", f"count{seed}")
                    self._rounds[seed] += 1
                    time.sleep(self._pause_s)

    def wait_for_writes(self, rounds=100):
        """Waits until each client has sent that many more rounds of commands."""
        before = list(self._rounds)
        wait_until("more writes", lambda: all(now >= then + rounds for now, then in zip(self._rounds, before)))


class ReplicationCase(unittest.TestCase):
    def start(self, binary, **arguments):
        """A server until the test has ended."""
        server = server_module.Server(binary, **arguments)
        self.addCleanup(server.close)
        return server.start()

    def node(self, **arguments):
        return self.start(compat_case.binary(), **arguments)

    def cluster(self, size=3, **arguments):
        nodes = cluster_module.Cluster(compat_case.binary(), size, **arguments)
        self.addCleanup(nodes.close)
        return nodes.start()
