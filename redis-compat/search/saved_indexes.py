"""Builds RDB files with the keys of modules and the index definitions of RediSearch and valkey-search.

Debian has none of these modules."""

import string
import struct

TEXT, NUMERIC, GEO, TAG, VECTOR, SHAPE = 1, 2, 4, 8, 16, 32
SORTABLE, NOSTEM, NOINDEX, PHONETIC, UNF, SUFFIXES, INDEXEMPTY, INDEXMISSING = 1, 2, 4, 8, 32, 64, 256, 512


def length(number):
    return bytes([number]) if number < 64 else b"\x81" + struct.pack(">Q", number)


def sized(text):
    return length(len(text)) + text


def module_fields(value):
    """A str is saved with its terminator, and bytes without one."""
    if isinstance(value, (list, tuple)):
        return b"".join(map(module_fields, value))
    if isinstance(value, int):
        return b"\x02" + length(value % 2**64)
    if isinstance(value, float):
        return b"\x04" + struct.pack("<d", value)
    return b"\x05" + sized(value.encode() + b"\0" if isinstance(value, str) else value)


def module_id(name, version):
    alphabet = string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_"
    number = sum(alphabet.index(letter) << 6 * place for place, letter in enumerate(reversed(name)))
    return length(number << 10 | version)


def module_data(name, version, *fields):
    return b"\xf7" + module_id(name, version) + module_fields([1, fields]) + b"\0"


def module_key(key, name, version, *fields):
    return b"\x07" + sized(key) + module_id(name, version) + module_fields(fields) + b"\0"


def rdb(before_keys=b"", after_keys=b""):
    """The file has the hashes k0 to k2 with a number `n` in database 0, and a string in database 1."""
    hashes = b"".join(b"\x04" + sized(b"k%d" % n) + b"\x01" + sized(b"n") + sized(b"%d" % n) for n in range(3))
    other = b"\xfe\x01\x00" + sized(b"other") + sized(b"value")
    return b"REDIS0010" + before_keys + b"\xfe\x00" + hashes + other + after_keys + b"\xff" + bytes(8)


def counted(items):
    return [len(items), *items]


def optional(text):
    return 0 if text is None else [1, text]


def field(name, kind, *parameters, options=0, path=None):
    return [name, optional(path), kind, options, -1, parameters]


def index(version, name, fields, on="HASH", prefixes=("",), condition=None, score=1.0, language=0, stop_words=None,
          synonyms=None, aliases=()):
    flags = 0x53 | (0 if stop_words is None else 0x8) | (0 if synonyms is None else 0x100)
    rule = [on, counted(prefixes), optional(condition), 0, 0, 0, score, language, [0] * (version >= 24)]
    lists = [counted(each) for each in (stop_words, synonyms) if each is not None]
    return [name, flags, counted(fields), rule, lists, -1, counted(aliases)]


def redisearch(version, *indexes):
    return module_data("ft_index0", version, counted(indexes))


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def message(fields):
    """Encodes a protocol buffer from a dict by field number. A list is a repeated field."""
    def encode(number, value):
        if isinstance(value, list):
            return b"".join(encode(number, each) for each in value)
        if isinstance(value, int):
            return varint(number << 3) + varint(value)
        if isinstance(value, float):
            return varint(number << 3 | 1) + struct.pack("<d", value)
        content = message(value) if isinstance(value, dict) else value.encode()
        return varint(number << 3 | 2) + varint(len(content)) + content

    return b"".join(encode(*each) for each in fields.items())


def valkey_search(*schemas):
    contents = [message({1: 1}), message({1: "a chunk"}), message({1: ""}), b""]
    sections = [[message({1: 1, 2: 2, 3: schema}), contents, contents] for schema in schemas]
    return module_data("Vk-Search", 1, 0x10000, counted([*sections, message({1: 2, 4: {}})]))
