#!/usr/bin/env python3
"""Sends the random commands of random_test.py, and those that are new in Redis 8.8, to the server and to that Redis,
and compares the replies. Then the server replicates that Redis and a Valkey 9.1 under the same commands, and must end
up with the same keys. Its COMMAND DOCS must have none of the sentences of either.

Without --reference and --valkey, the test installs them from conda-forge. It is skipped where micromamba is missing.
"""

import argparse
import itertools
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, conda_forge, regions, seeds
from harness import server as server_module
from harness.waiting import wait_until
from replies import prose, random_test

# In addition to the letters of random_test.py: x is a stream, g a group, q a new id, e an entry, and h a digest.
DRAWN = {
    "x": ["k:stream", "k:stream too"],
    "g": ["one", "two"],
    "q": ["1-*"],
    "e": [f"1-{number}" for number in range(8)],
    "h": ["2d06800538d394c2", "2D06800538D394C2", "0123456789abcdef"],  # The first two are of the empty string.
}
STRINGS = """
SET k v [IFEQ v|IFNE v|IFDEQ h|IFDNE h] [GET] [EX t]
DELEX k [IFEQ v|IFNE v|IFDEQ h|IFDNE h]
DIGEST k
INCREX k [BYINT n|BYFLOAT n] [SATURATE] [LBOUND n] [UBOUND n] [EX t|EX t ENX|PERSIST|PXAT 1]
INCREX k BYINT i [SATURATE] [LBOUND i] [UBOUND i] [EX t|EX t ENX|PERSIST]
BITOP DIFF k k*
BITOP DIFF1 k k*
BITOP ANDOR k k*
BITOP ONE k k* k*
GET k
TTL k
DEL k
"""
COLLECTIONS = """
ZADD z c f c f c f
ZREM z f*
SADD s f
ZUNION 2 z s [WEIGHTS 2 3] AGGREGATE COUNT WITHSCORES
ZINTER 2 z z [WEIGHTS 2 3] AGGREGATE COUNT WITHSCORES
ZINTERSTORE z 2 z z AGGREGATE COUNT
HSETEX k [FNX|FXX] FIELDS 2 f v f v [EX 5000|KEEPTTL]
HGETEX k FIELDS 2 f f [EX 5000|PERSIST|PXAT 0]
HEXPIREAT k a [NX] FIELDS 2 f f [NX|XX|GT|LT]
HTTL k FIELDS 2 f f
"""
STREAMS = """
XADD x q f v
XADD x q f v
XADD x q f v
XADD x [KEEPREF|DELREF|ACKED] MAXLEN 4 q f v
XTRIM x MAXLEN 3 [KEEPREF|DELREF|ACKED]
XTRIM x MINID e [DELREF|ACKED]
XGROUP CREATE x g 0 MKSTREAM
XGROUP CREATE x g $ MKSTREAM
XREADGROUP GROUP g reader COUNT 2 STREAMS x >
XREADGROUP GROUP g reader STREAMS x >
XDELEX x [KEEPREF|DELREF|ACKED] IDS 2 e e
XACKDEL x g [DELREF|ACKED] IDS 2 e e
XACKDEL x g IDS 3 e e e ACKED
XNACK x g FAIL IDS 2 e e [FORCE] [RETRYCOUNT 3]
XNACK x g SILENT [FORCE] IDS 1 e
XNACK x g FATAL IDS 1 e
XPENDING x g IDLE 9999999 - + 9
XAUTOCLAIM x g other 9999999 0 [JUSTID]
XCLAIM x g other 9999999 e [JUSTID]
XCFGSET x [IDMP-DURATION i] [IDMP-MAXSIZE i]
XRANGE x - +
XPENDING x g
XINFO GROUPS x
DEL [x] k:none
"""
# These are never broken. SET … GET with a malformed digest returns only the error here, and HSETEX accepts the NX of
# Valkey. The others only prepare and show streams.
WHOLE = {"SET", "HSETEX", "XADD", "XGROUP", "XREADGROUP", "XRANGE", "XPENDING", "XINFO", "XCLAIM", "XAUTOCLAIM"}
LINES = [line for line in (STRINGS + COLLECTIONS + STREAMS).splitlines() if line]
REFUSED_IN_MULTI = {"client|reply", "migrate"}
NO_SYNC_DELAY = [("repl-diskless-sync-delay", 0)]


def generators(reference, seed):
    """Each family of commands has its own generator, so that its keys mostly have the types that it needs."""
    core = random_test.Commands(seed, random_test.COMMANDS, random_test.WHOLE, for_redis_7=False)
    expiring = random_test.Commands(seed, random_test.known_lines(reference), WHOLE)
    return [core, expiring, core, random_test.Commands(seed, LINES, WHOLE)]


def keeps_idempotent_ids(node, reference):
    """The replica must know the IDs from the master's dump and from its stream, and must add no duplicate."""
    adds = [("XADD", "once", *option, "*", "n", number, "f", "v")
            for number in range(4000) for option in (("IDMP", number % 99, number), ("IDMPAUTO", number % 99))]
    with reference.connect() as master, node.connect() as replica:
        master.pipeline(adds[:7000])
        replica.call("REPLICAOF", "127.0.0.1", reference.port)
        wait_until("the link is up", lambda: node.info("replication")["master_link_status"] == "up")
        ids = master.pipeline(adds)
        master.call("WAIT", 1, 0)
        replica.call("REPLICAOF", "NO", "ONE")
        master.call("DEL", "once")
        is_exact = replica.pipeline(adds) == ids and replica.call("XLEN", "once") == len(adds)
        return None if is_exact else "the replica has added duplicates"


def queues_differently(node, reference):
    """Names the commands of both servers that only one of them queues in MULTI."""
    def queued(server):
        with server.connect() as connection:
            commands = [each for command in connection.call("COMMAND") for each in command[9] or [command]]
        return {name.decode(): is_queued(server, name.split(b"|"), abs(arity)) for name, arity, *_ in commands}

    def is_queued(server, words, arity):
        with server.connect() as connection:
            return connection.pipeline([("MULTI",), (*words, *[1] * (arity - len(words)))])[1] == b"QUEUED"

    ours, theirs = queued(node), queued(reference)
    names = {name for name in ours.keys() & theirs.keys() if ours[name] != theirs[name]}
    return [f"MULTI treats {name} differently" for name in sorted(names ^ REFUSED_IN_MULTI)]


def send_batch(master, commands):
    """The commands are not pipelined, because Valkey 9.1.0 leaves the end of some such pipelines unanswered."""
    for _ in range(random_test.BATCH):
        master.call(*commands.next())
    master.call("EXEC")


def follow(node, reference, families, count):
    """Compares with a second replica, because Redis does not propagate an XDELEX DELREF that deletes no entry."""
    with server_module.Server(reference.binary) as twin, reference.connect() as master:
        for commands in families:  # These keys arrive in the master's dump.
            send_batch(master, commands)
        for replica in (node, twin):
            with replica.connect() as connection:
                connection.call("REPLICAOF", "127.0.0.1", reference.port)
        for replica in (node, twin):
            wait_until("the link is up", lambda: replica.info("replication")["master_link_status"] == "up")
        for commands in itertools.islice(itertools.cycle(families), max(count // random_test.BATCH, len(families))):
            send_batch(master, commands)
            master.call("WAIT", 2, 0)
            if found := regions.differences(node, twin):
                return f"as a replica of {reference.binary}:\n{found}"
    return None if node.info("all")["left_out_commands"] == "0" else node.log_tail()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--reference", help="Redis 8.8")
    parser.add_argument("--valkey", help="Valkey 9.1")
    parser.add_argument("--count", type=int, default=1_000_000, help="commands whose replies are compared")
    parser.add_argument("--depth", type=int, default=random_test.BATCH, help="commands in each pipeline")
    parser.add_argument("--seed", type=int, default=seeds.FIRST_SEED)
    arguments = parser.parse_args()
    random_test.DRAWN.update(DRAWN)
    redis = arguments.reference or str(conda_forge.program("redis-8.8", "redis-server", "redis-server=8.8"))
    valkey = arguments.valkey or str(conda_forge.program("valkey-9.1", "valkey-server", "valkey-server=9.1"))
    with cluster.start_server(arguments) as subject:
        node = subject.one_node()
        with server_module.Server(redis, options=NO_SYNC_DELAY) as reference:
            families = generators(reference, arguments.seed)
            runs = list(itertools.product(families, (2, 3)))
            count = arguments.count // len(runs)
            found = [random_test.compare(subject, reference, commands, count, resp, exact=True, depth=arguments.depth)
                     for commands, resp in runs]
            found += prose.copied(node, reference) + queues_differently(node, reference)
            found.append(keeps_idempotent_ids(node, reference))
            found.append(follow(node, reference, families, arguments.count // 10))
        with server_module.Server(valkey, options=NO_SYNC_DELAY) as master:
            found += prose.copied(node, master)
            families = generators(master, arguments.seed)
            found.append(follow(node, master, families, arguments.count // 10))
    print("\n".join(filter(None, found)) or f"{arguments.count} commands, no difference")
    return 1 if any(found) else 0


if __name__ == "__main__":
    sys.exit(main())
