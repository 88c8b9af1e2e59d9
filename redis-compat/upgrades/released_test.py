#!/usr/bin/env python3
"""Data that earlier releases left behind opens whole, on a lone node and in clusters, and still does
after another restart; and their configuration is accepted. tests/released/ has both, and what must be
read."""

import contextlib
import json
import pathlib
import re
import signal
import struct
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import cluster as cluster_module
from harness import server as server_module
from harness.waiting import wait_until

RELEASED = pathlib.Path(__file__).resolve().parents[2] / "tests" / "released"
FORMATS = RELEASED.parents[1] / "docs" / "internals" / "storage.md"
LAST_RELEASE = "6c17db86"
# The number of nodes, by the cluster's folder in an archive. Only 8eabed52 and later releases have "five".
CLUSTERS = {"nodes": 3, "five": 5}
HIDDEN = {"rename-command", "user"}  # from CONFIG GET
# The command that reads each type, and its arguments after the key.
READERS = {
    "string": ("GET",),
    "hash": ("HGETALL",),
    "set": ("SMEMBERS",),
    "list": ("LRANGE", 0, -1),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
    "ReJSON-RL": ("JSON.GET",),
    "MBbloom--": ("BF.MEXISTS", "item1", "item99", "absent"),
    "CMSk-TYPE": ("CMS.QUERY", "item1", "absent"),
    "TSDB-TYPE": ("TS.RANGE", "-", "+"),
    "array": ("ARGETRANGE", 0, 1200),
    "vectorset": ("VEMB", "v7"),
    "MBbloomCF": ("CF.MEXISTS", *range(300)),
    "TopK-TYPE": ("TOPK.LIST", "WITHCOUNT"),
    "TDIS-TYPE": ("TDIGEST.QUANTILE", 0.5, 0.9),
}
OTHERS = {
    "siblings": lambda call: sorted(call("DYN.GET", "cart")[1]),
    "pending": lambda call: call("XPENDING", "x", "g"),
    "function": lambda call: call("FCALL", "one", 0),
    "search": lambda call: call("FT.SEARCH", "alias", "@n:[2 4]", "NOCONTENT"),
    "field": lambda call: call("HTTL", "h", "FIELDS", 1, "f1")[0] > 0,
}
# The data of a release may have other items and indexes. These entries replace those of READERS and OTHERS.
READERS_BY_COMMIT = {
    "836cd7a": {"MBbloom--": ("BF.MEXISTS", *range(500)), "CMSk-TYPE": ("CMS.QUERY", "a", "b")},
}
OTHERS_BY_COMMIT = {
    # The query uses the text, numeric and vector fields of the index.
    "836cd7a": {
        "search": lambda call: call(
            *("FT.SEARCH", "docs", "(@name:Ann @n:[5 5])=>[KNN 2 @v $vector]", "NOCONTENT"),
            *("PARAMS", 2, "vector", struct.pack("<3f", 1, 0, 0), "DIALECT", 2),
        ),
    },
}
READERS_BY_COMMIT["6c17db86"] = READERS_BY_COMMIT["8eabed52"] = READERS_BY_COMMIT["836cd7a"]
OTHERS_BY_COMMIT["6c17db86"] = OTHERS_BY_COMMIT["8eabed52"] = OTHERS_BY_COMMIT["836cd7a"]


def pairs(items):
    return sorted([field, value] for field, value in zip(items[::2], items[1::2]))


def as_text(reply):
    """As JSON has it: each byte is a character."""
    if isinstance(reply, list):
        return [as_text(item) for item in reply]
    return reply.decode("latin-1") if isinstance(reply, bytes) else reply


def read_all(connection, commit, names):
    """Every key of every database, and what `names` ask for besides."""
    readers = READERS | READERS_BY_COMMIT.get(commit, {})
    others = OTHERS | OTHERS_BY_COMMIT.get(commit, {})
    found = {}
    for database in range(16):
        connection.call("SELECT", database)
        keys = connection.call("KEYS", "*")
        assert isinstance(keys, list), keys
        kinds = as_text(connection.pipeline([("TYPE", key) for key in keys]))
        reads = [(readers[kind][0], key, *readers[kind][1:]) for key, kind in zip(keys, kinds)]
        values = connection.pipeline(reads)
        ttls = connection.pipeline([("PTTL", key) for key in keys])
        for key, kind, value, ttl in zip(keys, kinds, values, ttls):
            in_order = {"hash": pairs, "set": sorted}.get(kind, lambda same: same)
            found[f"{database}:{as_text(key)}"] = [kind, as_text(in_order(value)), ttl >= 0]
    connection.call("SELECT", 0)
    return found | {name: as_text(others[name](connection.call)) for name in names}


def wait_until_reconnected(cluster):
    """Restarted nodes agree at once, because they read the ring from disk. They may still suspect
    the nodes that started later, and then reply with NOQUORUM."""

    def is_reconnected(node):
        info = node.info("all")
        return info["readiness"] == "ready" and int(info["members_healthy"]) == len(cluster.nodes)

    wait_until("the nodes reconnect", lambda: all(map(is_reconnected, cluster.nodes)), details=cluster.log_tail)


def server_of(folder):
    """Returns the lone node or the cluster whose data is in a folder of an archive. It is not started yet."""
    if folder.name == "one":
        return server_module.Server(compat_case.binary(), directory=str(folder))
    nodes = [str(folder / str(number + 1)) for number in range(CLUSTERS[folder.name])]
    return cluster_module.Cluster(compat_case.binary(), len(nodes), directories=nodes)


class Released(unittest.TestCase):
    maxDiff = 2000

    def check(self, server, commit, expected):
        if isinstance(server, cluster_module.Cluster):
            wait_until_reconnected(server)
        names = [name for name in expected if ":" not in name]
        for connection in [node.connect() for node in getattr(server, "nodes", [server])]:
            with connection:
                found = read_all(connection, commit, names)
            self.assertEqual(sorted(found), sorted(expected))
            for name, value in expected.items():
                self.assertEqual(found[name], value, name)

    def unpack(self, commit, *parts):
        """The directory that has it, and what must be read."""
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        archive = RELEASED / commit / "data.tar.xz"
        subprocess.run(["tar", "-xJf", archive, "-C", directory, *parts], check=True)
        return directory, json.loads((directory / "expected.json").read_text("utf-8"))

    def open(self, commit):
        """Checks each folder of the release's archive, and returns their names."""
        directory, expected = self.unpack(commit)
        self.assertLessEqual({"one", "nodes"}, set(expected))
        for name in expected:
            with self.subTest(commit=commit, data=name), server_of(directory / name) as server:
                self.check(server, commit, expected[name])
                server.stop()
                server.start()
                self.check(server, commit, expected[name])
                server.stop()
        return list(expected)

    def test_data_of_the_last_release_opens(self):
        self.assertCountEqual(self.open(LAST_RELEASE), ["one", *CLUSTERS])

    def test_data_of_earlier_commits_opens(self):
        commits = [path.name for path in RELEASED.iterdir()]
        documented = re.findall(r"^\| \d+ \| ([0-9a-f]{7,8})\b", FORMATS.read_text("utf-8"), re.MULTILINE)
        self.assertTrue(commits)
        self.assertCountEqual(commits, documented)
        for commit in sorted(set(commits) - {LAST_RELEASE}):
            self.open(commit)

    def test_a_first_start_may_be_killed(self):
        directory, expected = self.unpack("5138c61", "one", "expected.json")
        one = str(directory / "one")
        for milliseconds in range(5, 125, 10):
            killer = ("timeout", "--foreground", "--signal=KILL", str(milliseconds / 1000))
            killed = server_module.Server(compat_case.binary(), directory=one, wrapper=killer)
            with contextlib.suppress(server_module.ServerFailed):
                killed.start()
            self.assertEqual(killed.process.wait(), 128 + signal.SIGKILL)
            killed.close()
        with server_module.Server(compat_case.binary(), directory=one) as server:
            self.check(server, "5138c61", expected["one"])
            server.stop()

    def test_options_are_accepted(self):
        for path in RELEASED.glob("*/quorate.conf"):
            lines = [line.split(None, 1) for line in path.read_text("utf-8").splitlines()]
            names = {line[0] for line in lines if line and line[0][0] != "#"} - HIDDEN
            self.assertGreater(len(names), 50)
            server = server_module.Server(compat_case.binary(), config_file=path)
            with self.subTest(path=path), server, server.connect() as connection:
                known = connection.call("CONFIG", "GET", *names)[::2]
                self.assertEqual(sorted(known), sorted(name.encode() for name in names))


if __name__ == "__main__":
    compat_case.main()
