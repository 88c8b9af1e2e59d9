"""One case for each writing command that has keys, for the tests that go through the command table.

In a case, `k` is a large key that the command writes, `source` a large key that it only reads, and `new` a key that it
creates. Other words that stand for something are in capitals after a dollar sign, and are filled in by the test.
"""

import json
import random

ELEMENTS = 3000
STRING_BYTES = 200_000
WRITTEN_KEYS = ("k", "new")
LATER = 4_000_000_000

CASES_BY_TYPE = {
    "string": f"""
        APPEND k more; BITFIELD k INCRBY u8 800000 1; SETBIT k 800000 1; SETRANGE k 100000 changed; BITOP NOT k source
        SET k short; SETEX k 9999 short; PSETEX k 9999000 short; SETNX k short; GETSET k short; MSET k short new short
        MSETNX new short; MSETEX 2 k short new short EX 9999; GETEX k EX 9999; GETDEL k; DEL k; UNLINK k
        DELEX k IFNE other; DELIFEQ k other; DYN.PUT k $CONTEXT short; DYN.DEL k $CONTEXT
        EXPIRE k 9999; PEXPIRE k 9999000; EXPIREAT k {LATER}; PEXPIREAT k {LATER}000; PERSIST k
        COPY source new; RENAME k new; RENAMENX k new; MOVE k 1; MIGRATE 127.0.0.1 $PORT k 0 30000
        RESTORE k 0 $DUMP REPLACE; RESTORE-ASKING k 0 $DUMP REPLACE""",
    "counter": "INCR k; DECR k; INCRBY k 2; DECRBY k 2; INCRBYFLOAT k 0.5; INCREX k EX 9999",
    "hyperloglog": "PFADD k one two; PFMERGE k source; PFDEBUG TODENSE k",
    "hash": f"""
        HSET k m1 v; HMSET k m1 v; HSETNX k f v; HSETEX k EX 9999 FIELDS 1 m1 v; HDEL k m1; HGETDEL k FIELDS 1 m1
        HINCRBY k f 1; HINCRBYFLOAT k f 0.5; HGETEX k EX 9999 FIELDS 1 m1; HPERSIST k FIELDS 1 m0
        HEXPIRE k 9999 FIELDS 1 m1; HPEXPIRE k 9999000 FIELDS 1 m1; HEXPIREAT k {LATER} FIELDS 1 m1
        HPEXPIREAT k {LATER}000 FIELDS 1 m1; DYN.RESTORE new 0 $DUMP FIRST""",
    "list": """
        LPUSH k a; RPUSH k a; LPUSHX k a; RPUSHX k a; LPOP k; RPOP k; BLPOP k 1; BRPOP k 1; LMPOP 1 k LEFT
        BLMPOP 1 1 k LEFT; LINSERT k BEFORE m1500 a; LSET k 1500 a; LREM k 1 m1500; LTRIM k 1 -2; RPOPLPUSH k new
        BRPOPLPUSH k new 1; LMOVE k new LEFT RIGHT; BLMOVE k new LEFT RIGHT 1; SORT source ALPHA STORE k
        LMOVEM k new LEFT RIGHT COUNT 2 BULK; BLMOVEM k new LEFT RIGHT 1 EXACTLY 2 OBO""",
    "array": """
        ARSET k 1500 a; ARMSET k 1500 a; ARINSERT k a; ARRING k 3000 a; ARSEEK k 7; ARDEL k 1500; ARDELRANGE k 5 6""",
    "set": """
        SADD k a; SREM k m1; SPOP k; SMOVE k new m1; SUNIONSTORE k source; SINTERSTORE k source
        SDIFFSTORE k source none""",
    "sorted set": """
        ZADD k 1 a; ZINCRBY k 1 m1; ZREM k m1; ZPOPMIN k; ZPOPMAX k; BZPOPMIN k 1; BZPOPMAX k 1; ZMPOP 1 k MIN
        BZMPOP 1 1 k MIN; ZREMRANGEBYRANK k 5 6; ZREMRANGEBYSCORE k 5 6; ZREMRANGEBYLEX k [m0 [m0
        ZUNIONSTORE k 1 source; ZINTERSTORE k 1 source; ZDIFFSTORE k 1 source; ZRANGESTORE k source 0 -1""",
    "geo": """
        GEOADD k 1 1 a; GEORADIUS source 0 0 900 km STORE k; GEORADIUSBYMEMBER source m1 900 km STORE k
        GEOSEARCHSTORE k source FROMLONLAT 0 0 BYRADIUS 900 km""",
    "stream": """
        XADD k * f v; XDEL k 1500; XDELEX k IDS 1 1500; XTRIM k MINID 3; XSETID k 9999; XCFGSET k IDMP-MAXSIZE 7
        XIDMPRECORD k producer item 1-0; XREADGROUP GROUP g reader COUNT 1 STREAMS k >; XACK k g 1
        XACKDEL k g IDS 1 1; XNACK k g FAIL IDS 1 1; XCLAIM k g other 0 1; XAUTOCLAIM k g other 0 0 COUNT 1
        XGROUP CREATE k h 0; XGROUP SETID k g 7; XGROUP DESTROY k g; XGROUP CREATECONSUMER k g other
        XGROUP DELCONSUMER k g reader""",
    "json": """
        JSON.SET k $.number 7; JSON.MSET k $.number 7 new $ 1; JSON.MERGE k $.object {"b":2}; JSON.DEL k $.number
        JSON.FORGET k $.number; JSON.CLEAR k $.object; JSON.TOGGLE k $.flag; JSON.STRAPPEND k $.text "more"
        JSON.NUMINCRBY k $.number 2; JSON.NUMMULTBY k $.number 2; JSON.NUMPOWBY k $.number 2
        JSON.ARRAPPEND k $.array 1; JSON.ARRINSERT k $.array 1500 1; JSON.ARRPOP k $.array
        JSON.ARRTRIM k $.array 1 -2""",
    "filter": """
        BF.ADD k a; BF.MADD k a b; BF.INSERT k ITEMS a; BF.RESERVE new 0.01 100000; BF.LOADCHUNK new 1 $HEADER""",
    "sketch": """
        CMS.INCRBY k a 1; CMS.MERGE k 1 source; CMS.INITBYDIM new 10000 5; CMS.INITBYPROB new 0.0002 0.03""",
    "cuckoo": """
        CF.ADD k a; CF.ADDNX k a; CF.INSERT k ITEMS a b; CF.INSERTNX k ITEMS a b; CF.DEL k m1; CF.COMPACT k
        CF.RESERVE new 100000; CF.LOADCHUNK k 3 ab""",
    "digest": "TDIGEST.ADD k 1; TDIGEST.MERGE k 1 source; TDIGEST.RESET k; TDIGEST.CREATE new",
    "top": "TOPK.ADD k a; TOPK.INCRBY k a 2; TOPK.RESERVE new 10",
    "time series": """
        TS.ADD k 999999 1; TS.MADD k 999999 1 k 1500 2; TS.INCRBY k 1; TS.DECRBY k 1; TS.DEL k 1500 1600; TS.CREATE new
        TS.ALTER k RETENTION 0 LABELS a b; TS.CREATERULE source k AGGREGATION sum 10; TS.DELETERULE source k""",
    "suggestions": "FT.SUGADD k fresh 1; FT.SUGDEL k m1",
    "vector set": "VADD k VALUES 2 1 2 fresh NOQUANT; VSETATTR k m1 {}; VREM k m1",
}
# Nodes send these to each other, and clients cannot.
INTERNAL = {"DYN.COMPACT", "DYN.EXEC", "DYN.RELOCATE", "DYN.REMOVE", "DYN.STEP"}


def name_of(words):
    return " ".join(words[:2]) if words[0] == "XGROUP" else words[0]


def cases():
    """Returns the name, the type and the words of each case."""
    for kind, text in CASES_BY_TYPE.items():
        for line in text.strip().replace("\n", ";").split(";"):
            yield name_of(line.split()), kind, line.split()


def commands_without_a_case(connection):
    """Returns the names of the server's writing commands that have keys, and no case here."""
    entries = connection.call("COMMAND")
    entries += [subcommand for entry in entries for subcommand in entry[9]]
    names = {name.decode().upper().replace("|", " ")
             for name, _, flags, _, _, _, _, _, key_specs, _ in entries if b"write" in flags and key_specs}
    return names - INTERNAL - {name for name, _, _ in cases()}


def large_value(kind, key, seed):
    """Returns the commands that create a large value of that type. It does not compress, and depends on the seed."""
    choose = random.Random(seed)
    members = [f"m{number}" for number in range(ELEMENTS)]
    noise = [choose.randbytes(16).hex() for _ in members]

    def flat(*columns):
        return [word for row in zip(*columns) for word in row]

    def coordinates():
        return [choose.random() for _ in range(2 * ELEMENTS)]

    return {
        "string": [("SET", key, choose.randbytes(STRING_BYTES), "EXAT", LATER + 1)],
        "counter": [("SET", key, seed)],
        "hyperloglog": [("PFADD", key, *(f"{seed}:{number}" for number in range(10 * ELEMENTS)))],
        "hash": [("HSET", key, *flat(members, noise)), ("HEXPIREAT", key, LATER, "FIELDS", 1, "m0")],
        "list": [("RPUSH", key, *flat(members, noise))],
        "array": [("ARINSERT", key, *(text * 2 for text in noise))],
        "set": [("SADD", key, *members, *noise)],
        "sorted set": [("ZADD", key, *flat(range(2 * ELEMENTS), members + noise))],
        "geo": [("GEOADD", key, *flat(coordinates(), coordinates(), members + noise))],
        "stream": [*(("XADD", key, number + 1, "f", text) for number, text in enumerate(noise)),
                   ("XGROUP", "CREATE", key, "g", 0),
                   ("XREADGROUP", "GROUP", "g", "reader", "COUNT", 2, "STREAMS", key, ">")],
        "json": [("JSON.SET", key, "$",
                  json.dumps({"number": 3, "flag": True, "text": "t", "object": {"a": 1}, "array": noise}))],
        "filter": [("BF.RESERVE", key, 0.01, 100_000), ("BF.MADD", key, *noise)],
        "sketch": [("CMS.INITBYDIM", key, 10_000, 5), ("CMS.INCRBY", key, *flat(noise, range(1, ELEMENTS + 1)))],
        "cuckoo": [("CF.RESERVE", key, 100_000), ("CF.INSERT", key, "ITEMS", *members)],
        "digest": [("TDIGEST.CREATE", key, "COMPRESSION", 2000), ("TDIGEST.ADD", key, *coordinates())],
        "top": [("TOPK.RESERVE", key, 10, 2000, 5, 0.9), ("TOPK.ADD", key, *noise)],
        "time series": [("TS.CREATE", key),
                        ("TS.MADD", *flat([key] * 2 * ELEMENTS, range(1, 99999, 7), coordinates()))],
        "suggestions": [("FT.SUGADD", key, member, 1, "PAYLOAD", text) for member, text in zip(members, noise)],
        "vector set": [("VADD", key, "VALUES", 2, 1, 2, member, "NOQUANT", "SETATTR", text)
                       for member, text in zip(members, noise)],
    }[kind]
