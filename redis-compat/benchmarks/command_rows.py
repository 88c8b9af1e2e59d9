"""The rows of the table of all commands, and the values on which they run.

A row is the command that it measures, after those that keep the value at its size, joined by " + ". `k` is a key of
the row's type, `source` is another one that is only read, and `new` does not exist at first. These words are replaced:

    $M, $I, $ID   an element of the value, its index or score, and its number from 1; another in each request
    $U            a number that grows with each request, and is larger than every $ID
    $V, $S        a text of 20 bytes, and one of the size of a string
    $SCRIPT, $SHA a script that calls GET, and its digest
    $DUMP         the payload of DUMP for `source`
    $HEADER       the header that SCANDUMP returns for `source`
    $EMPTY        an empty argument
"""

import dataclasses
import json
import random
from collections.abc import Iterator, Sequence

from harness import wire, writing_commands

Command = tuple[object, ...]

BYTES_PER_ELEMENT = 10  # of a string
LATER = 4_000_000_000
SCRIPT = "return redis.call('GET', KEYS[1])"
LIBRARY = """#!lua name=bench
redis.register_function{function_name='get', flags={'no-writes'},
                        callback=function(keys) return redis.call('GET', keys[1]) end}"""

ROWS_BY_TYPE = {
    "string": f"""
        GET k; MGET k source new; STRLEN k; GETRANGE k 10 29; SUBSTR k 10 29; DIGEST k; GETEX k EX 9999
        SET k $S; SETEX k 9999 $S; PSETEX k 9999000 $S; SETNX k $S; GETSET k $S; MSET k $S new $V; MSETNX k $S new $V
        MSETEX 2 k $S new $V EX 9999; APPEND k a; SETRANGE k $I $U; SET new $S + GETDEL new; SET new $S + DEL new
        SET new $S + UNLINK new; SET new $V + DELEX new IFEQ $V; SET new $V + DELIFEQ new $V
        SET new $V + LCS k new LEN; GETBIT k $I; SETBIT k $I 1; BITCOUNT k; BITPOS k 0; BITOP XOR new k source
        BITFIELD k INCRBY u8 $I 1; BITFIELD_RO k GET u8 $I
        EXISTS k; TYPE k; TOUCH k; TTL k; PTTL k; EXPIRETIME k; PEXPIRETIME k; EXPIRE k $U; PEXPIRE k $U
        EXPIREAT k {LATER}; PEXPIREAT k {LATER}000; EXPIRE k $U + PERSIST k; COPY k new REPLACE; DUMP k
        RESTORE k 0 $DUMP REPLACE; RESTORE-ASKING k 0 $DUMP REPLACE; SET new $S + RENAME new k
        DEL k + SET new $S + RENAMENX new k; SET new $V + MOVE new 1; UNWATCH + WATCH k; MEMORY USAGE k
        OBJECT ENCODING k; OBJECT IDLETIME k; OBJECT REFCOUNT k
        EVAL $SCRIPT 1 k; EVAL_RO $SCRIPT 1 k; EVALSHA $SHA 1 k; EVALSHA_RO $SHA 1 k; FCALL get 1 k; FCALL_RO get 1 k
        SPUBLISH k $S; SUNSUBSCRIBE k + SSUBSCRIBE k; SSUBSCRIBE k + SUNSUBSCRIBE k
        DYN.GET k; DYN.SIBLINGS k; DYN.PUT k $EMPTY $S; DYN.DEL new $EMPTY""",
    "server": """
        PING; ECHO $S; TIME; PUBLISH k $S; DBSIZE; RANDOMKEY; SCAN 0 COUNT 100; KEYS absent*; INFO; INFO memory; ROLE
        CONFIG GET maxmemory; CLIENT SETNAME $M; CLIENT LIST; ACL WHOAMI; SLOWLOG GET; PUBSUB CHANNELS""",
    "counter": "INCR k; DECR k; INCRBY k 2; DECRBY k 2; INCRBYFLOAT k 0.5; INCREX k EX 9999",
    "hyperloglog": "PFADD k $U; PFCOUNT k; PFCOUNT k source; PFMERGE new k source; PFDEBUG ENCODING k",
    "hash": f"""
        HGET k $M; HMGET k $M m0 absent; HEXISTS k $M; HSTRLEN k $M; HLEN k; HGETALL k; HKEYS k; HVALS k; HRANDFIELD k
        HSCAN k 0; HSET k $M $U; HMSET k $M $U; HSETNX k $M $V; HINCRBY k count 1; HINCRBYFLOAT k count 0.5
        HSET k fresh $V + HDEL k fresh; HSET k fresh $V + HGETDEL k FIELDS 1 fresh; HSETEX k EX $U FIELDS 1 $M $V
        HGETEX k EX $U FIELDS 1 $M; HEXPIRE k $U FIELDS 1 $M; HPEXPIRE k $U FIELDS 1 $M
        HEXPIREAT k {LATER} FIELDS 1 $M; HPEXPIREAT k {LATER}000 FIELDS 1 $M
        HEXPIRE k $U FIELDS 1 $M + HPERSIST k FIELDS 1 $M; HTTL k FIELDS 1 $M; HPTTL k FIELDS 1 $M
        HEXPIRETIME k FIELDS 1 $M; HPEXPIRETIME k FIELDS 1 $M
        COPY k new REPLACE; COPY k new + DEL new; DUMP k; RESTORE k 0 $DUMP REPLACE; MEMORY USAGE k""",
    "list": """
        LLEN k; LINDEX k $I; LRANGE k 0 -1; LPOS k $M; SORT_RO k ALPHA; SORT k ALPHA STORE new; LSET k $I $U
        LPUSH k $V; RPUSH k $V; LPUSHX k $V; RPUSHX k $V; RPUSH k $V + LPOP k; LPUSH k $V + RPOP k
        RPUSH k $V + BLPOP k 1; LPUSH k $V + BRPOP k 1; RPUSH k $V + LMPOP 1 k LEFT; RPUSH k $V + BLMPOP 1 1 k LEFT
        LREM k 1 fresh + LINSERT k BEFORE $M fresh; RPUSH k fresh + LREM k 1 fresh; RPUSH k $V + LTRIM k 1 -1
        RPOPLPUSH k k; BRPOPLPUSH k k 1; LMOVE k k LEFT RIGHT; BLMOVE k k LEFT RIGHT 1
        LMOVEM k k LEFT RIGHT COUNT 2 BULK; BLMOVEM k k LEFT RIGHT 1 COUNT 2 BULK""",
    "array": """
        ARGET k $I; ARMGET k $I 0; ARGETRANGE k 0 99; ARLEN k; ARCOUNT k; ARINFO k; ARNEXT k; ARLASTITEMS k 10
        ARSCAN k 0 $U; ARGREP k 0 $U EXACT $M; AROP k 0 $U USED; ARSET k $I $U; ARMSET k $I $U 0 $U; ARINSERT k $V
        ARRING k $U $V; ARSEEK k $I; ARSET k $U $V + ARDEL k $U; ARSET k $U $V + ARDELRANGE k $U $U""",
    "set": """
        SISMEMBER k $M; SMISMEMBER k $M absent; SCARD k; SMEMBERS k; SRANDMEMBER k; SSCAN k 0; SINTER k source
        SUNION k source; SDIFF k source; SINTERCARD 2 k source; SUNIONCARD 2 k source; SDIFFCARD 2 k source
        SINTERSTORE new k source; SUNIONSTORE new k source; SDIFFSTORE new k source; SADD k $U; SADD k $M
        SADD k fresh + SREM k fresh; SADD k $U + SPOP k; SADD k fresh + SMOVE k new fresh""",
    "integer set": "SISMEMBER k $I; SMEMBERS k; SINTER k source; SUNIONSTORE new k source; SADD k $U; SORT_RO k",
    "sorted set": """
        ZSCORE k $M; ZMSCORE k $M absent; ZCARD k; ZRANK k $M; ZREVRANK k $M; ZCOUNT k $I +inf; ZRANDMEMBER k; ZSCAN k 0
        ZRANGE k 0 -1 WITHSCORES; ZREVRANGE k 0 9; ZRANGEBYSCORE k $I +inf LIMIT 0 10
        ZREVRANGEBYSCORE k $I -inf LIMIT 0 10; ZUNION 2 k source; ZINTER 2 k source; ZDIFF 2 k source
        ZINTERCARD 2 k source; ZUNIONSTORE new 2 k source; ZINTERSTORE new 2 k source; ZDIFFSTORE new 2 k source
        ZRANGESTORE new k 0 -1; ZADD k $U $M; ZINCRBY k 1 $M; ZADD k $I fresh + ZREM k fresh
        ZADD k $U $U + ZPOPMIN k; ZADD k $U $U + ZPOPMAX k; ZADD k $U $U + BZPOPMIN k 1; ZADD k $U $U + BZPOPMAX k 1
        ZADD k $U $U + ZMPOP 1 k MIN; ZADD k $U $U + BZMPOP 1 1 k MIN; ZADD k $U $U + ZREMRANGEBYRANK k 0 0
        ZADD k $U $U + ZREMRANGEBYSCORE k $U $U""",
    "dictionary": """
        ZLEXCOUNT k [m5 [n; ZRANGEBYLEX k [m5 [n LIMIT 0 10; ZREVRANGEBYLEX k [m5 - LIMIT 0 10
        ZADD k 0 fresh + ZREMRANGEBYLEX k [fresh [fresh""",
    "geo": """
        GEOPOS k $M; GEOHASH k $M; GEODIST k $M m0; GEOSEARCH k FROMMEMBER $M BYRADIUS 20 km; GEORADIUS k 0.5 0.5 20 km
        GEORADIUS_RO k 0.5 0.5 20 km; GEORADIUSBYMEMBER k $M 20 km; GEORADIUSBYMEMBER_RO k $M 20 km
        GEOSEARCHSTORE new k FROMMEMBER $M BYRADIUS 20 km; GEOADD k 0.$U 0.5 $M""",
    "stream": """
        XLEN k; XRANGE k $ID $U COUNT 10; XREVRANGE k $ID 0 COUNT 10; XREAD COUNT 10 STREAMS k $I; XPENDING k g
        XPENDING k g $ID $U 10; XINFO STREAM k; XINFO GROUPS k; XINFO CONSUMERS k g; XADD k * f $V
        XADD k $U f $V + XDEL k $U; XADD k $U f $V + XDELEX k IDS 1 $U; XADD k $U f $V + XACKDEL k g IDS 1 $U
        XADD k * f $V + XTRIM k MAXLEN ~ 100; XSETID k $U; XCFGSET k IDMP-MAXSIZE 7; XIDMPRECORD k producer $M $ID-0
        XADD k * f $V + XREADGROUP GROUP g reader COUNT 1 STREAMS k >; XCLAIM k g other 0 $ID
        XCLAIM k g reader 0 $ID FORCE JUSTID + XACK k g $ID; XNACK k g FAIL IDS 1 $ID
        XAUTOCLAIM k g other 0 $ID COUNT 1; XGROUP DESTROY k h + XGROUP CREATE k h 0
        XGROUP CREATE k h 0 + XGROUP DESTROY k h; XGROUP SETID k g $ID; XGROUP CREATECONSUMER k g $M
        XGROUP CREATECONSUMER k g other + XGROUP DELCONSUMER k g other""",
    "json": """
        JSON.GET k; JSON.GET k $.array[$I]; JSON.MGET k source $.number; JSON.TYPE k $.text; JSON.RESP k
        JSON.STRLEN k $.text; JSON.OBJLEN k $.object; JSON.OBJKEYS k $.object; JSON.ARRLEN k $.array
        JSON.ARRINDEX k $.array "$M"; JSON.DEBUG MEMORY k; JSON.SET k $.number $U; JSON.MSET k $.number $U new $ $U
        JSON.MERGE k $.object {"b":$U}; JSON.SET k $.fresh 1 + JSON.DEL k $.fresh
        JSON.SET k $.fresh 1 + JSON.FORGET k $.fresh; JSON.SET k $.number 1 + JSON.CLEAR k $.number
        JSON.TOGGLE k $.flag; JSON.STRAPPEND k $.text "a"; JSON.NUMINCRBY k $.number 2; JSON.NUMMULTBY k $.number -1
        JSON.NUMPOWBY k $.number 1; JSON.ARRAPPEND k $.array 1; JSON.ARRINSERT k $.array $I 1
        JSON.ARRAPPEND k $.array 1 + JSON.ARRPOP k $.array; JSON.ARRAPPEND k $.array 1 + JSON.ARRTRIM k $.array 1 -1""",
    "filter": """
        BF.EXISTS k $M; BF.MEXISTS k $M absent; BF.CARD k; BF.INFO k; BF.DEBUG k; BF.SCANDUMP k 1; BF.ADD k $U
        BF.MADD k $U $M; BF.INSERT k ITEMS $U; DEL new + BF.RESERVE new 0.01 1000
        DEL new + BF.LOADCHUNK new 1 $HEADER""",
    "cuckoo": """
        CF.EXISTS k $M; CF.MEXISTS k $M absent; CF.COUNT k $M; CF.INFO k; CF.DEBUG k; CF.SCANDUMP k 1; CF.COMPACT k
        CF.DEL k fresh + CF.ADD k fresh; CF.ADDNX k $M; CF.DEL k fresh + CF.INSERT k ITEMS fresh
        CF.INSERTNX k ITEMS $M; CF.ADD k $U + CF.DEL k $U; DEL new + CF.RESERVE new 1000
        DEL new + CF.LOADCHUNK new 1 $HEADER""",
    "sketch": """
        CMS.QUERY k $M; CMS.INFO k; CMS.INCRBY k $M 1; CMS.MERGE k 1 source; DEL new + CMS.INITBYDIM new 1000 5
        DEL new + CMS.INITBYPROB new 0.002 0.03""",
    "digest": """
        TDIGEST.QUANTILE k 0.99; TDIGEST.CDF k 0.5; TDIGEST.RANK k 0.5; TDIGEST.REVRANK k 0.5; TDIGEST.BYRANK k $I
        TDIGEST.BYREVRANK k $I; TDIGEST.MIN k; TDIGEST.MAX k; TDIGEST.TRIMMED_MEAN k 0.1 0.9; TDIGEST.INFO k
        TDIGEST.ADD k 0.$U; TDIGEST.MERGE new 1 k OVERRIDE; TDIGEST.ADD k 1 + TDIGEST.RESET k
        DEL new + TDIGEST.CREATE new""",
    "top": """
        TOPK.QUERY k $M; TOPK.COUNT k $M; TOPK.LIST k; TOPK.INFO k; TOPK.ADD k $M; TOPK.INCRBY k $M 2
        DEL new + TOPK.RESERVE new 10""",
    "time series": """
        TS.GET k; TS.RANGE k 0 $U; TS.REVRANGE k 0 $U AGGREGATION avg 100; TS.INFO k; TS.QUERYINDEX name=source
        TS.MGET FILTER kind=series name=source; TS.MRANGE 0 $U FILTER kind=series name=source
        TS.MREVRANGE 0 $U COUNT 1 FILTER kind=series name=source; TS.ADD k $U 1; TS.MADD k $U 1 k $ID 2
        TS.INCRBY k 1 TIMESTAMP $U; TS.DECRBY k 1 TIMESTAMP $U; TS.ADD k $U 1 + TS.DEL k $U $U
        TS.ALTER k CHUNK_SIZE 4096; DEL new + TS.CREATE new
        DEL new + TS.CREATE new + TS.CREATERULE k new AGGREGATION sum 10
        DEL new + TS.CREATE new + TS.CREATERULE k new AGGREGATION sum 10 + TS.DELETERULE k new""",
    "suggestions": "FT.SUGGET k $M; FT.SUGLEN k; FT.SUGADD k $M 1 INCR; FT.SUGADD k fresh 1 + FT.SUGDEL k fresh",
    "vector set": """
        VSIM k ELE $M; VEMB k $M; VLINKS k $M; VCARD k; VDIM k; VINFO k; VISMEMBER k $M; VGETATTR k $M; VRANDMEMBER k
        VRANGE k [m5 [n 10; VSETATTR k $M {"a":$U}; VADD k VALUES 4 $I 1 2 $U $M
        VADD k VALUES 4 $I 1 2 3 fresh + VREM k fresh""",
}
WITHOUT_A_ROW = {
    **dict.fromkeys(writing_commands.INTERNAL | {"DYN.DUMP", "DYN.RESTORE", "DYN.GUEST", "DYN.STEP_RO", "DYN.VERSION"},
                    "Nodes and tools send it, and applications do not."),
    "MIGRATE": "Its cost is that of DUMP here and of RESTORE on another server.",
    "OBJECT FREQ": "It needs an LFU policy.",
}
CONTAINERS = ("ACL", "CLIENT", "CONFIG", "JSON.DEBUG", "MEMORY", "OBJECT", "PUBSUB", "SLOWLOG", "XGROUP", "XINFO")


@dataclasses.dataclass(frozen=True)
class Row:
    kind: str
    text: str

    @property
    def commands(self) -> list[list[str]]:
        return [command.split() for command in self.text.split(" + ")]

    @property
    def names(self) -> list[str]:
        """Of its commands. The last one is measured."""
        return [" ".join(words[:2]) if words[0] in CONTAINERS else words[0] for words in self.commands]


def rows_of(kind: str) -> Iterator[Row]:
    for text in ROWS_BY_TYPE[kind].strip().replace("\n", ";").split(";"):
        yield Row(kind, text.strip())


def flags_by_command(connection: wire.Connection) -> dict[str, set[str]]:
    """Returns the flags of all commands and subcommands of the server. Those with a key also get the flag `key`."""
    entries = connection.call("COMMAND")
    entries += [subcommand for entry in entries for subcommand in entry[9]]
    return {entry[0].decode().upper().replace("|", " "): {*map(bytes.decode, entry[2]), *(["key"] if entry[8] else [])}
            for entry in entries}


def commands_without_a_row(connection: wire.Connection) -> set[str]:
    keyed = {name for name, flags in flags_by_command(connection).items() if "key" in flags}
    return keyed - set(WITHOUT_A_ROW) - {row.names[-1] for kind in ROWS_BY_TYPE for row in rows_of(kind)}


def text_of(size: int, seed: int) -> str:
    """Returns a text that does not compress to less than half."""
    return random.Random(seed).randbytes(size // 2).hex()


def value_of(kind: str, key: str, elements: int) -> Sequence[Command]:
    """Returns the commands that create a value of that type. `source` shares half of its elements with other keys."""
    first = elements // 2 if key == "source" else 0
    choose = random.Random(first)
    numbers = range(first, first + elements)
    members = [f"m{number}" for number in numbers]

    def flat(*columns: Sequence[object]) -> list[object]:
        return [word for row in zip(*columns) for word in row]

    def fractions() -> list[float]:
        return [choose.random() for _ in numbers]

    texts = [text_of(20, number) for number in numbers]
    string = [("SET", key, text_of(BYTES_PER_ELEMENT * elements, first))]
    document = {"number": 3, "flag": True, "text": "t", "object": {"a": 1}, "array": members}
    values: dict[str, Sequence[Command]] = {
        "string": string,
        "server": string,
        "counter": [("SET", key, 1)],
        "hyperloglog": [("PFADD", key, *members)],
        "hash": [("HSET", key, *flat(members, texts))],
        "list": [("RPUSH", key, *members)],
        "array": [("ARINSERT", key, *members)],
        "set": [("SADD", key, *members)],
        "integer set": [("SADD", key, *numbers)],
        "sorted set": [("ZADD", key, *flat(numbers, members))],
        "dictionary": [("ZADD", key, *flat([0] * elements, members))],
        "geo": [("GEOADD", key, *flat(fractions(), fractions(), members))],
        "stream": [*(("XADD", key, number + 1, "f", text) for number, text in zip(numbers, texts)),
                   ("XGROUP", "CREATE", key, "g", 0), ("XREADGROUP", "GROUP", "g", "reader", "STREAMS", key, ">")],
        "json": [("JSON.SET", key, "$", json.dumps(document))],
        "filter": [("BF.RESERVE", key, 0.01, 10 * elements), ("BF.MADD", key, *members)],
        "cuckoo": [("CF.RESERVE", key, 10 * elements), ("CF.INSERT", key, "ITEMS", *members)],
        "sketch": [("CMS.INITBYDIM", key, elements, 5), ("CMS.INCRBY", key, *flat(members, [1] * elements))],
        "digest": [("TDIGEST.CREATE", key), ("TDIGEST.ADD", key, *fractions())],
        "top": [("TOPK.RESERVE", key, max(elements // 10, 1), elements, 5, 0.9), ("TOPK.ADD", key, *members)],
        "time series": [("TS.CREATE", key, "DUPLICATE_POLICY", "LAST", "LABELS", "kind", "series", "name", key),
                        ("TS.MADD", *flat([key] * elements, [number + 1 for number in numbers], fractions()))],
        "suggestions": [("FT.SUGADD", key, member, 1) for member in members],
        "vector set": [("VADD", key, "VALUES", 4, *(choose.random() for _ in range(4)), member) for member in members],
    }
    return values[kind]
