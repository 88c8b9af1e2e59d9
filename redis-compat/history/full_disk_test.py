#!/usr/bin/env python3
"""A full disk: writes are refused in Redis's words and not applied, reads go on, writes resume when
there is room again, and nothing that was acknowledged is lost, also not by a SIGKILL afterwards.
With --nodes one node of a cluster has that disk: no client notices, whichever node it asks.
With --cache the node is a cache whose keys do not fit on that disk: it refuses no write.

The server's directory is a small tmpfs in a mount namespace of this test's own, which needs the
right to make one: without it the test exits with 77 (skipped).
"""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import server as server_module
from harness import wire

DISK_MB = 192
BALLAST_MB = 152
VALUE_BYTES = 1000
BATCH = 100
PAUSE_S = 0.04
SKIPPED = 77
INSIDE = "QUORATE_FULL_DISK_INSIDE"


def value_of(number):
    return (b"%d-" % number) * (VALUE_BYTES // 8)


def fill(connection, first):
    """SETs key after key until one is refused; returns the acknowledged numbers, the refused ones
    and the first refusal."""
    acknowledged, refused, refusal = [], [], None
    number = first
    while refusal is None:
        numbers = range(number, number + BATCH)
        number += BATCH
        replies = connection.pipeline([("SET", f"k{n}", value_of(n)) for n in numbers])
        for n, reply in zip(numbers, replies):
            if isinstance(reply, wire.ReplyError):
                refusal = refusal or reply
                refused.append(n)
            else:
                acknowledged.append(n)
        if number * VALUE_BYTES > 16 * DISK_MB * 2**20:
            sys.exit("the disk never got full")
    return acknowledged, refused, refusal


def check(condition, text):
    if not condition:
        sys.exit(f"FAILED: {text}")
    print(f"ok: {text}", flush=True)


def check_values(connection, numbers, wanted, text):
    wrong = 0
    for first in range(0, len(numbers), BATCH):
        some = numbers[first : first + BATCH]
        replies = connection.pipeline([("GET", f"k{n}") for n in some])
        wrong += sum(reply != wanted(n) for n, reply in zip(some, replies))
    check(wrong == 0, f"{text}: {wrong} of {len(numbers)} wrong")


def write_again(connection, numbers, seconds=30):
    """Whether all of the keys can be written before long."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        replies = connection.pipeline([("SET", f"k{n}", value_of(n)) for n in numbers])
        if replies == [b"OK"] * len(numbers):
            return True
        time.sleep(0.05)
    return False


def refused_together(connection, key):
    """Whether SET, DEL and INCR are all refused, on another key of the same slot."""
    key = f"{{{key}}}"
    replies = connection.pipeline([("SET", key, "0"), ("DEL", key), ("INCR", key)])
    return all(isinstance(reply, wire.ReplyError) and reply.startswith("MISCONF ") for reply in replies)


def run(server, ballast):
    with server.connect() as connection:
        acknowledged, refused, refusal = fill(connection, 0)
        check(refusal.startswith("MISCONF "), f"a write is refused: {refusal}")
        check("No space left on device" in refusal, "the refusal gives the reason")
        # Each shard has a journal of its own. A checkpoint may make room in it again.
        for _ in range(30):
            if together := refused_together(connection, f"k{refused[-1]}"):
                break
            further = fill(connection, len(acknowledged) + len(refused))
            acknowledged += further[0]
            refused += further[1]
        check(together, "DEL and INCR are refused too")
        check(connection.call("PING") == b"PONG", "PING is answered")
        check_values(connection, acknowledged, value_of, "acknowledged values while it is full")
        check_values(connection, refused, lambda n: None, "refused writes were not applied")
        ballast.unlink()
        more = [n + 10**6 for n in range(BATCH)]
        check(write_again(connection, more), "writes resume when there is room")
        check("Input/output error" not in server.log(), "the log does not blame the disk itself")
    server.kill()
    server.start()
    with server.connect() as connection:
        check_values(connection, acknowledged + more, value_of, "acknowledged values after SIGKILL")
        check_values(connection, refused, lambda n: None, "refused writes after SIGKILL")
    server.stop()


def liveness(connection, node):
    for member in connection.call("DYN.MEMBERS"):
        fields = dict(zip(member[::2], member[1::2]))
        if fields[b"port"] == node.port:
            return fields[b"liveness"]
    return None


def run_cluster(cluster, ballast):
    full, other = cluster.nodes[:2]
    acknowledged, number, slowest, errors = [], 0, 0, []
    with full.connect() as through_full, other.connect() as through_other:
        def write(seconds, until_full=False):
            """Writes and reads through both; returns whether the node has become impaired."""
            nonlocal number, slowest
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline:
                for connection in (through_full, through_other):
                    numbers = range(number, number + BATCH)
                    number += BATCH
                    began = time.monotonic()
                    replies = connection.pipeline(
                        [("SET", f"k{n}", value_of(n)) for n in numbers]
                        + [("GET", f"k{numbers[0]}")]
                    )
                    slowest = max(slowest, time.monotonic() - began)
                    for n, reply in zip(numbers, replies):
                        (acknowledged if reply == b"OK" else errors).append(n)
                        if reply != b"OK":
                            print(n, reply)
                if until_full and liveness(through_other, full) == b"impaired":
                    break
                if not until_full:
                    time.sleep(PAUSE_S)  # or all that is written would not fit when there is room
            return liveness(through_other, full) == b"impaired"

        check(write(60, until_full=True), f"the disk of one node is full after {number} writes")
        number_then = number
        time.sleep(0.5)
        before, slowest = len(errors), 0
        check(write(5), "it stays so")
        check(len(errors) == before, f"{number - number_then} more writes are all taken")
        check(slowest < 2, f"the slowest {BATCH} took {slowest:.2f} s")
        some = acknowledged[:: max(1, len(acknowledged) // 5000)]
        check_values(through_full, some, value_of, "acknowledged values through the full node")
        ballast.unlink()
        deadline = time.monotonic() + 30
        while liveness(through_other, full) != b"alive" and time.monotonic() < deadline:
            time.sleep(0.1)
        check(liveness(through_other, full) == b"alive", "it takes its part again with room")
        print(f"{len(errors)} writes were refused or uncertain when the disk became full")
        check_values(through_full, some, value_of, "acknowledged values through it afterwards")


def run_cache(server):
    numbers = range(200_000)
    with server.connect() as connection:
        replies = set()
        for first in numbers[::BATCH]:
            replies.update(connection.pipeline([("SET", f"k{n}", value_of(n)) for n in range(first, first + BATCH)]))
        check(replies == {b"OK"}, f"all writes are accepted: {replies}")
        check_values(connection, numbers[-BATCH:], value_of, "the newest keys")
        keys = connection.call("DBSIZE")
        check(keys > 5000, f"the cache has {keys} keys")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    server_module.add_server_arguments(parser)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--cache", action="store_true")
    arguments = parser.parse_args()
    if INSIDE not in os.environ:
        for options in (("--mount",), ("--mount", "--map-root-user")):
            if subprocess.run(["unshare", *options, "true"], check=False).returncode == 0:
                os.environ[INSIDE] = "1"
                os.execvp("unshare", ["unshare", *options, sys.executable, *sys.argv])
        print("skipped: no right to make a mount namespace")
        return SKIPPED
    with tempfile.TemporaryDirectory(prefix="quorate-full-") as directory:
        mount = ["mount", "-t", "tmpfs", "-o", f"size={DISK_MB}m", "tmpfs", directory]
        subprocess.run(mount, check=True)
        options = server_module.parse_options(arguments.option)
        try:
            ballast = pathlib.Path(directory) / "ballast"
            ballast.write_bytes(b"\0" * (BALLAST_MB << 20))
            data = os.path.join(directory, "data")
            if arguments.cache:
                options += [("maxmemory", "64mb"), ("maxmemory-policy", "allkeys-lru"), ("value-compression", "no")]
                with server_module.Server(arguments.server, directory=data, options=options) as server:
                    run_cache(server)
                return 0
            options.insert(0, ("journal-segment-size", "4mb"))
            if arguments.nodes > 1:
                with cluster_module.Cluster(
                    arguments.server, arguments.nodes, options, directories=[data]
                ) as cluster:
                    run_cluster(cluster, ballast)
                return 0
            with server_module.Server(
                arguments.server, threads=arguments.threads, directory=data, options=options
            ) as server:
                run(server, ballast)
        finally:
            subprocess.run(["umount", "--lazy", directory], check=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
