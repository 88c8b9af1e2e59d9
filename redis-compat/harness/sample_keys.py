"""Random commands that change keys of Redis's types, and functions that read such keys for a comparison."""

import random
import time

from harness import wire

KEYS, MEMBERS = 200, 12
SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) redis.call('EXPIRE', KEYS[1], 9000) return 1"

Command = tuple[str | int, ...]
Contents = dict[tuple[int, bytes], tuple[object, int]]


def some_commands(rng: random.Random) -> list[Command]:
    """One command, or a transaction, of those that Redis writes in other words, and of plain ones."""
    number, member = rng.randrange(KEYS), f"m{rng.randrange(MEMBERS)}"
    string, list_, set_, sorted_, hash_, stream = (f"{kind}{number}" for kind in "slezhx")
    other = rng.randrange(KEYS)
    choices: list[list[Command]] = [
        [("SET", string, rng.randrange(1000), "EX", 9000)],
        [("SET", string, "short", "PX", rng.randrange(1, 300))],
        [("INCRBYFLOAT", f"f{number}", "0.5")],
        [("APPEND", f"a{number}", member)],
        [("SETEX", string, 9000, member), ("GETEX", string, "PERSIST")],
        [("GETDEL", string)],
        [("EVAL", SCRIPT, 1, string, member)],
        [("RPUSH", list_, *range(5)), ("LPOP", list_, 2)],
        [("RPOPLPUSH", list_, f"l{other}")],
        [("SADD", set_, member, number), ("SPOP", set_), ("EXPIRE", set_, 9000)],
        [("ZADD", sorted_, rng.random(), member), ("ZPOPMIN", sorted_)],
        [("ZADD", sorted_, rng.random(), member, 7, "other")],
        [("HSET", hash_, member, number, "g", 1), ("HINCRBYFLOAT", hash_, "g", "0.25")],
        [("XADD", stream, "MAXLEN", "~", 50, "*", "field", member), ("XDEL", stream, "1-1")],
        [("XADD", stream, "*", "f", "v"), ("XGROUP", "CREATE", stream, "g", "0")],
        [("XREADGROUP", "GROUP", "g", member, "COUNT", 2, "STREAMS", stream, ">")],
        [("XAUTOCLAIM", stream, "g", "claimer", 0, "0", "COUNT", 1)],
        [("COPY", string, f"s{other}", "REPLACE"), ("PFADD", f"p{number}", member)],
        [("MULTI",), ("INCR", f"n{number}"), ("INCR", f"n{other}"), ("EXEC",)],
        [("SELECT", rng.randrange(3))],
        [("SORT", list_, "ALPHA", "STORE", f"l{other}")],
    ]
    return rng.choice(choices)


class ReadFailed(AssertionError):
    """The server replied with an error, or a key that it had listed is gone."""


def read(connection, *command):
    """Returns the reply to the command. Raises ReadFailed if it is an error."""
    reply = connection.call(*command)
    if isinstance(reply, wire.ReplyError):
        raise ReadFailed(f"{command}: {reply}")
    return reply


def value_of(connection, key: bytes) -> object:
    """Whatever the type, in an order that does not depend on the server."""
    kind = read(connection, "TYPE", key)
    if kind == b"string":
        return read(connection, "GET", key)
    if kind == b"list":
        return read(connection, "LRANGE", key, 0, -1)
    if kind == b"set":
        return sorted(read(connection, "SMEMBERS", key))
    if kind == b"zset":
        members = read(connection, "ZRANGE", key, 0, -1, "WITHSCORES")
        return list(zip(members[::2], map(float, members[1::2])))
    if kind == b"hash":
        fields = read(connection, "HGETALL", key)
        return dict(zip(fields[::2], fields[1::2]))
    if kind != b"stream":
        raise ReadFailed(f"TYPE {key!r} answers {kind!r}")
    groups = read(connection, "XINFO", "GROUPS", key)
    pending = [read(connection, "XPENDING", key, group[1], "-", "+", 1000) for group in groups]
    for entries in pending:
        for entry in entries:
            del entry[2]  # how long ago it was delivered
    return (read(connection, "XRANGE", key, "-", "+"), groups, pending)


def contents(connection, databases: int = 4) -> Contents:
    """Every key with its value and the moment when it expires."""
    found: Contents = {}
    for database in range(databases):
        read(connection, "SELECT", database)
        for key in read(connection, "KEYS", "*"):
            expiry_ms = read(connection, "PEXPIRETIME", key)
            if expiry_ms == -1 or expiry_ms > (time.time() + 60) * 1000:
                found[database, key] = (value_of(connection, key), expiry_ms)
    return found
