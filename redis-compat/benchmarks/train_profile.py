#!/usr/bin/env python3
"""Runs the workload from which the compiler learns which paths of the server are hot (scripts/build-optimized).

Usage: train_profile.py SERVER. An instrumented server writes its profile when it stops cleanly.
"""

import pathlib
import subprocess
import sys
from collections.abc import Sequence

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from benchmarks import application_loads as loads
from benchmarks.application_loads import DEPTH, VALUE, repeated
from harness.cluster import Cluster
from harness.server import Server

FAILED_LOADS_MAX = 3
N = "__rand_int__"
KEY = f"key:{N}"
COMMANDS = (
    f"SET {KEY} {VALUE}", f"GET {KEY}", f"SET session:{N} {VALUE} EX 2", f"EXPIRE {KEY} 600", f"INCR count:{N}",
    f"MSET {KEY} {VALUE} {KEY} {VALUE} {KEY} {VALUE}", f"MGET {KEY} {KEY} {KEY}", f"EXISTS {KEY}", f"DEL {KEY}",
    f"HSET hash:{N} field {VALUE}", f"HGET hash:{N} field", f"HGETALL hash:{N}", f"HSET large {N} value",
    f"HINCRBY votes {N} 1", f"LPUSH list {VALUE}", f"RPUSH list {VALUE}", "LRANGE list 0 9", "LPOP list",
    "RPOPLPUSH list active", f"SADD set {N}", f"SISMEMBER set {N}", f"SREM set {N}", f"ZADD ranks {N} {N}",
    "ZRANGE ranks 0 9 WITHSCORES", "ZPOPMIN ranks", f"XADD stream MAXLEN ~ 2000 * field {VALUE}",
    "XRANGE stream - + COUNT 3", f"BF.ADD filter {N}", f"PUBLISH channel {VALUE}",
)
LOADS = (
    *(repeated(12_000, *command.split(), depth=DEPTH) for command in COMMANDS),
    *(repeated(4_000, *command.split(), clients=clients) for command in COMMANDS[:2] for clients in (1, 50)),
    repeated(10_000, "EVAL", loads.RATE_LIMITER, "1", f"ip:{N}"),
    loads.enqueue_script("{queue}"),
    loads.transactions,
)


def train(nodes: Sequence[Server], share: float) -> None:
    failures = 0
    for load in LOADS:
        for node in nodes:
            try:
                load(node, share)
            except (subprocess.CalledProcessError, RuntimeError) as error:
                # A few timeouts on a busy machine do no harm. More would leave hot paths out of the profile.
                failures += 1
                if failures > FAILED_LOADS_MAX:
                    raise
                print(f"a load ended early: {error}", file=sys.stderr)


def main(binary: str) -> None:
    with Server(binary) as node:
        train([node], 2)
        node.stop()
        node.start()
        LOADS[1](node, 2)  # The keys are now on disk.
        node.stop()
    with Cluster(binary, 3) as cluster:
        train(cluster.nodes, 1)
        cluster.grow_to(5)
        train(cluster.nodes[:1], 0.25)
        for node in cluster.nodes:
            node.stop()


if __name__ == "__main__":
    main(sys.argv[1])
