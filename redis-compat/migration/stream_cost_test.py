#!/usr/bin/env python3
"""A change to a large value costs a Redis replica or a backup only what has changed, and arrives exactly.
Needs redis-server."""

import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import INCREMENTS, Backup, BackupCase
from harness import compat_case, regions, seeds, wire, writing_commands
from harness.replication_case import call, contents_of, info
from harness.waiting import wait_until

OVERHEAD_BYTES = 2048
LATER_MS = 4_000_000_000_000
# The commands that send a whole value although their arguments are short.
SEND_THE_WHOLE_VALUE = [
    "BF.LOADCHUNK", "BF.RESERVE", "BITOP", "CF.RESERVE", "CMS.INCRBY", "CMS.INITBYDIM", "CMS.INITBYPROB", "CMS.MERGE",
    "COPY", "GEORADIUS", "GEORADIUSBYMEMBER", "GEOSEARCHSTORE", "MOVE", "PFMERGE", "RENAME", "RENAMENX", "SDIFFSTORE",
    "SINTERSTORE", "SORT", "SUNIONSTORE", "TDIGEST.ADD", "TDIGEST.MERGE", "TOPK.ADD", "TOPK.INCRBY", "TS.CREATE",
    "TS.CREATERULE", "TS.DELETERULE", "ZDIFFSTORE", "ZINTERSTORE", "ZRANGESTORE", "ZUNIONSTORE",
]
# These send a block for each bit that they set in a filter, which together is more than OVERHEAD_BYTES.
SEND_SEVERAL_BLOCKS = ["BF.ADD", "BF.INSERT", "BF.MADD"]
SEVERAL_BLOCKS_BYTES = 8192


def run(connection, *commands):
    replies = connection.pipeline(commands)
    assert not [reply for reply in replies if isinstance(reply, wire.ReplyError)], (commands[0][:3], replies[:9])
    return replies


def settled_offset(connection):
    """Returns the offset of the node's stream once that has every acknowledged write, as it does during a pause."""
    wait_until("a pause", lambda: connection.call("CLIENT", "PAUSE", 60_000, "WRITE") == b"OK")
    offset = int(info(connection)["master_repl_offset"])
    wait_until("the end of the pause", lambda: connection.call("CLIENT", "UNPAUSE") == b"OK")
    return offset


def overhead(connection, *commands):
    """Runs the commands, and returns how many bytes more than their own they add to the node's stream."""
    before = settled_offset(connection)
    run(connection, *commands)
    return settled_offset(connection) - before - sum(len(wire.encode(*command)) for command in commands)


def long_strings():
    choose = random.Random(1)
    return [("SET", "text", choose.randbytes(500_000)), ("SET", "log", choose.randbytes(500_000)),
            ("SET", "expiring", choose.randbytes(500_000), "PXAT", LATER_MS), ("SETBIT", "bitmap", 2**25 - 1, 1),
            ("PFADD", "visitors", *range(20_000))]


def small_changes():
    """The changes of long_strings(). Each string is changed for the first time, and then again."""
    return [
        ("APPEND", "log", "first"), ("APPEND", "log", "second"), ("APPEND", "log", "x" * 5000),
        ("SETRANGE", "text", 250_000, "middle"), ("SETRANGE", "text", 4090, "across two blocks"),
        ("SETRANGE", "text", 499_998, "across the end"), ("SETRANGE", "text", 1000, "y" * 20_000),
        ("SETBIT", "bitmap", 7, 1), ("SETBIT", "bitmap", 2**24, 1), ("SETBIT", "bitmap", 7, 0),
        ("SETBIT", "bitmap", 2**26, 1), ("BITFIELD", "bitmap", "INCRBY", "u16", 2**23 - 8, 257),
        *(("BITFIELD", key, *(word for field in range(12) for word in ("INCRBY", "u8", 80_000 * field, 1)))
          for key in ("bitmap", "log")),
        ("BITFIELD", "expiring", "SET", "i64", 80_000, -1), ("APPEND", "expiring", "more"),
        ("PERSIST", "expiring"), ("EXPIRE", "text", 9999), ("SETBIT", "text", 9, 1), ("PERSIST", "text"),
        ("PEXPIREAT", "bitmap", LATER_MS), *(("PFADD", "visitors", f"new {number}") for number in range(30)),
    ]


def random_change(choose):
    key, other = (f"k{choose.randrange(6)}" for _ in range(2))
    size = choose.choice([1, 100, 1500, 1600, 4096, 20_000, 70_000, 300_000])
    place = choose.randrange(size + 1)
    data = choose.choice([choose.randbytes, bytes])(choose.choice([1, 9, 700, 5000]))
    return choose.choice([
        *[("APPEND", key, data), ("SETRANGE", key, place, data), ("SETBIT", key, 8 * place, choose.randrange(2)),
          ("BITFIELD", key, "INCRBY", "u32", 8 * place + 3, choose.randrange(2**31))] * 3,
        ("SET", key, choose.randbytes(size)), ("SET", key, bytes(size), "KEEPTTL"), ("DEL", key),
        ("EVAL", "redis.call('SET', KEYS[1], redis.call('GETRANGE', KEYS[1], 0, ARGV[1]))", 1, key, place),
        ("EVAL", "redis.call('SET', KEYS[1], redis.call('GETRANGE', KEYS[1], 0, -1) .. ARGV[1])", 1, key, data),
        ("RENAME", key, other), ("COPY", key, other, "REPLACE"), ("BITOP", "XOR", key, key, other),
        ("PEXPIREAT", key, LATER_MS + place), ("PERSIST", key),
        ("PFADD", "visitors", *(choose.random() for _ in range(choose.choice([1, 1, 3, 2000])))),
    ])


class StreamCase(BackupCase):
    def replica_of(self, master, binary="redis-server"):
        replica = self.start(binary)
        self.link(replica, master)
        return replica

    def link(self, replica, master):
        self.assertEqual(call(replica, "REPLICAOF", "127.0.0.1", master.port), b"OK")
        self.wait_for_link(replica, master)

    def wait_for_link(self, replica, master):
        wait_until("the link", lambda: replica.info("replication")["master_link_status"] == "up", 60)
        wait_until("the end of the full sync", lambda: "state=online" in master.info("replication").get("slave0", ""))

    def catch_up(self, replica, connection):
        offset = settled_offset(connection)
        wait_until("the offset", lambda: int(replica.info("replication")["slave_repl_offset"]) >= offset, 60)

    def assert_same_strings(self, connection, copy, when=""):
        """A HyperLogLog is compared without its header, which has each server's cached estimate."""
        def strings(server):
            return {key: (value[16:] if value.startswith(b"HYLL") else value, deadline)
                    for (_, key), (value, deadline) in contents_of(server, 1).items()}

        with copy.connect() as reader:
            expected, found = strings(connection), strings(reader)
            self.assertEqual([key for key in expected | found if found.get(key) != expected.get(key)], [], when)
            self.assertEqual(reader.call("PFCOUNT", "visitors"), connection.call("PFCOUNT", "visitors"), when)

    def check_small_changes(self, master, written_before_the_link):
        connection = self.enterContext(master.connect())
        if written_before_the_link:
            run(connection, *long_strings())
        replica = self.replica_of(master)
        if not written_before_the_link:
            run(connection, *long_strings())
        for command in small_changes():
            with self.subTest(str(command)[:60], written_before_the_link=written_before_the_link):
                self.assertLessEqual(overhead(connection, command), OVERHEAD_BYTES)
                self.catch_up(replica, connection)
                # The replica caches this estimate, and the next change must invalidate it.
                self.assertEqual(call(replica, "PFCOUNT", "visitors"), connection.call("PFCOUNT", "visitors"))
        self.assert_same_strings(connection, replica)

    def check_random_changes(self, nodes, rounds):
        print(f"seed {seeds.FIRST_SEED}")
        choose = random.Random(seeds.FIRST_SEED)
        clients = [self.enterContext(node.connect()) for node in nodes]
        replica = self.replica_of(nodes[0])

        def change():
            for _ in range(choose.randint(1, 6)):
                commands = [random_change(choose) for _ in range(choose.choice([1, 1, 2, 10]))]
                replies = choose.choice(clients).pipeline(commands)
                errors = {reply for reply in replies if isinstance(reply, wire.ReplyError)}
                self.assertLessEqual(errors, {"ERR no such key", "ERR source and destination objects are the same"})

        for number in range(rounds):
            if number % 25 == 24:
                # A promotion changes the replica's replication ID, so that it needs a full resynchronisation.
                call(replica, "REPLICAOF", "NO", "ONE")
                change()
                call(replica, "REPLICAOF", "127.0.0.1", nodes[0].port)
                wait_until("the link", lambda: change() or replica.info("replication")["master_link_status"] == "up")
            change()
            self.catch_up(replica, clients[0])
            self.assert_same_strings(clients[0], replica, f"round {number}")
        self.assertGreater(int(nodes[0].info("stats")["sync_full"]), rounds // 25)


class LongStrings(StreamCase):
    def test_a_replica_gets_only_the_changes(self):
        for written_before_the_link in (False, True):
            self.check_small_changes(self.node(threads=2), written_before_the_link)

    def test_a_backup_gets_only_the_changes(self):
        node = self.node()
        connection = self.enterContext(node.connect())
        run(connection, *long_strings())
        backup = Backup(self, node)
        backup.next_second()
        (generation,) = backup.generations()
        before = (generation / INCREMENTS).stat().st_size
        for command in small_changes():
            self.assertLessEqual(overhead(connection, command), OVERHEAD_BYTES, str(command)[:60])
        second = backup.next_second()
        self.assertEqual(backup.stop(), 0)
        self.assertLess((generation / INCREMENTS).stat().st_size - before,
                        sum(len(wire.encode(*command)) + OVERHEAD_BYTES for command in small_changes()))
        restored = self.node()
        self.assert_restored(backup.restore(restored))
        self.assert_same_strings(connection, restored)
        with self.redis_at(backup, second) as redis:
            self.assert_same_strings(connection, redis)


class LongStringsInACluster(StreamCase):
    def test_the_replica_of_each_node_gets_only_the_changes(self):
        """At least two of these nodes learn of the changes from a coordinator."""
        for number, node in enumerate(self.cluster().nodes):
            self.assertEqual(call(node, "FLUSHALL"), b"OK")
            self.check_small_changes(node, written_before_the_link=number == 1)


class RandomChanges(StreamCase):
    def test_one_node(self):
        self.check_random_changes([self.node(threads=2)], 500)

    def test_three_nodes(self):
        self.check_random_changes(self.cluster().nodes, 300)


class CommandTable(StreamCase):
    def test_only_the_listed_commands_send_a_whole_value(self):
        """The replica is a Quorate, because Debian's Redis has no modules."""
        master, elsewhere = self.node(), self.start("redis-server")
        connection = self.enterContext(master.connect())
        self.assertEqual(writing_commands.commands_without_a_case(connection), set())
        for kind in writing_commands.CASES_BY_TYPE:
            run(connection, *writing_commands.large_value(kind, f"first {kind}", 1))
            run(connection, *writing_commands.large_value(kind, f"second {kind}", 2))
        run(connection, ("HSET", "last piece", "last", 1))
        replica = self.replica_of(master, compat_case.binary())
        costly = {}
        for name, kind, words in writing_commands.cases():
            keys = {"k": f"{name}:k", "new": f"{name}:new", "source": f"second {kind}"}
            run(connection, ("RESTORE", keys["k"], LATER_MS if kind == "string" else 0,
                             connection.call("DUMP", f"first {kind}"), "ABSTTL"))
            meanings = {**keys, "$PORT": elsewhere.port, "$DUMP": connection.call("DUMP", keys["source"]),
                        "$CONTEXT": connection.call("DYN.GET", keys["k"])[0],
                        "$HEADER": connection.call("BF.SCANDUMP", "first filter", 0)[1]}
            commands = [[meanings.get(word, word) for word in words]]
            if name == "TS.DELETERULE":
                overhead(connection, ("TS.CREATERULE", keys["source"], keys["k"], "AGGREGATION", "sum", 10))
            if name == "DYN.RESTORE":  # Its key stays locked until the last piece.
                commands.append((name, keys["new"], 0, connection.call("DUMP", "last piece"), "LAST"))
            with self.subTest(name):
                sent = overhead(connection, *commands)
                if sent > (SEVERAL_BLOCKS_BYTES if name in SEND_SEVERAL_BLOCKS else OVERHEAD_BYTES):
                    costly[name] = sent
        self.assertEqual(sorted(costly), SEND_THE_WHOLE_VALUE, costly)
        self.catch_up(replica, connection)
        self.assertEqual(replica.info("replication")["master_refused_commands"], "0", replica.log_tail())
        self.assertEqual(regions.differences(master, replica), "")


if __name__ == "__main__":
    compat_case.main()
