#!/usr/bin/env python3
"""--import --follow gives its target the source's search indexes, and exits with 0 only if they are complete.

The target is a Quorate, because Debian has no current search module. Its user may not run INFO, so the tool takes it
for a Redis."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.replication_case import call, url
from harness.waiting import wait_until
from migration.moving_back_test import FOLLOWING, Follower, MovingBackCase
from search.search_case import keys_of, pairs, run


class MovingOut(MovingBackCase):
    def setUp(self):
        super().setUp()
        self.source, self.target = self.node(), self.node()
        run(self.source, "FT.CREATE i SCHEMA t TEXT", "FT.ALIASADD nick i", "HSET k t word n 1")
        run(self.target, "ACL SETUSER tool on >secret ~* +@all -info")

    def start_tool(self):
        follower = Follower(self, url(self.source), url(self.target, "tool:secret@"))
        follower.wait_for(FOLLOWING)
        wait_until("the alias", lambda: isinstance(call(self.target, "FT.INFO", "nick"), list), details=follower.log)
        return follower

    def test_an_older_definition_is_replaced_and_other_indexes_stay(self):
        run(self.target, "FT.CREATE i SCHEMA n NUMERIC", "FT.CREATE own SCHEMA n NUMERIC")
        self.assertEqual(self.start_tool().stop(), 0)
        self.assertEqual(keys_of(self.target, "word", "nick"), ["k"])
        self.assertEqual(keys_of(self.target, "@n:[1 1]", "own"), ["k"])

    def test_changes_arrive_as_the_commands_of_clients(self):
        run(self.target, "ACL SETUSER tool -ft._createifnx -ft._dropindexifx -ft._aliasdelifx")
        follower = self.start_tool()
        run(self.source, "FT.ALIASADD second i", "FT.ALTER i SCHEMA ADD n NUMERIC", "FT.ALIASDEL nick",
            "FT.CREATE j SCHEMA t TAG", "FT.ALIASADD third j", "FT.DROPINDEX j")
        self.assertEqual(follower.stop(), 0, follower.log())
        self.assertEqual(keys_of(self.target, "word @n:[1 1]", "second"), ["k"])
        self.assertEqual(run(self.target, "FT._LIST"), ["i"])
        self.assertIn("Unknown index name", call(self.target, "FT.INFO", "nick"))

    def test_a_refused_drop_fails_the_import(self):
        follower = self.start_tool()
        run(self.target, "ACL SETUSER tool -ft.dropindex -ft._dropindexifx")
        run(self.source, "FT.ALTER i SCHEMA ADD n NUMERIC")
        self.assertEqual(follower.stop(), 1, follower.log())
        self.assertIn('Not dropped: the search index "i": NOPERM', follower.log())

    def test_a_new_copy_restores_lost_indexes_and_drops_those_of_missed_commands(self):
        run(self.source, "FT.CREATE doomed SCHEMA t TAG")
        follower = self.start_tool()
        run(self.target, "FT.DROPINDEX i", "CLIENT KILL USER tool")
        run(self.source, "FT.DROPINDEX doomed")
        follower.wait_for(FOLLOWING, 2)
        self.assertEqual(follower.stop(), 0, follower.log())
        self.assertEqual(run(self.target, "FT._LIST"), ["i"])

    def test_a_stop_waits_until_the_target_has_built_its_indexes(self):
        follower = self.start_tool()
        text = " ".join(f"word{n}" for n in range(200))
        run(self.source, *[("HSET", n, "body", text) for n in range(10000)])
        run(self.source, "FT.CREATE large SCHEMA body TEXT")
        self.assertEqual(follower.stop(), 0, follower.log())
        self.assertEqual(int(pairs(run(self.target, "FT.INFO large"))["indexing"]), 0)


if __name__ == "__main__":
    compat_case.main()
