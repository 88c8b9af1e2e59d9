"""What the tests of operating procedures share: clusters with seeds, rolling restarts, and a client that writes."""

import contextlib
import pathlib
import subprocess
import tempfile
import threading
import time

from harness import compat_case, wire
from harness import cluster as cluster_module
from harness import server as server_module
from harness.load_generator import LoadGenerator
from harness.replication_case import ReplicationCase, as_map, call, url
from harness.waiting import wait_until

WITHIN_S = 120
DISKLESS = [("persistence", "no")]
# A busy machine can cause these errors at any time, and a client repeats the command.
TRANSIENT = ("TRYAGAIN", "NOQUORUM", "UNCERTAIN")


def is_transient(reply):
    return isinstance(reply, wire.ReplyError) and reply.startswith(TRANSIENT)


def persist(connection, commands):
    """Sends idempotent commands in a pipeline, repeats them after a transient error, and returns the replies."""
    deadline = time.monotonic() + WITHIN_S
    while any(map(is_transient, replies := connection.pipeline(commands))) and time.monotonic() < deadline:
        time.sleep(0.1)
    return replies


def members(node):
    """Returns the node's DYN.MEMBERS as a map from ID to fields."""
    return {fields["id"]: fields for fields in map(as_map, call(node, "DYN.MEMBERS"))}


def node_id(node):
    return call(node, "CLUSTER", "MYID").decode()


def readiness(node):
    return node.info("progress").get("readiness")


def accepts(node, *login):
    """Returns whether AUTH succeeds with these arguments."""
    with wire.Connection(node.port, tls=node.tls) as connection:
        return connection.call("AUTH", *login) == b"OK"


def serve_only_tls(node, context):
    """Moves the node's client port to TLS from its next start on."""
    node.configure("port", 0)
    node.configure("tls-port", node.port)
    node.tls = context


def status_tool(*arguments):
    command = [compat_case.binary(), "--status", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


def status(node, window_ms=0):
    reply = as_map(call(node, "DYN.STATUS", window_ms))
    return {**as_map(reply["summary"]), "healthy": reply["healthy"], "problems": [*map(as_map, reply["problems"])]}


def screen(node):
    """Returns the exit code and the output of --status, with the line breaks of its paragraphs removed."""
    code, text = status_tool(url(node))
    return code, " ".join(text.split())


class Writer(LoadGenerator):
    """Writes new keys through the nodes that are up. Each write has a new connection, so each one authenticates."""

    def __init__(self, nodes):
        super().__init__([nodes], self._write, pause_s=0.02)
        self.acknowledged = {}
        self.failures = []
        self._up = list(nodes)
        self._turn = threading.Lock()

    def _write(self, client):
        number = client.rounds + 1
        key, value = f"written:{number}", b"%d" % number
        with self._turn:
            node = self._up[number % len(self._up)]
            try:
                reply = call(node, "SET", key, value)
            except OSError as error:
                reply = error
        if reply == b"OK":
            self.acknowledged[key] = value
        elif not is_transient(reply):
            self.failures.append(f"node {node.port}: {reply!r}")

    def wait_for_writes(self, rounds=6):
        wanted = len(self.acknowledged) + rounds
        self.wait_until("more writes", lambda: len(self.acknowledged) >= wanted, 60)

    @contextlib.contextmanager
    def without(self, node):
        """Sends nothing to the node during the block, as a load balancer does while a node is not ready."""
        with self._turn:
            self._up.remove(node)
        yield
        with self._turn:
            self._up.append(node)


class OperatingCase(ReplicationCase):
    def folder(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="quorate-operating-")))

    def planned(self, size=3, binary=None, **arguments):
        """Returns a cluster with seeds whose nodes have not started yet."""
        cluster = cluster_module.Cluster(binary or compat_case.binary(), size, seeded=True, **arguments)
        self.addCleanup(cluster.close)
        return cluster

    def found(self, cluster):
        for node in cluster.nodes:
            node.start()
        self.wait_until_whole(cluster)
        return cluster

    def newcomer(self, cluster, binary=None, options=(), **arguments):
        """Returns an empty node that has the cluster's name and seeds, and has not started yet."""
        name = dict(cluster.nodes[0].options)["cluster-name"]
        own = [("cluster-name", name), ("cluster-port", server_module.free_port())]
        own += [("cluster-seeds", seed) for seed in cluster.seeds]
        node = server_module.Server(binary or compat_case.binary(), options=[*own, *options], **arguments)
        self.addCleanup(node.close)
        return node

    def wait_until_whole(self, cluster, within_s=WITHIN_S):
        """Waits until every node is ready, and sees exactly the cluster's nodes as normal and alive."""
        def is_whole(node):
            if readiness(node) != "ready":
                return False
            states = [(member["status"], member["liveness"]) for member in members(node).values()]
            return states == [("normal", "alive")] * len(cluster.nodes)

        wait_until("a whole cluster", lambda: all(map(is_whole, cluster.nodes)), within_s, 0.1, cluster.log_tail)

    def wait_until_healthy(self, cluster, within_s=WITHIN_S):
        """Waits for what the manual asks for before the next node may stop."""
        self.wait_until_whole(cluster, within_s)
        for node in cluster.nodes:
            wait_until("a healthy cluster", lambda: status(node)["healthy"], within_s, 0.1,
                       lambda: f"{status(node)}\n{cluster.log_tail()}")

    def wait_for_screen(self, node, text):
        """Waits until --status prints the text, and returns its exit code and output."""
        def having_text():
            code, output = screen(node)
            return text in output and (code, output)

        return wait_until(f"--status says '{text}'", having_text, 60, details=lambda: screen(node)[1])

    def restart(self, cluster, node, writer=None):
        """Restarts one node. The other nodes must acknowledge the writer's writes while it is down."""
        with writer.without(node) if writer else contextlib.nullcontext():
            node.stop()
            if writer:
                writer.wait_for_writes()
            node.start()
            self.wait_until_healthy(cluster)
        if writer:
            writer.wait_for_writes()

    def rolling_restart(self, cluster, writer=None):
        for node in cluster.nodes:
            self.restart(cluster, node, writer)

    @contextlib.contextmanager
    def writing(self, cluster):
        """Runs a Writer during the block. It must never be refused, and every node must have its writes afterwards."""
        with Writer(cluster.nodes) as writer:
            writer.wait_for_writes()
            yield writer
            writer.wait_for_writes()
        self.assertEqual(writer.failures, [], cluster.log_tail())
        self.assert_values(cluster.nodes, writer.acknowledged)

    def store(self, node, values):
        with node.connect() as connection:
            replies = persist(connection, [("SET", key, value) for key, value in values.items()])
        self.assertEqual(set(replies), {b"OK"}, node.log_tail())

    def assert_values(self, nodes, values):
        for node in nodes:
            with node.connect() as connection:
                replies = persist(connection, [("GET", key) for key in values])
            wrong = [(key, reply) for (key, value), reply in zip(values.items(), replies) if reply != value]
            self.assertFalse(wrong[:5], f"{len(wrong)} of {len(values)} values are wrong\n{node.log_tail()}")
