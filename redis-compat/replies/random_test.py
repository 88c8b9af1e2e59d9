#!/usr/bin/env python3
"""Random commands, whole and broken, sent to the server under test and to Redis: every reply must be the
same, in RESP2 and in RESP3.

Commands are drawn from COMMANDS by a seed. One in eight is broken: an argument is missing, doubled, or
replaced by something strange. What has no order of its own is compared without one, and times with a
second of tolerance. Prints the first difference with the commands on its key that led there.
"""

import argparse
import itertools
import pathlib
import random
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from harness import seeds
from harness import server as server_module
from harness import wire

BATCH = 500
LARGE = re.compile(rb"-?(\d{18,}|\d(\.\d+)?e\+\d+)")
LISTS = ["k:list", "k:list too", "k:a list"]
SETS = ["k:set", "k:set too", "k:a set"]
SORTED_SETS = ["k:sorted", "k:sorted too", "k:a sorted set"]
PLACES = ["k:places", "k:places too"]
KEYS = [*(f"k:{name}" for name in "abcdefgh"), LISTS[0], SETS[0], SORTED_SETS[0], PLACES[0]]
FIELDS = ["f", "g", "h", "", "field with blanks", "x" * 70, "1", "\r\n"]
NUMBERS = ["0", "1", "-1", "7", "100", "9223372036854775807", "-9223372036854775808", "3.5", "1e3"]
VALUES = [*NUMBERS, "", "text", "with blanks", "y" * 70, "0x10", " 1", "00", "\x00\xff", "-0", "inf"]
STRANGE = ["", "nan", "-", "99999999999999999999", "key", "FIELDS", "NX", "EX", "z" * 600]
INDEXES = ["0", "1", "-1", "2", "-3", "100", "-100"]
# Sums of these are exact: Redis 7.0 prints all digits of others, and 7.2 does not.
SCORES = ["0", "1", "-1", "7", "3.5", "-0.25", "1e3", "1e16", "4e18", "inf", "-inf"]
DEGREES = ["0.5", "-12", "37.5", "45", "80"]
FAR = ["5000", "100000", "99999999999"]
DATES = ["4000000000", "5000000000"]
OFFSETS = ["0", "1", "3", "5", "8", "17", "40", "64", "300", "-1", "-2", "-9", "-100"]
FIELD_TYPES = ["u1", "u8", "u13", "u63", "i1", "i5", "i16", "i64"]
# Used as nothing else: how a value says the same may differ.
COUNTED = ["k:counted", "k:counted too", "k:counted as well"]
# Never removed: a watched key that comes and goes again has changed for Redis only.
WATCHED = ["k:watched", "k:watched too"]

# What stands for an argument: k a key, l one of a list, s of a set, z of a sorted set, p of places; f a field,
# v a value, n a number, i an index, c a score, d degrees, t a distant time, a a date, w a key to watch; `x*`
# one or more; o an offset in a string, b a type of BITFIELD, u a key of a HyperLogLog; `A|B` one of several
# words; `[…]` perhaps.
COMMANDS = """
SET k v [NX|XX] [GET] [EX t|KEEPTTL]
GET k
SETNX k v
SETEX k t v
GETSET k v
GETRANGE k o o
SUBSTR k o o
SETRANGE k o v
INCRBYFLOAT k n
MSETNX k v k v
LCS k k [IDX] [WITHMATCHLEN] [MINMATCHLEN o]
LCS k k LEN
SETBIT k o 1
SETBIT k o 0
GETBIT k o
BITCOUNT k [o o BIT|o o BYTE|o o]
BITPOS k 0 [o|o o|o o BIT|o o BYTE]
BITPOS k 1 [o|o o|o o BIT|o o BYTE]
BITOP AND k k*
BITOP OR k k*
BITOP XOR k k*
BITOP NOT k k
BITFIELD k [OVERFLOW SAT|OVERFLOW FAIL|OVERFLOW WRAP] INCRBY b o n GET b o SET b o o
BITFIELD k [OVERFLOW SAT|OVERFLOW FAIL] SET b o o INCRBY b o n
BITFIELD_RO k GET b o GET b o
PFADD u f*
PFADD u n*
PFCOUNT u*
PFMERGE u u*
GETDEL k
GETEX k [EX t|PERSIST]
APPEND k v
STRLEN k
INCR k
DECR k
INCRBY k n
DECRBY k n
MGET k*
MSET k v k v
DEL k*
UNLINK k
EXISTS k*
TYPE k
TOUCH k*
TTL k
EXPIRE k t [NX|XX]
EXPIREAT k a [NX|XX|GT|LT]
PERSIST k
EXPIRETIME k
HSET k f v f v
HSET k f v
HSETNX k f v
HMSET k f v
HGET k f
HMGET k f*
HDEL k f*
HLEN k
HSTRLEN k f
HEXISTS k f
HGETALL k
HKEYS k
HVALS k
HINCRBY k f n
HINCRBYFLOAT k f n
HSCAN k 0 [COUNT 1000]
HRANDFIELD k 100 [WITHVALUES]
LPUSH l v*
RPUSH l v*
RPUSHX l v
LPOP l [i]
RPOP l [i]
LLEN l
LINDEX l i
LRANGE l i i
LSET l i v
LINSERT l BEFORE v v
LINSERT l AFTER v v
LREM l i v
LTRIM l i i
LPOS l v [RANK i|COUNT i] [MAXLEN i]
RPOPLPUSH l l
LMOVE l l LEFT RIGHT
LMPOP 2 l l LEFT [COUNT i]
BLPOP l l 0.001
SADD s f f f
SADD s f f f
SADD s n*
SREM s f
SCARD s
SMEMBERS s
SISMEMBER s f
SMISMEMBER s f*
SMOVE s s f
SPOP s 100
SRANDMEMBER s 100
SSCAN s 0 COUNT 1000
SDIFF s*
SINTER s*
SUNION s*
SDIFFSTORE s s*
SINTERSTORE s s*
SUNIONSTORE s s*
SINTERCARD 2 s s [LIMIT i]
ZADD z c f c f c f
ZADD z c f c f c f
ZADD z [NX|XX] [GT|LT] [CH] c f c f
ZADD z [NX|XX|GT|LT] INCR c f
ZINCRBY z c f
ZREM z f*
ZCARD z
ZSCORE z f
ZMSCORE z f*
ZRANK z f
ZREVRANK z f
ZCOUNT z c c
ZRANGE z i i [REV] [WITHSCORES]
ZRANGE z c c BYSCORE [REV] [LIMIT i i] [WITHSCORES]
ZRANGESTORE z z i i [REV]
ZREMRANGEBYRANK z i i
ZREMRANGEBYSCORE z c c
ZPOPMIN z [i]
ZPOPMAX z [i]
ZMPOP 2 z z MAX [COUNT i]
BZPOPMIN z z 0.001
ZRANDMEMBER z 100
ZSCAN z 0 COUNT 1000
ZDIFF 2 z z [WITHSCORES]
ZINTER 2 z s [WITHSCORES]
ZUNION 2 z z [WEIGHTS 2 3] [WITHSCORES]
ZINTERCARD 2 z z [LIMIT i]
ZDIFFSTORE z 2 z z
ZINTERSTORE z 2 z z AGGREGATE MIN
ZUNIONSTORE z 2 z s AGGREGATE MAX
GEOADD p [NX|XX] [CH] d d f d d f
GEOPOS p f*
GEOHASH p f*
GEODIST p f f [km|mi]
GEOSEARCH p FROMLONLAT d d BYRADIUS 3000 km [WITHDIST]
GEOSEARCH p FROMMEMBER f BYBOX 4000 2000 km [WITHCOORD]
GEOSEARCHSTORE p p FROMLONLAT d d BYRADIUS 5000 km
MULTI
EXEC
EXEC
DISCARD
WATCH w*
APPEND w v
UNWATCH
""".strip().splitlines()
# Redis 8 and Valkey 9 each have some. Beside them only these are drawn, and what shows their work.
NEWER_COMMANDS = """
MSETEX 2 k v k v [NX|XX] [EX 5000|KEEPTTL]
MSETEX 1 k v EX 5000
DELIFEQ k v
HEXPIRE k 5000 [NX|XX] FIELDS 2 f f
HEXPIREAT k a FIELDS 1 f
HEXPIRETIME k FIELDS 2 f f
HPERSIST k FIELDS 1 f
HTTL k FIELDS 2 f f
HGETEX k [EX 5000|PERSIST] FIELDS 2 f f
HSETEX k [FNX|FXX] [EX 5000|KEEPTTL] FIELDS 2 f v f v
HGETDEL k FIELDS 2 f f
""".strip().splitlines()
NEWER = {line.split()[0] for line in NEWER_COMMANDS}
BESIDE_NEWER = set("SET GET DEL TTL EXPIRE PERSIST TYPE HSET HGETALL HDEL HLEN HINCRBY HSETNX RPUSH".split())
UNORDERED = set(
    "HGETALL HKEYS HVALS HSCAN HRANDFIELD SMEMBERS SPOP SRANDMEMBER SSCAN SDIFF SINTER SUNION ZRANDMEMBER ZSCAN"
    " GEOSEARCH EXEC".split()
)
# Never broken: without its count a command would answer any element, without its timeout wait for ever; Redis
# 7.0 does not read the other arguments of BITCOUNT and BITPOS if there is no such key, and ZRANK's; a HyperLogLog
# under another key would be read by other commands; from a place exactly on the date line, where scores that are no
# places lie, Redis does not look beyond it.
WHOLE = {"GEOSEARCH", "BITCOUNT", "BITPOS", "PFADD", "PFMERGE"} | {"ZRANK", "ZREVRANK", "HRANDFIELD", "SPOP", "SRANDMEMBER", "ZRANDMEMBER", "BLPOP", "BZPOPMIN"}
TIMES = {"TTL", "EXPIRETIME", "EXEC", "HTTL", "HEXPIRETIME"}
DRAWN = {
    **{"k": KEYS, "l": LISTS, "s": SETS, "z": SORTED_SETS, "p": PLACES, "w": WATCHED},
    **{"f": FIELDS, "v": VALUES, "n": NUMBERS, "i": INDEXES, "c": SCORES, "d": DEGREES, "t": FAR, "a": DATES},
    **{"o": OFFSETS, "b": FIELD_TYPES, "u": COUNTED},
}


class Commands:
    """The same commands again for the same seed."""

    def __init__(self, seed, lines, whole, for_redis_7=True):
        self._for_redis_7 = for_redis_7
        self._random = random.Random(seed)
        self._lines = lines
        self._whole = whole

    def _argument(self, word):
        if word.endswith("*"):
            count = self._random.randint(1, 3)
            return list(itertools.chain.from_iterable(self._argument(word[:-1]) for _ in range(count)))
        return [self._random.choice(DRAWN[word])] if word in DRAWN else [word]

    def _options(self, text):
        """What stands in brackets, or nothing."""
        if self._random.random() < 0.6:
            return []
        chosen = self._random.choice(text.split("|"))
        return list(itertools.chain.from_iterable(map(self._argument, chosen.split())))

    def next(self):
        line = self._random.choice(self._lines)
        arguments = []
        while line:
            if line.startswith("["):
                option, _, line = line[1:].partition("]")
                arguments += self._options(option)
            else:
                word, _, line = line.partition(" ")
                arguments += self._argument(word)
            line = line.lstrip()
        whole = len(arguments) == 1 or arguments[0] in self._whole
        if not whole and self._random.random() < 0.125:
            at = self._random.randrange(1, len(arguments))
            how = self._random.randrange(3)
            arguments[at : at + 1] = [[], [arguments[at]] * 2, [self._random.choice(STRANGE)]][how]
        if not self._for_redis_7 and arguments[0].endswith("SCAN") and arguments[2:3] == [""]:
            arguments[2] = "0"  # Redis 7.0 reads an empty cursor as 0, and Redis 8.8 refuses it.
        return [argument.encode("latin-1") for argument in arguments]


def plain(value, unordered, scored):
    """A reply as something to compare."""
    if isinstance(value, wire.ReplyError):
        return ("error", str(value))
    if isinstance(value, dict):
        value = list(itertools.chain.from_iterable(value.items()))
    if isinstance(value, (list, tuple)):
        items = [plain(item, unordered, scored) for item in value]
        return sorted(items, key=repr) if unordered else items
    # Redis 7.0 writes large scores with an exponent. So does the ZSCAN of Redis 8.8, for some encodings.
    return float(value) if scored and isinstance(value, bytes) and LARGE.fullmatch(value) else value


def near(ours, theirs):
    """Times of which one was asked for a second later."""
    both = isinstance(ours, int) and isinstance(theirs, int)
    return both and abs(ours - theirs) <= 1 and min(ours, theirs) > 0


def same(name, ours, theirs, exact):
    if not exact and name in NEWER and all(isinstance(reply, wire.ReplyError) for reply in (ours, theirs)):
        return True  # Redis 8 and Valkey 9 use words of their own
    if not exact and name in ("GEOPOS", "GEOSEARCH", "EXEC"):
        ours, theirs = (wire.with_17_decimals(reply) for reply in (ours, theirs))
    scored = name.startswith(("ZSCAN", "EXEC") if exact else ("Z", "BZ", "EXEC"))
    ours, theirs = (plain(reply, name in UNORDERED, scored) for reply in (ours, theirs))
    if ours == theirs:
        return True
    if name in TIMES and name != "EXEC":
        pairs = zip(ours, theirs) if isinstance(ours, list) else [(ours, theirs)]
        return all(a == b or near(a, b) for a, b in pairs)
    if name == "EXEC" and isinstance(ours, list) and isinstance(theirs, list):
        numbers = [[item for item in reply if isinstance(item, int)] for reply in (ours, theirs)]
        rest = [[item for item in reply if not isinstance(item, int)] for reply in (ours, theirs)]
        close = all(abs(a - b) <= 1 for a, b in zip(*map(sorted, numbers)))
        return rest[0] == rest[1] and len(numbers[0]) == len(numbers[1]) and close
    return False


def known_lines(reference):
    """What the reference is to be asked."""
    names = [line.split()[0] for line in NEWER_COMMANDS]
    with reference.connect() as connection:
        known = connection.call("COMMAND", "INFO", *names)
    newer = [line for line, info in zip(NEWER_COMMANDS, known) if info]
    if not newer:
        return COMMANDS
    return newer + [line for line in COMMANDS if line.split()[0] in BESIDE_NEWER]


def compare(subject, reference, commands, count, protocol, exact=False, depth=BATCH):
    """The first difference as text, or nothing. `exact` is for Redis 8.8, whose error texts and numbers must match."""
    peers = [server.connect(protocol=protocol) for server in (subject, reference)]
    for peer in peers:
        peer.call("FLUSHALL")
    history = []
    for _ in range(0, count, depth):
        batch = [commands.next() for _ in range(depth)]
        for peer in peers:
            peer.send_raw(b"".join(wire.encode(*command) for command in batch))
        # All replies are read first, so that no command is still running when the next comparison begins.
        replies = [[peer.read() for peer in peers] for _ in batch]
        for command, (ours, theirs) in zip(batch, replies):
            history.append((command, theirs))
            if same(command[0].decode(), ours, theirs, exact):
                continue
            key = next((part for part in command[1:] if part.startswith(b"k:")), None)
            led = [step for step in history[-3000:] if key is None or key in step[0]][-12:]
            lines = "\n".join(f"  {part!r} -> {reply!r}"[:300] for part, reply in led)
            return f"RESP{protocol}\n{lines}\n  under test: {ours!r}"[:6000]
        del history[:-3000]
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--reference", default="redis-server", help="the Redis to compare with")
    parser.add_argument("--count", type=int, default=40_000, help="commands in all")
    parser.add_argument("--depth", type=int, default=BATCH, help="commands in each pipeline")
    parser.add_argument("--seed", type=int, default=seeds.FIRST_SEED)
    arguments = parser.parse_args()
    runs = 4
    failed = 0
    with cluster.start_server(arguments) as subject, server_module.Server(
        arguments.reference
    ) as reference:
        lines = known_lines(reference)
        # Valkey takes some broken ones of these for whole.
        whole = WHOLE | (NEWER if "valkey" in arguments.reference else set())
        for run in range(runs):
            seed = arguments.seed + run
            commands = Commands(seed, lines, whole)
            found = compare(subject, reference, commands, arguments.count // runs, 2 + run % 2, depth=arguments.depth)
            failed += found is not None
            if found:
                print(f"seed {seed}", found)
    print(f"{arguments.count} commands, {failed} of {runs} runs differ")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
