#!/usr/bin/env python3
"""Redis's own tests, run against the server under test: `suite_test.py --server PATH UNIT…`.

The tests are those of Debian's source package, in external mode. It is fetched once, into the
user's cache, unless --source names an unpacked one. skipped.txt lists what is left out, and why.
Exits with 77 if the sources cannot be had.
"""

import argparse
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from suite import source_package

HERE = pathlib.Path(__file__).resolve().parent
UNITS = (
    *("unit/type/hash", "unit/type/string", "unit/type/incr", "unit/type/set", "unit/type/zset"),
    *("unit/type/list", "unit/type/list-2", "unit/type/list-3", "unit/scan", "unit/multi"),
    *("unit/keyspace", "unit/sort", "unit/dump"),
    *("unit/bitops", "unit/bitfield", "unit/hyperloglog", "unit/geo"),
    *("unit/type/stream", "unit/type/stream-cgroups", "unit/pubsub", "unit/tracking"),
    *("unit/slowlog", "unit/latency-monitor", "unit/protocol"),
    *("unit/functions", "unit/scripting", "unit/pause", "unit/other"),
    *("unit/introspection", "unit/introspection-2", "unit/acl", "unit/acl-v2"),
)
# Their first tests say that they need a server of their own, and do not.
UNITS_KEPT_AWAY = ("unit/acl", "unit/acl-v2")
# These expectations of Redis 7.0 are replaced by the replies of Redis 8.8.
NEWER_REPLIES = {
    "unit/acl": ("*NOPERM*channels*", "*NOPERM*channel"),
    "unit/acl-v2": ("*NOPERM*keys*", "*NOPERM*key"),
    "unit/type/stream-cgroups": ("[llength $reply] 18", "[llength $reply] 30"),
}
# A test of WATCH sends EXEC and then pushes on another connection. With several threads or nodes the
# push may run first, and rightly abort the transaction. So the copy reads EXEC's reply before the push.
UNIT_WITH_RACE = "unit/type/list"
PUSH_BEFORE_REPLY = re.compile(r"(r lpush .*)(\s+)(set res .*watching_client read.*)")
SKIPPED = 77
COLOURS = re.compile(r"\x1b\[[0-9;]*m")


def names_skipped(clustered, threaded):
    names, concerned = [], True
    only_for = {"In a cluster": clustered, "With several threads": threaded}
    for line in (HERE / "skipped.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith("  ") and concerned:
            names.append(line.strip())
        elif not line.startswith("  "):
            concerned = all(so or not line.startswith(where) for where, so in only_for.items())
    return names


def let_in(source, unit):
    """Returns the name of a copy of the unit that runs against this server."""
    text = (source / "tests" / f"{unit}.tcl").read_text(encoding="utf-8")
    copy = f"{unit}-external"
    if unit in NEWER_REPLIES:
        text = text.replace(*NEWER_REPLIES[unit])
    if unit == UNIT_WITH_RACE:
        text = PUSH_BEFORE_REPLY.sub(r"\3\2\1", text)
    if unit in UNITS_KEPT_AWAY:
        text = text.replace(" external:skip", "", 1)
        text = re.sub(r"This user( has no .*ACL DRYRUN (\S+))", r"User \2\1", text)  # Redis 8.8 names the user.
    (source / "tests" / f"{copy}.tcl").write_text(text, encoding="utf-8")
    return copy


def run(source, unit, port, clustered, threaded):
    """Whether the unit passes; prints what failed."""
    if unit in NEWER_REPLIES or unit == UNIT_WITH_RACE:
        unit = let_in(source, unit)
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as skip:
        skip.write("\n".join(names_skipped(clustered, threaded)) + "\n")
        skip.flush()
        command = ["./runtest", "--host", "127.0.0.1", "--port", str(port), "--single", unit]
        command += ["--tags", "-needs:repl -needs:debug", "--skipfile", skip.name]
        command += ["--ignore-encoding", *(["--cluster-mode"] if clustered else [])]
        ended = subprocess.run(command, cwd=source, check=False, capture_output=True, text=True)
    output = COLOURS.sub("", ended.stdout)
    passed = ended.returncode == 0 and "All tests passed" in output
    count = len(re.findall(r"^\[ok\]", output, re.MULTILINE))
    print(f"{unit}: {count} passed" if passed else output[-4000:])
    return passed and count > 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--source", type=pathlib.Path, help="an unpacked source package of Redis")
    parser.add_argument("units", nargs="*", default=UNITS)
    arguments = parser.parse_args()
    source = arguments.source or source_package.unpacked("redis")
    if source is None:
        print("Redis's sources cannot be fetched")
        return SKIPPED
    clustered, threaded = arguments.nodes > 1, arguments.threads > 1
    results = []
    for unit in arguments.units:  # each its own server: some leave directives changed
        with cluster.start_server(arguments) as server:
            results.append(run(source, unit, server.port, clustered, threaded))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
