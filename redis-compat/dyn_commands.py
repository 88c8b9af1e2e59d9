#!/usr/bin/env python3
"""Generates docs/reference/commands.md, the reference of the DYN.* commands.

The list of commands, their syntax, complexity and ACL categories come from the server's command table
(COMMAND DOCS and COMMAND INFO). The table does not describe replies, so descriptions and replies are kept in
DESCRIPTIONS below. A DYN.* command without an entry there is an error, and so is an entry without a command.

  dyn_commands.py --server PATH            checks that the page is up to date
  dyn_commands.py --server PATH --write    writes it
"""

import argparse
import pathlib
import sys
import textwrap
from typing import Any, NamedTuple

from compatibility import pairs
from harness import server as server_module
from harness import wire

PAGE = pathlib.Path(__file__).resolve().parents[1] / "docs" / "reference" / "commands.md"

INTRODUCTION = """\
# DYN.* commands

These are the commands that Quorate adds to those of Redis. An application needs none of them unless it wants to see
[siblings](../using/conflicts.md) or choose its own quorums. [COMPATIBILITY.md](../../redis-compat/COMPATIBILITY.md)
lists the Redis commands, and [errors.md](errors.md) explains the error replies.

A *map* is a RESP3 map. In RESP2 it is a flat array of names and values. Commands that report on every node return one
map per node that responded, and the local node comes first.

`redis-compat/dyn_commands.py --write` generates this page from the command table. Do not edit it by hand.
"""

INTERNAL = """\
Shards and nodes send these commands to each other while they execute transactions and multi-key commands. They appear
in COMMAND, but they are not meant for applications.
"""


class Description(NamedTuple):
    purpose: str  # The first sentence of the section.
    details: str
    reply: str


DESCRIPTIONS = {
    "dyn.bootstrap": Description(
        "Founds a cluster without the seeds for which this empty node waits.",
        """Send it only if none of those seeds has data, or the result is a [second
        cluster](../operating/running-a-cluster.md#two-clusters-of-one-name). The empty nodes that this one has met
        found the cluster with it. The command fails on a node that does not wait.""",
        "`OK`.",
    ),
    "dyn.colocate": Description(
        "Adds, removes or lists the rules that [keep related keys together](../using/colocation.md).",
        """`ADD` and `REMOVE` take one or more rules, and reply when their keys have moved. The move goes on if the
        client disconnects. `REMOVE` also accepts the name of a rule. Both get `-TRYAGAIN` while a member is unhealthy
        or another change is under way.""",
        "`OK`, or for `LIST` an array of the rules in the order in which they apply.",
    ),
    "dyn.del": Description(
        "Removes the values of a string key that a context covers.",
        """Values that were written concurrently, and that the context therefore does not cover, stay. Under the
        `lww` conflict policy all values are removed. `W` sets the write quorum of this call.""",
        "an integer, the number of values that were removed.",
    ),
    "dyn.dump": Description(
        "Returns a key as it is stored in an RDB file.",
        """`EARLY` selects the encodings of RDB version 9. `SMALL` declines a large collection, which the caller then
        reads in pieces with `FROM`, starting with an empty cursor.""",
        """a bulk string with the key, its expiry and its value, or null if the key does not exist. With `SMALL`, a
        large collection returns an integer instead: the version of a list or stream, and otherwise 0. With `FROM`,
        the reply is an array of the header, the number of items in the piece, the piece and the next cursor.""",
    ),
    "dyn.events": Description(
        "Lists the newest events of the cluster.",
        """`count` defaults to 100. Every node has a copy of [the log](../operating/monitoring.md#events), and replies
        without asking the others. The texts are meant for people, and may change.""",
        """an array of maps, the newest first, with `time-ms`, `node` (the address of the node that the event is about),
        `kind`, `severity`, `text` and `outage-ms` (the length of an outage that has ended with the event, or 0). The
        kinds are `election`, `health`, `membership`, `restart`, `damage`, `refusal`, `configuration`, `backup`,
        `restore` and `flush`.""",
    ),
    "dyn.get": Description(
        "Returns all values of a string key, including siblings, with their causal context.",
        """Pass the context to DYN.PUT or DYN.DEL. It is opaque, and valid only for this key, database and cluster.
        `R` sets the read quorum of this call.""",
        """an array of two elements: the context, and an array of the values with the newest first. A key that does
        not exist has a context and no values.""",
    ),
    "dyn.hints": Description(
        "Shows what each node holds for members that are down (hinted handoff).",
        "A node cannot leave the cluster while it holds keys for another member.",
        """an array with one map per node: `node` (its ID) and `hints`. `hints` is an array of maps with `for` (the ID
        of the other member), `keys` (keys held as a stand-in), `queued-bytes` (unacknowledged changes) and
        `oldest-ms` (the age of the oldest of these changes).""",
    ),
    "dyn.largest": Description(
        "Lists the keys that use the most memory on this node.",
        """`count` is between 1 and 100, and defaults to 10. The command scans a thousand keys at a time, so other
        clients are served meanwhile. It does not see keys that are only on disk.""",
        "an array of maps with `key`, `db`, `type` and `bytes`, the largest key first.",
    ),
    "dyn.leave": Description(
        "Hands this node's slots over to the other members and then stops the process.",
        """See [Remove a node](../operating/running-a-cluster.md#remove-a-node). The command fails with `-TRYAGAIN`
        while the node holds hints for other members.""",
        "`OK` as soon as the node has started to leave.",
    ),
    "dyn.leftout": Description(
        "Returns or resets the counts of commands and keys that replication or a load had to skip.",
        "See [What is left out](../using/moving-in.md#what-is-left-out). `RESET` sets the counts to 0 on all nodes.",
        "a map with `commands` and `keys`, or `OK` for `RESET`.",
    ),
    "dyn.link": Description(
        "Carries a request of another region.",
        """Only [linked regions](../operating/regions.md) send it. The permission for it gives access to all keys.""",
        "a bulk string with the response. Replies may come in any order.",
    ),
    "dyn.load": Description(
        "Replaces all keys and functions with those of an RDB file.",
        """The file must be in this node's data directory, and is named without a path. All nodes reply `-LOADING` to
        data commands during the load. `ACCEPT PARTIAL` makes the cluster serve the keys of an interrupted load. See
        [Backups](../operating/backups.md).""",
        "`OK` when the load has finished.",
    ),
    "dyn.upload": Description(
        "Stores a part of an RDB file in the data directory, for DYN.LOAD.",
        """`--restore` sends its keys this way. The file is `upload-<id>.rdb`, and a part has at most 1 MiB. Offset 0
        removes earlier uploads; with empty `bytes` it does nothing else. A later part must not leave a hole.""",
        "`OK`.",
    ),
    "dyn.members": Description(
        "Lists the members of the cluster as this node sees them.",
        """`status` is the member's stage: `joining`, `handover`, `normal`, `leaving`, `parting` or `left`. `liveness`
        is `alive`, `returning`, `impaired`, `suspected` or `dead`. The [glossary](glossary.md#membership) explains
        them.""",
        """an array with one map per member: `id`, `ip`, `port`, `bus-port`, `zone`, `host`, `status`, `liveness`,
        `weight`, `epoch` and `myself` (1 for the local node). With `NODES`, it is the text of CLUSTER NODES, even if
        the cluster looks like a standalone Redis.""",
    ),
    "dyn.prefixes": Description(
        "Estimates how many keys and how much memory each key prefix has.",
        """A prefix ends with the first colon. With `prefix`, only the keys that begin with it count, and are divided at
        their next colon. The command covers all databases of the cluster, and counts each key as it is in the memory of
        its coordinator. It leaves out the keys that the user may not read. Each shard samples 30,000 keys, and more
        until the standard error is below 0.7 % of the bytes. So a few huge keys or a rare `prefix` make it visit all
        keys, a few thousand at a time.""",
        """a map with `keys`, `bytes`, `keys-without-expiry`, `bytes-without-expiry`, `sampled-keys`, `keys-on-disk`
        and `prefixes`. That is an array of the 20 largest, as maps with `prefix`, `db` and the first four fields. Keys
        that are only on disk count only in `keys-on-disk`, whatever their names.""",
    ),
    "dyn.preflist": Description(
        "Returns the preference list of a key: the nodes that store it.",
        "The slot of a key depends on the connection's selected database.",
        """a map with `slot`, `coordinator` (a node ID, or null if there is none) and `nodes`. `nodes` has one array
        of ID, IP address, port and liveness per replica, in order of preference.""",
    ),
    "dyn.progress": Description(
        "Shows whether each node is ready, and the progress of its long-running tasks.",
        """[Monitoring](../operating/monitoring.md#readiness) lists the values of `readiness` and the names of the
        tasks.""",
        """an array with one map per node: `node`, `readiness` and `work`. `work` is an array of maps with `name`,
        `done`, `all` (0 if unknown), `unit` and `seconds-left` (null if unknown).""",
    ),
    "dyn.put": Description(
        "Writes a string value that supersedes the values that a context covers.",
        """All other values stay as siblings. The empty string is the context that covers nothing. Under the `lww`
        conflict policy the value supersedes all others. `W` sets the write quorum of this call, and `EX` or `PX` the
        time to live. The command fails if it would take the key above `siblings-max` siblings.""",
        "a bulk string, the context of the new value. It does not cover the siblings that stayed.",
    ),
    "dyn.quorum": Description(
        "Sets or shows the read and write quorums of this connection.",
        """Both quorums are between 1 and `replicas`. `DEFAULT` returns to the cluster's quorums. See
        [Choosing quorums](../using/conflicts.md#choosing-quorums).""",
        "`OK`, or without arguments a map with `R` and `W`.",
    ),
    "dyn.regions": Description(
        "Returns the state of the links to other regions, or gives up a region.",
        """The numbers cover all members that respond. [Regions](../operating/regions.md#watch-the-links) explains the
        states. After `FORGET`, no region keeps tombstones for the named one, and it can only return empty.
        `ACCEPT PARTIAL` ends a first copy whose source is lost for good, and serves the keys that have arrived.""",
        """a map of `region`, `stage` and `links`. Each link is a map of `region`, `state`, `error`, `lag-ms`,
        `queued-bytes`, `slots-behind`, `clock-skew-ms`, `round-trip-ms`, `sent-bytes` and `received-bytes`. `FORGET`
        and `ACCEPT PARTIAL` return `OK`.""",
    ),
    "dyn.repair": Description(
        "Runs anti-entropy now: compares the replicas of all slots, or of one slot, and repairs differences.",
        "Each node compares the slots that it coordinates. The same comparison runs continuously in the background.",
        """an array with one map per node: `node`, `slots` and `keys` (how many were compared), `differing` (slots
        whose replicas differed) and `left-out` (slots that were skipped because they kept changing or a replica was
        down). A slot whose coordinator changes meanwhile may be in no node's report, so repeat the command if `slots`
        adds up to too few.""",
    ),
    "dyn.restore": Description(
        "Restores a large collection from several DUMP payloads.",
        """`quorate-server --import` and file loads use this command. `FIRST` locks the key for the connection and acts
        as RESTORE. `NEXT` and `LAST` add elements, and `LAST` releases the lock. An element may appear in only one
        piece. Each piece sets the expiry, so only the last one should have a `ttl`. The key is removed if a piece is
        refused, the connection closes, a node fails, or no piece arrives for 30 seconds.""",
        "`OK` when the piece has committed.",
    ),
    "dyn.ring": Description(
        "Returns the ring: which nodes store which slots.",
        "Nodes that agree on the ring return the same `digest`.",
        """a map with `version`, `digest`, `n`, `r`, `w` and `ranges`. Each range is an array of its first slot, its
        last slot and the node IDs of its preference list.""",
    ),
    "dyn.siblings": Description(
        "Describes every version of a string key: which node wrote it, and when.",
        "A counter has one version of the kind `increments` for each actor that has incremented it.",
        """an array with one map per version, the newest first: `value`, `kind` (`value` or `increments`), `node`,
        `epoch` and `n` (together the version's dot), `time-ms` and `expiry-ms` (Unix times; -1 for no expiry).""",
    ),
    "dyn.status": Description(
        "Diagnoses the cluster: its problems, a summary, and the state of each member.",
        """`quorate-server --status` and the status page display
        [this reply](../operating/monitoring.md#check-a-cluster).
        All members observe their counters for `milliseconds`, which is at most 10,000 and defaults to 1,000. With 0,
        problems that show only in rates are not found. The texts are meant for people, and may change.""",
        """a map with `healthy` (1 or 0), `problems`, `summary`, `nodes` and `databases`.
        `problems` is an array of maps with
        `severity`, `problem`, `advice` and `command`, the worst first. `summary` maps `nodes`, `keys`, `slots`, `disk`,
        `source` and `backup` to a line of text. It also has `coordinator` if one node coordinates all keys, and
        `region` and `regions` in a linked region. `nodes` has one map per member: `id`, `address`, `zone`, `status`,
        `liveness`, `readiness`, `version`, `uptime-seconds`, `clients`, `commands-per-second`, `memory-bytes`,
        `maxmemory-bytes`, `disk-free-bytes`, `disk-total-bytes`, `coordinated-slots` and `lag-ms`. An unknown text is
        empty, and an unknown number is null. `databases` has one map per database in use: `db`, `policy`,
        `memory-bytes` of the member with the most, `maxmemory-bytes` (0 without a limit of its own), and the members'
        sums `hits`, `misses` and `evicted-keys`.""",
    ),
    "dyn.wait": Description(
        "Waits until other regions have the writes of this connection.",
        """A [region](../using/regions.md) counts once the writes have reached its write quorum. The timeout is in
        milliseconds, and 0 means none.""",
        "an integer, the number of other regions that had confirmed the writes when the wait ended.",
    ),
    "dyn.unlink": Description(
        "Deletes the keys that match a pattern.",
        """The command scans the selected database on all nodes, and removes the keys in slices, as UNLINK does. `TYPE`
        selects the keys that have that type when they are found. Every matching key that existed at the start is gone
        at the end, unless it was written again. After an error, some keys may remain: repeat the command. A user
        also needs the permission for UNLINK, and keys that the user may not write are left alone.""",
        "an integer, the number of keys that were removed.",
    ),
    "dyn.why": Description(
        "Shows what each node stores for a key.",
        "The command reads each node's own copy without a quorum, so it shows replicas that differ.",
        """an array with one map per node: `node`, `address`, `role` (`coordinator`, `replica` or `none`) and `state`
        (`value`, `removed`, `absent` or `unreadable`). A node that has the key or its tombstone adds `changed-by` (a
        node ID), `changed-ms`, `expiry-ms` (0 for no expiry) and `values` (the number of siblings).""",
    ),
}


def argument_syntax(argument: list[Any]) -> str:
    """Returns one argument of COMMAND DOCS in the notation of the Redis documentation."""
    fields = pairs(argument)
    kind, flags = fields[b"type"], fields.get(b"flags", [])
    if kind in (b"oneof", b"block"):
        text = (" | " if kind == b"oneof" else " ").join(argument_syntax(part) for part in fields[b"arguments"])
    else:
        text = "" if kind == b"pure-token" else fields[b"display_text"].decode()
    text = f"{fields.get(b'token', b'').decode()} {text}".strip()
    if b"multiple" in flags:
        text = f"{text} [{text} ...]"
    if b"optional" in flags:
        return f"[{text}]"
    return f"<{text}>" if kind == b"oneof" else text


def syntax(name: str, documentation: dict[bytes, Any]) -> str:
    return " ".join([name.upper(), *map(argument_syntax, documentation.get(b"arguments", []))])


def paragraph(text: str) -> str:
    return textwrap.fill(" ".join(text.split()), 120, break_long_words=False, break_on_hyphens=False) + "\n"


def section(name: str, documentation: dict[bytes, Any], categories: list[bytes]) -> list[str]:
    description = DESCRIPTIONS[name]
    return [
        f"## {name.upper()}\n",
        f"    {syntax(name, documentation)}\n",
        paragraph(f"{description.purpose} {description.details}"),
        paragraph(f"**Reply:** {description.reply}"),
        paragraph(
            f"Complexity: {documentation[b'complexity'].decode()}."
            f" ACL categories: {', '.join(f'`{category.decode()}`' for category in categories)}."
        ),
    ]


def page(connection: wire.Connection) -> str:
    table = {
        name.decode(): pairs(fields)
        for name, fields in sorted(pairs(connection.call("COMMAND", "DOCS")).items())
        if name.startswith(b"dyn.")
    }
    internal = [name for name, fields in table.items() if b"syscmd" in fields.get(b"doc_flags", [])]
    public = [name for name in table if name not in internal]
    if unmatched := set(public) ^ set(DESCRIPTIONS):
        sys.exit(f"DESCRIPTIONS in {__file__} and the command table differ in: {', '.join(sorted(unmatched))}")
    contents = paragraph(", ".join(f"[{name.upper()}](#{name.replace('.', '')})" for name in public))
    blocks = [INTRODUCTION, contents]
    for name in public:
        categories = connection.call("COMMAND", "INFO", name)[0][6]
        blocks += section(name, table[name], categories)
    blocks += ["## Internal commands\n", INTERNAL, "".join(f"    {syntax(name, table[name])}\n" for name in internal)]
    return "\n".join(blocks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True)
    parser.add_argument("--write", action="store_true")
    arguments = parser.parse_args()
    with server_module.Server(arguments.server) as server, server.connect() as connection:
        text = page(connection)
    if arguments.write:
        PAGE.write_text(text, encoding="utf-8")
    elif PAGE.read_text(encoding="utf-8") != text:
        sys.exit(f"{PAGE.name} is outdated: run redis-compat/dyn_commands.py --server PATH --write")


if __name__ == "__main__":
    main()
