"""What replication tests share: clients that write continuously, and reading a server's contents."""

import unittest
from typing import Any

from harness import compat_case
from harness import cluster as cluster_module
from harness import server as server_module
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.sample_keys import contents, some_commands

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


def as_map(reply: list[Any]) -> dict[str, Any]:
    return {name.decode(): value.decode() if isinstance(value, bytes) else value
            for name, value in zip(reply[::2], reply[1::2])}


def info(connection, section="replication"):
    """Fields of INFO."""
    lines = connection.call("INFO", section).decode().splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def contents_of(connection, databases=4):
    """Every key, but for what a replica of Redis does not know either: consumers of streams that
    never got an entry, and how many entries a group has read."""
    found = contents(connection, databases)
    for value, _ in found.values():
        for group in value[1] if isinstance(value, tuple) else ():
            facts = dict(zip(group[::2], group[1::2]))
            group[:] = [facts[b"name"], facts[b"pending"], facts[b"last-delivered-id"]]
    return found


class Load(LoadGenerator):
    """Clients that change the master until the end of the block."""

    def __init__(self, master, workers=WORKERS, pause_s=0.0):
        super().__init__([master] * workers, self._write, pause_s, OnDisconnect.RECONNECT)

    def _write(self, client):
        for command in some_commands(client.random):
            client.connection.call(*command)
        client.connection.call("INCR", f"count{client.number}")

    def wait_for_writes(self, rounds=100):
        """Waits until each client has sent that many more rounds of commands."""
        wanted = {client: client.rounds + rounds for client in self.clients}
        self.wait_until("more writes", lambda: all(client.rounds >= wanted[client] for client in wanted))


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
