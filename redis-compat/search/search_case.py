"""What the tests of search share."""

import shlex
import struct

from harness import wire


def blob(*components, kind="f"):
    return struct.pack(f"<{len(components)}{kind}", *components)


def decoded(reply):
    if isinstance(reply, list):
        return [decoded(each) for each in reply]
    if isinstance(reply, dict):
        return {decoded(name): decoded(value) for name, value in reply.items()}
    return reply.decode(errors="replace") if isinstance(reply, bytes) else reply


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def send(connection, line, *more):
    """Sends a line that is quoted as in a shell, and returns the reply with its bytes decoded."""
    return decoded(connection.call(*shlex.split(line), *more))


def run(server, *lines):
    """Sends the lines, or tuples of arguments, and returns the last reply. No reply may be an error."""
    with server.connect() as connection:
        replies = []
        for first in range(0, len(lines), 500):
            replies += connection.pipeline([shlex.split(each) if isinstance(each, str) else each
                                            for each in lines[first:first + 500]])
    errors = [reply for reply in replies if isinstance(reply, wire.ReplyError)]
    assert not errors, errors[:3]
    return decoded(replies[-1])


def keys_of(server, query, index="i", *options):
    """Returns the sorted keys of all matches."""
    total, *keys = run(server, ("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 1_000_000, *options))
    assert total == len(keys), (total, len(keys))
    return sorted(keys)
