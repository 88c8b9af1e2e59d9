#!/usr/bin/env python3
"""A Redis 8.8 with small and large keys of every type that it has moves in under load and back, and --compare finds no
difference. The variable REDIS88 names that server. Without it, the test installs one from conda-forge."""

import os
import contextlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, conda_forge, writing_commands
from harness.load_generator import LoadGenerator
from harness.replication_case import call, url
from harness.sample_keys import some_commands
from harness.waiting import wait_until
from migration.copying_test import CopyingCase, run_all
from replies.redis8_arrays_test import ArrayCommands

KINDS = ("string", "counter", "hyperloglog", "hash", "list", "array", "set", "sorted set", "geo", "stream",
         "vector set")
TYPES = {b"string", b"hash", b"list", b"array", b"set", b"zset", b"stream", b"vectorset"}
# A number stands in place of "#". No VADD changes an element's vector, because Redis 8.8 would not replicate that.
LARGE_CHANGES = """
SETRANGE string # changed; INCR counter; PFADD hyperloglog #; HSET hash m# v; HDEL hash m#; LSET list # a; RPUSH list #
HPEXPIREAT hash 4000000000000 FIELDS 1 m#; ARSET array # a 1.5; ARINSERT array #; ARDEL array #; SADD set #; SREM set m#
ZINCRBY sorted_set 0.5 m#; GEOADD geo 1 1 #; XADD stream * f #; XREADGROUP GROUP g reader COUNT 1 STREAMS stream >
VADD vector_set VALUES 2 # 1 # NOQUANT; VREM vector_set m#; VSETATTR vector_set m# {"n":#}; VADD small VALUES 2 1 # #
""".strip().replace("\n", ";").split(";")


@contextlib.contextmanager
def writing(master):
    """A client changes keys of every type until the end of the block."""
    arrays = ArrayCommands(1)

    def write(client):
        client.connection.pipeline([*some_commands(client.random), arrays.next()])
        number = str(client.random.randrange(writing_commands.ELEMENTS))
        large.call(*client.random.choice(LARGE_CHANGES).replace("#", number).split())

    with master.connect() as large, LoadGenerator([master], write, pause_s=0.001, seed=1) as load:
        yield load


class EveryType(CopyingCase):
    def move(self, master, replica):
        with writing(master) as writer:
            writer.wait_for_writes(500)
            call(replica, "REPLICAOF", "127.0.0.1", master.port)
            wait_until("the link is up", lambda: replica.info("replication")["master_link_status"] == "up")
            writer.wait_for_writes(1000)
        call(master, "SET", "last", master.port)
        wait_until("the last write", lambda: call(replica, "GET", "last") == b"%d" % master.port)
        self.assert_succeeds("--compare", url(master), url(replica))
        self.assertEqual(set(run_all(replica, *(("TYPE", kind.replace(" ", "_")) for kind in KINDS))), TYPES)
        call(replica, "REPLICAOF", "NO", "ONE")

    def move_in_and_back(self, ours):
        binary = os.environ.get("REDIS88") or conda_forge.program("redis-8.8", "redis-server", "redis-server=8.8")
        theirs = self.start(binary, options=[("repl-diskless-sync-delay", "0")])
        for kind in KINDS:
            run_all(theirs, *writing_commands.large_value(kind, kind.replace(" ", "_"), 1))
        self.move(theirs, ours)
        self.assertEqual(ours.info("all")["left_out_commands"], "0")
        self.move(ours, theirs)

    def test_one_node(self):
        self.move_in_and_back(self.node(threads=2))

    def test_three_nodes(self):
        self.move_in_and_back(self.cluster().nodes[0])


if __name__ == "__main__":
    compat_case.main()
