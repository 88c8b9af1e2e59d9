#!/usr/bin/env python3
"""Concurrent clients send requests that cross shard threads, to one node and to three.

The test is meant for a server built with ThreadSanitizer, and fails on any report in a server's
log. All workloads run at once, on keys that are spread over all shards and nodes.
"""

import collections
import contextlib
import pathlib
import random
import re
import ssl
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import authority, cluster, compat_case, regions, wire
from harness import server as server_module
from harness.load_generator import LoadGenerator, OnDisconnect

SECONDS = 3
ROUNDS_MIN = 10  # for each workload, however slow the machine is
KEYS = 16
OUTPUT_BYTES_MAX = 1 << 20  # of subscribers, where connections move
# A cluster may reply with these errors when a slow node is suspected.
TRANSIENT_ERRORS = ("UNCERTAIN", "NOQUORUM", "TRYAGAIN")
SCRIPT = "redis.call('INCR', KEYS[1]) return cjson.encode({redis.call('INCR', KEYS[2]), ARGV[1]})"
LIBRARY = "#!lua name=library\nredis.register_function('add', function(keys) return redis.call('INCR', keys[1]) end)"


class TransientError(Exception):
    pass


class Client:
    """The two connections of a workload. Its methods named in WORKLOADS each run one round."""

    def __init__(self, first, second, connect, seed, in_cluster):
        self._first, self._second, self._connect = first, second, connect
        self._random = random.Random(seed)
        self._in_cluster = in_cluster

    def _keys(self, prefix, count):
        return [f"{prefix}:{number}" for number in self._random.sample(range(KEYS), count)]

    def _checked(self, reply):
        if isinstance(reply, wire.ReplyError):
            if self._in_cluster and any(code in reply for code in TRANSIENT_ERRORS):
                raise TransientError(reply)
            raise AssertionError(reply)
        return [self._checked(item) for item in reply] if isinstance(reply, list) else reply

    def _run(self, *commands):
        return self._checked(self._first.pipeline(commands))

    def single_keys(self):
        for key in self._keys("string", 4):
            value = self._random.choice(("small", "large" * 4000))
            self._run(("SET", key, value, "PX", self._random.choice((2, 60_000))), ("GET", key), ("INCR", f"n{key}"))
            self._run(("HSET", f"h{key}", "field", value), ("HGETALL", f"h{key}"), ("XADD", f"x{key}", "*", "f", 1))

    def several_keys(self):
        a, b, c = self._keys("string", 3)
        self._run(("MSET", a, 1, b, 2, c, 3), ("MGET", a, b, c), ("COPY", a, b, "REPLACE"), ("DEL", a, c))
        a, b, c = self._keys("set", 3)
        self._run(("SADD", a, 1, 2), ("SMOVE", a, b, 1), ("SUNIONSTORE", c, a, b), ("SINTER", a, b, c))

    def transactions(self):
        a, b, c = self._keys("counter", 3)
        self._run(("WATCH", c), ("MULTI",), ("INCR", a), ("DECR", b), ("GET", c), ("EXEC",))
        self._run(("MULTI",), ("INCR", a), ("DECR", b), ("EXEC",))

    def scripts(self):
        a, b = self._keys("counter", 2)
        self._run(("EVAL", SCRIPT, 2, a, b, "x"), ("EVAL", SCRIPT, 2, a, a, "y"))
        self._run(("FUNCTION", "LOAD", "REPLACE", LIBRARY), ("FCALL", "add", 1, b))

    def blocking_pops(self):
        a, b, c = self._keys("list", 3)
        for pop in (("BLPOP", a, b, 0.2), ("BLMOVE", b, c, "LEFT", "RIGHT", 0.2)):
            self._second.send(*pop)
            self._checked([self._first.call("PING"), self._first.call("RPUSH", b, "job"), self._second.read()])
        self._run(("DEL", c), ("BLPOP", a, b, 0.01))

    def publish_and_subscribe(self):
        (channel,) = self._keys("channel", 1)
        self._second.pipeline([("SUBSCRIBE", channel), ("PSUBSCRIBE", "__keyevent@0__:*")])
        self._run(("PUBLISH", channel, "message"), ("PUBSUB", "NUMSUB", channel))
        self._second.send("RESET")
        while self._checked(self._second.read()) != b"RESET":
            pass

    def client_tracking(self):
        self._run(("HELLO", 3), ("CLIENT", "TRACKING", "ON"))
        for key in self._keys("string", 4):
            self._first.send("GET", key)
            while isinstance(reply := self._first.read(), wire.Push):
                pass
            self._checked(reply)
        self._first.send("RESET")
        while self._first.read() != b"RESET":
            pass

    def search(self):
        a, b = self._keys("document", 2)
        self._run(("FT._CREATEIFNX", "i", "ON", "JSON", "PREFIX", 1, "document", "SCHEMA", "$.t", "AS", "t", "TEXT"),
                  ("JSON.SET", a, "$", '{"t":"words"}'), ("DEL", b), ("FT.SEARCH", "i", "word"), ("FT.INFO", "i"),
                  ("FT.AGGREGATE", "i", "*", "GROUPBY", 1, "@t"))

    def deep_pipelines(self):
        words = [b"%d" % number * self._random.choice((1, 300)) for number in range(500)]
        if self._run(*(("ECHO", word) for word in words)) != words:
            raise AssertionError("the replies differ from the requests")

    def closed_connections(self):
        with self._connect() as killed, self._connect() as slow:
            victim = killed.call("CLIENT", "ID")
            killed.send("BLPOP", "empty", 0)
            self._checked(slow.call("SUBSCRIBE", f"flood:{victim}"))
            self._run(("CLIENT", "KILL", "ID", victim), ("PUBLISH", f"flood:{victim}", "m" * 2 * OUTPUT_BYTES_MAX))
            for connection in (killed, slow):
                with contextlib.suppress(ConnectionError):
                    raise AssertionError(f"the connection is still open: {connection.read()!r:.80}")

    def whole_node(self):
        self._run(("INFO", "everything"), ("DBSIZE",), ("SCAN", 0), ("CLIENT", "LIST"), ("SLOWLOG", "GET"))
        self._run(("CONFIG", "SET", "slowlog-max-len", self._random.randrange(1, 100)))
        self._run(("ACL", "SETUSER", "user", "on", "nopass", self._random.choice(("+get", "-get"))))
        self._first.call("BGREWRITEAOF")  # which is refused while a checkpoint runs


WORKLOADS = (
    Client.single_keys,
    Client.several_keys,
    Client.transactions,
    Client.scripts,
    Client.blocking_pops,
    Client.publish_and_subscribe,
    Client.client_tracking,
    Client.search,
    Client.whole_node,
)


def run_workloads(nodes, workloads=WORKLOADS, in_cluster=False):
    """Runs each workload on two clients, and returns how many rounds of each succeeded."""
    rounds = collections.Counter({workload.__name__: 0 for workload in workloads})
    clients = []

    def work(load_client):
        workload = load_client.target
        with contextlib.suppress(TransientError):
            workload(clients[load_client.number])
            rounds[workload.__name__] += 1

    def is_enough():
        return time.monotonic() > begin + SECONDS and min(rounds.values()) >= ROUNDS_MIN

    with contextlib.ExitStack() as stack:
        for number in range(2 * len(workloads)):
            first, second = (stack.enter_context(nodes[(number + i) % len(nodes)].connect()) for i in (0, 1))
            clients.append(Client(first, second, nodes[number % len(nodes)].connect, number, in_cluster))
        begin = time.monotonic()
        with LoadGenerator(2 * workloads, work) as load:
            load.wait_until(f"{ROUNDS_MIN} rounds of each workload", is_enough, 120, details=lambda: rounds)
    return dict(rounds)


class TlsPort:
    """Stands for a node whose clients use TLS."""

    def __init__(self, folder):
        signer = authority.Authority(pathlib.Path(folder), "authority")
        self._port = server_module.free_port()
        self._context = ssl.create_default_context(cafile=str(signer.certificate))
        self.options = [*signer.directives("server"), ("tls-auth-clients", "no"), ("tls-port", self._port)]

    def connect(self):
        return wire.Connection(self._port, tls=self._context)


def move_connections(client):
    client.connection.call("CONFIG", "SET", "io-threads", (3, 1, 2, 4)[client.rounds % 4])


class Threads(unittest.TestCase):
    OPTIONS = [("notify-keyspace-events", "EA"), ("slowlog-log-slower-than", 1000)]

    def check(self, server, nodes):
        self.addCleanup(server.close)
        try:
            server.start()
            print(run_workloads(nodes, in_cluster=len(nodes) > 1))
            server.stop()
        finally:
            self.assert_no_reports(nodes)

    def assert_no_reports(self, nodes):
        logs = "".join(node.log() for node in nodes if node.process)
        if "ThreadSanitizer" in logs:
            print(logs, flush=True)
            self.fail("\n".join(sorted(set(re.findall(r".*(?:SUMMARY|FATAL): ThreadSanitizer.*", logs)))))

    def test_one_node(self):
        node = server_module.Server(compat_case.binary(), threads=3, options=self.OPTIONS)
        self.check(node, [node])

    def test_three_nodes(self):
        nodes = cluster.Cluster(compat_case.binary(), 3, threads=2, options=self.OPTIONS)
        self.check(nodes, nodes.nodes)

    def test_connections_that_move(self):
        tls = TlsPort(self.enterContext(tempfile.TemporaryDirectory()))
        options = [("io-threads-always-active", "yes"),
                   ("client-output-buffer-limit", f"pubsub {OUTPUT_BYTES_MAX} 0 0")]
        node = self.enterContext(server_module.Server(compat_case.binary(), threads=2, options=options + tls.options))
        workloads = (Client.single_keys, Client.deep_pipelines, Client.blocking_pops, Client.publish_and_subscribe,
                     Client.client_tracking, Client.closed_connections, Client.transactions)
        self.enterContext(LoadGenerator([node], move_connections, 0.003, OnDisconnect.STOP))
        try:
            print(run_workloads([node, tls], workloads))
            self.assertGreater(int(node.info("threads")["connection_moves"]), 200)
            with tls.connect() as stalled, node.connect() as blocked:
                stalled.send("EVAL", "return string.rep('x', 2e7)", 0)
                blocked.send("BLPOP", "empty", 0)
                node.stop()
        finally:
            self.assert_no_reports([node])

    def test_linked_regions(self):
        eu, us = (self.enterContext(contextlib.closing(
            regions.Region(compat_case.binary(), name, threads=threads, options=self.OPTIONS)))
            for name, threads in (("eu", 2), ("us", 3)))
        try:
            regions.link(eu, us, within_s=120)
            print(run_workloads(eu.nodes))
            with us.node().connect(timeout_s=130) as connection:
                self.assertEqual(connection.pipeline([("SET", "last", "v"), ("DYN.WAIT", 1, 120_000)]), [b"OK", 1])
        finally:
            self.assert_no_reports(eu.nodes + us.nodes)


if __name__ == "__main__":
    compat_case.main()
