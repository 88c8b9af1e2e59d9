"""A Redis or Valkey Cluster on loopback, with what an operator does to it, and clients that write to it."""

import binascii
import random

from harness import wire
from harness import server as server_module
from harness.load_generator import LoadGenerator
from harness.replication_case import call, contents_of, info
from harness.sample_keys import some_commands
from harness.waiting import wait_until

SLOTS = 16384
OPTIONS = [("cluster-enabled", "yes"), ("repl-diskless-sync-delay", 0), ("repl-backlog-size", 64 << 20)]
OPTIONS += [("cluster-node-timeout", 3000), ("cluster-replica-validity-factor", 0), ("appendonly", "no")]


def slot_of(key):
    tag = key.partition("{")[2].partition("}")[0]
    return binascii.crc_hqx((tag or key).encode(), 0) % SLOTS


class RedisCluster:
    """Masters with equal shares of the slots. The nodes end with the test.

    With `tls_files`, the directives for a certificate, each node also has a tls-port, and the nodes use TLS."""

    def __init__(self, case, binary, size=3, tls_files=(), **arguments):
        self._case, self._binary, self._arguments = case, binary, arguments
        self._tls_files = tls_files
        self.nodes = []
        for number in range(size):
            slots = SLOTS * number // size, SLOTS * (number + 1) // size - 1
            self._start([("CLUSTER", "ADDSLOTSRANGE", *slots), ("CLUSTER", "SET-CONFIG-EPOCH", number + 1)])
        self._wait_until_formed()

    def _start(self, commands=()):
        bus_port = server_module.free_port()
        options = [*OPTIONS, ("cluster-port", bus_port), *self._arguments.get("options", [])]
        if self._tls_files:
            options += [("tls-port", server_module.free_port()), *self._tls_files]
            options += [("tls-cluster", "yes"), ("tls-replication", "yes")]
        node = self._case.start(self._binary, **{**self._arguments, "options": options})
        for command in commands:
            assert call(node, *command) == b"OK"
        for earlier in self.running():
            call(earlier, "CLUSTER", "MEET", "127.0.0.1", node.port, bus_port)
        self.nodes.append(node)
        return node

    def _wait_until_formed(self):
        def is_formed(node):
            lines = call(node, "CLUSTER", "NODES").splitlines()
            met = [line for line in lines if b"handshake" not in line and b"fail" not in line]
            return len(met) == len(self.running()) and b"cluster_state:ok" in call(node, "CLUSTER", "INFO")

        wait_until("the cluster", lambda: all(map(is_formed, self.running())))

    def connect(self):
        return Client(self)

    def running(self):
        return [node for node in self.nodes if node.running()]

    def masters(self):
        return [node for node in self.running() if call(node, "ROLE")[0] == b"master"]

    def add_master(self):
        node = self._start()
        self._wait_until_formed()
        return node

    def add_replica(self, master):
        node, name = self.add_master(), call(master, "CLUSTER", "MYID")
        assert call(node, "CLUSTER", "REPLICATE", name) == b"OK"
        wait_until("the replica", lambda: b"master_link_status:up" in call(node, "INFO", "replication"))
        for other in self.running():
            wait_until("its role", lambda of=other: call(node, "CLUSTER", "MYID") in b"".join(
                call(of, "CLUSTER", "REPLICAS", name)))
        return node

    def open_slot(self, slot, old, new):
        assert call(new, "CLUSTER", "SETSLOT", slot, "IMPORTING", call(old, "CLUSTER", "MYID")) == b"OK"
        # After a failover, Redis refuses this until its gossip has told it that the target is a master.
        migrating = ("CLUSTER", "SETSLOT", slot, "MIGRATING", call(new, "CLUSTER", "MYID"))
        wait_until("the migrating slot", lambda: call(old, *migrating) == b"OK")

    def move_keys(self, slot, old, new, at_a_time=10):
        password = ("AUTH", new.password) if new.password else ()
        with old.connect() as connection:
            while keys := connection.call("CLUSTER", "GETKEYSINSLOT", slot, at_a_time):
                reply = connection.call("MIGRATE", "127.0.0.1", new.port, "", 0, 10000, *password, "KEYS", *keys)
                assert reply in (b"OK", b"NOKEY"), reply

    def close_slot(self, slot, old, new):
        for node in (new, old):
            call(node, "CLUSTER", "SETSLOT", slot, "NODE", call(new, "CLUSTER", "MYID"))

    def move_slot(self, slot, old, new):
        self.open_slot(slot, old, new)
        self.move_keys(slot, old, new)
        self.close_slot(slot, old, new)

    def has_caught_up(self, replica_ports):
        """Whether every master has a replica with one of these ports at its own offset."""

        def is_level(master):
            with master.connect() as connection:
                fields = info(connection)
            wanted = [f"port={port},state=online,offset={fields['master_repl_offset']}," for port in replica_ports]
            return any(text in value for value in fields.values() for text in wanted)

        return all(map(is_level, self.masters()))

    def contents(self):
        found = {}
        for master in self.masters():
            with master.connect() as connection:
                found.update(contents_of(connection, databases=1))
        return found


class Client:
    """Follows MOVED and ASK. call() returns None if the cluster could not run the command."""

    def __init__(self, cluster):
        self._nodes = cluster.nodes
        self._connections, self._owners = {}, {}

    def close(self):
        for connection in self._connections.values():
            connection.close()

    def call(self, slot, *command):
        node, asking = self._owners.get(slot) or random.choice(self._nodes), []
        for _ in range(5):
            try:
                if node not in self._connections:
                    self._connections[node] = node.connect()
                reply = self._connections[node].pipeline([*asking, command])[-1]
            except (OSError, EOFError):
                self._owners.pop(slot, None)
                if node in self._connections:
                    self._connections.pop(node).close()
                return None
            code, *rest = str(reply).split() if isinstance(reply, wire.ReplyError) else [""]
            if code not in ("MOVED", "ASK"):
                return None if code in ("CLUSTERDOWN", "TRYAGAIN") else reply
            node = next(each for each in self._nodes if rest[1].endswith(f":{each.port}"))
            asking = [("ASKING",)] if code == "ASK" else []
            if code == "MOVED":
                self._owners[slot] = node
        return None


class Writers(LoadGenerator):
    """Clients that change keys of all types with these hash tags, until the end of the block."""

    def __init__(self, cluster, tags, pause_s=0.002):
        super().__init__([cluster] * 2, self._write, pause_s)
        self._tags = tags

    def _write(self, client):
        tag = client.random.choice(self._tags)
        for name, *words in [("INCR", "count"), ("RPUSH", "queue", self.rounds), *some_commands(client.random)]:
            if name not in ("SELECT", "MULTI", "EXEC", "EVAL", "XGROUP", "XREADGROUP", "SORT"):
                count = 2 if name in ("RPOPLPUSH", "COPY") else 1
                keys = [f"{{{tag}}}{key}" for key in words[:count]]
                client.connection.call(slot_of(tag), name, *keys, *words[count:])


def fill(cluster, keys, value="v" * 100):
    """Writes the strings k:0, k:1 and so on to a cluster whose slots have not moved."""
    masters = cluster.masters()
    shares = [[] for _ in masters]
    for number in range(keys):
        share = ((slot_of(f"k:{number}") + 1) * len(masters) - 1) // SLOTS
        shares[share].append(("SET", f"k:{number}", value))
    for master, commands in zip(masters, shares):
        with master.connect() as connection:
            for at in range(0, len(commands), 5000):
                assert set(connection.pipeline(commands[at : at + 5000])) == {b"OK"}
