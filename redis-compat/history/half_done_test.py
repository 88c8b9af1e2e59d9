#!/usr/bin/env python3
"""A lone node that is killed or loses power leaves no transaction half done."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module
from harness.waiting import wait_until

ENDLESS_TRANSFER = """
redis.call('DECRBY', KEYS[1], 10)
if #ARGV > 0 then redis.call(unpack(ARGV)) end
while true do end"""
KEYS = [f"key{i}" for i in range(16)]  # on both threads


class HalfDone(unittest.TestCase):
    def test_a_kill_undoes_a_script_that_has_yielded(self):
        options = [("busy-reply-threshold", "50")]
        server = self.enterContext(server_module.Server(compat_case.binary(), threads=1, options=options))
        with server.connect() as connection:
            connection.call("EVAL", "for i = 1, 50000 do redis.call('SET', i, i) end", 0)
            connection.call("SET", "account", 100)
        for call in ((), ("KEYS", "none*"), ("TS.QUERYINDEX", "a=b"), ("FLUSHALL",)):
            with server.connect() as connection, server.connect() as other:
                connection.send("EVAL", ENDLESS_TRANSFER, 1, "account", *call)
                wait_until("busy", lambda other=other: "BUSY" in str(other.call("PING")))
                server.kill()
            server.start()
            with server.connect() as connection:
                self.assertEqual(connection.pipeline([("GET", "account"), ("DBSIZE",)]), [b"100", 50001], call)

    def test_a_journal_that_lacks_its_part_undoes_the_other_part(self):
        for lost in (0, 1):
            server = self.enterContext(server_module.Server(compat_case.binary(), threads=2))
            with server.connect() as connection:
                connection.call("MSET", *(word for key in KEYS for word in (key, "old")))
                connection.call("WAITAOF", 1, 0, 0)
                journal = sorted(pathlib.Path(server.directory).rglob(f"journal-*-{lost:016x}-*.qj"))[0]
                synced = journal.read_bytes()
                connection.call("MSET", *(word for key in KEYS for word in (key, "new")))
                connection.pipeline([("APPEND", key, "er") for key in KEYS])
                server.kill()
            journal.write_bytes(synced)
            for _ in range(2):  # The second start finds what the first has left.
                server.start()
                with server.connect() as connection:
                    self.assertEqual(set(connection.call("MGET", *KEYS)), {b"old"})
                server.kill()


if __name__ == "__main__":
    compat_case.main()
