#!/usr/bin/env python3
"""Sends random array commands to the server and to Redis 8.8, and compares the replies. Then it moves arrays between
the two with DUMP, REPLICAOF, --import, dump files and append-only files.

Without --reference, the test installs Redis from conda-forge. It is skipped where micromamba is missing.
"""

import argparse
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, conda_forge, regions, seeds
from harness import server as server_module
from harness.replication_case import call
from harness.waiting import wait_until
from replies import random_test

LAST = 2**64 - 2
KEYS = ["k:dense", "k:ring", "k:log", "k:sparse"]
FAR = [255, 256, 4095, 4096, 65_536, 2**32, 2**63 - 1, 2**63, LAST - 1, LAST]
VALUES = ["", "a", "ab", "Ab", "a b", "a\nb", "a.b", "a\\b", "é", "\u3a40", "x" * 300, "007", "1e3", "0x10", "-0.0",
          "inf", "-inf", "nan", "1e30", " 1", 2**63 - 1, -2**63, 2**63, 2**61, -2**61 - 1]
WORDS = {
    "g": ["*", "a*", "?b", "[0-9]*", "*.5", "[^a]", ""],
    "r": ["^a", "b$", "a.b", "^..$", "[\\.]", "^-?[0-9]+$", "\\d\\.\\d", "a|é", "\\<b", "^x{,2}$", "[[:upper:]]", "(",
          "[a", "(a)\\1", "", "a**", "[]b]", "*b*", "a|+1", "({2}b)", "b)", "(a))|x", "[(])?b"],
    "o": ["SUM", "MIN", "MAX", "AND", "OR", "XOR", "USED"],
}
BROKEN = ["", "x", "-1", "+1", "01", " 2", "-0", "1.5", LAST + 1, LAST + 2, "LIMIT", "REV"]
# k is a key, i an index, b a bound of ARGREP, n a small number and v a value. A bracket is left out half of the time.
LINES = """
ARSET k i v [v] [v,v,v]; ARSET k i v; ARMSET k i v [i,v] [i,v]; ARINSERT k v [v] [v,v]; ARRING k n v [v] [v,v,v]
ARRING k 9 v [v]; ARSEEK k i; ARSEEK k n; ARDEL k i [i] [i]; ARDELRANGE k i i [i,i]; ARGET k i; ARMGET k i [i] [i]
ARGETRANGE k n n; ARGETRANGE k i i; ARSCAN k i i [LIMIT,n]; ARLASTITEMS k n [REV]; ARLEN k; ARCOUNT k; ARNEXT k
AROP k i i o; AROP k 0 99 o; AROP k i i MATCH v; ARGREP k b b RE r [NOCASE] [WITHVALUES]; EXISTS k; TYPE k
ARGREP k b b [EXACT,v] [MATCH,v] [AND] [GLOB,g] [NOCASE] [RE,r] [OR] [LIMIT,n] [WITHVALUES]
PEXPIREAT k 4000000000000; PEXPIRETIME k; COPY k k REPLACE; ARINSERT k v v v v; ARSET k n v v v v
""".strip().replace("\n", ";").split(";")


class ArrayCommands:
    def __init__(self, seed):
        self.choose = random.Random(seed)

    def index(self, key):
        return self.choose.choice(FAR) if self.choose.random() < (0.4 if key == "k:sparse" else 0.01) else \
            self.choose.randrange(24)

    def value(self):
        choose = self.choose
        return choose.choice([choose.choice(VALUES), choose.randrange(-99, 99), choose.randrange(-999, 999) / 8,
                              round(choose.uniform(-9, 9), 3)])

    def word(self, letter, key):
        if letter in WORDS:
            return self.choose.choice(WORDS[letter])
        draw = {"k": lambda: self.choose.choice(KEYS), "i": lambda: self.index(key), "v": self.value,
                "n": lambda: self.choose.randrange(14), "b": lambda: self.choose.choice(["-", "+", self.index(key)])}
        return draw[letter]() if letter in draw else letter

    def next(self):
        choose = self.choose
        name, _, *parts = choose.choice(LINES).split()
        key = choose.choice(KEYS)
        letters = [letter for part in parts if part[0] != "[" or choose.random() < 0.5
                   for letter in part.strip("[]").split(",")]
        words = [self.word(letter, key) for letter in letters]
        if name.startswith("AR") and choose.random() < 0.05:
            at = choose.randint(0, len(words))
            words[at:at + choose.randrange(2)] = [choose.choice(BROKEN)][:choose.randrange(4)]
        if choose.random() < 0.002:
            name, words = choose.choice([("SET", ["text"]), *[("DEL", [])] * 9])
        return [str(word).encode() for word in (name, key, *words)]


def items(connection, key):
    """Reads in pages, because the test's client parses a long reply slowly."""
    found, first = [], 0
    while first <= LAST and (page := connection.call("ARSCAN", key, first, LAST, "LIMIT", 1000)):
        if not isinstance(page, list):
            return page
        found += page
        first = int(page[-1][0]) + 1
    return found


def contents(server):
    with server.connect() as connection:
        return {key: (items(connection, key), connection.pipeline([("ARNEXT", key), ("PEXPIRETIME", key)]))
                for key in connection.call("KEYS", "*")}


def change(server, commands):
    """Writes to small arrays, and to one that is transferred in pieces."""
    choose = commands.choose
    large = [("ARINSERT", "large", *(commands.value() for _ in range(30_000))),
             ("ARSET", "large", choose.choice(FAR), *(choose.uniform(-9, 9) for _ in range(2))),
             ("ARDELRANGE", "large", choose.randrange(9000), choose.randrange(9000))]
    with server.connect() as connection:
        connection.pipeline([*large, *(commands.next() for _ in range(500))])


def check_payloads(source, target):
    call(target, "FLUSHALL")
    for key in call(source, "KEYS", "*"):
        call(target, "RESTORE", key, max(call(source, "PEXPIRETIME", key), 0), call(source, "DUMP", key), "ABSTTL")
    assert contents(source) == contents(target), "DUMP and RESTORE"


def check_replica(master, replica, commands):
    call(replica, "REPLICAOF", "127.0.0.1", master.port)
    for _ in range(3):
        change(master, commands)
        expected = contents(master)
        wait_until("the replica is equal", lambda: replica.info("replication")["master_link_status"] == "up"
                   and contents(replica) == expected)
    call(replica, "REPLICAOF", "NO", "ONE")


def check_import(reference, node):
    for rule in ("-dump", "+dump"):
        call(reference, "ACL", "SETUSER", "default", rule)
        call(node, "FLUSHALL")
        subprocess.run([node.binary, "--import", f"redis://127.0.0.1:{reference.port}", "--port", str(node.port)],
                       check=True, capture_output=True, timeout=300)
        assert regions.differences(node, reference) == "", f"--import with {rule}"
    call(node, "ARSEEK", "large", 1)
    assert "large" in regions.differences(node, reference), "--compare of the cursor"


def check_files(source, binary, name):
    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(source.directory) / name
        (shutil.copytree if path.is_dir() else shutil.copy)(path, pathlib.Path(directory) / name)
        options = [("appendonly", "yes" if path.is_dir() else "no")]
        with server_module.Server(binary, directory=directory, options=options) as target:
            assert contents(source) == contents(target), f"{name} of {source.binary}"


def check_moves(node, reference, commands):
    # Redis stores many of these texts as doubles, and some have more digits than they need.
    scores = [commands.choose.uniform(-9, 9) * 10.0 ** commands.choose.randrange(-7, 24) for _ in range(40_000)]
    call(reference, "ZADD", "scores", *(word for member, score in enumerate(scores) for word in (score, member)))
    texts = call(reference, "ZPOPMIN", "scores", len(scores))[1::2]
    call(reference, "ARINSERT", "doubles", *(text if b"." in text else text + b".0" for text in texts))
    change(reference, commands)
    check_payloads(reference, node)
    check_payloads(node, reference)
    call(reference, "DEL", "doubles")
    check_import(reference, node)
    for source, target in ((node, reference), (reference, node)):
        check_replica(source, target, commands)
        call(source, "SAVE")
        check_files(source, target.binary, "dump.rdb")
    call(reference, "CONFIG", "SET", "aof-use-rdb-preamble", "no")
    call(reference, "BGREWRITEAOF")
    wait_until("the rewrite has ended", lambda: reference.info("persistence")["aof_rewrite_in_progress"] == "0")
    change(reference, commands)
    call(reference, "WAITAOF", 1, 0, 0)
    check_files(reference, node.binary, "appendonlydir")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--reference", help="Redis 8.8")
    parser.add_argument("--count", type=int, default=100_000, help="commands whose replies are compared")
    parser.add_argument("--seed", type=int, default=seeds.FIRST_SEED)
    arguments = parser.parse_args()
    redis = arguments.reference or str(conda_forge.program("redis-8.8", "redis-server", "redis-server=8.8"))
    commands = ArrayCommands(arguments.seed)
    options = [("repl-diskless-sync-delay", 0), ("auto-aof-rewrite-percentage", 0)]
    with cluster.start_server(arguments) as subject, server_module.Server(redis, options=options) as reference:
        for protocol in (2, 3):
            if found := random_test.compare(subject, reference, commands, arguments.count // 2, protocol, exact=True):
                print(found)
                return 1
        print(f"{arguments.count} commands, no difference")
        check_moves(subject.one_node(), reference, commands)
    return 0


if __name__ == "__main__":
    sys.exit(main())
