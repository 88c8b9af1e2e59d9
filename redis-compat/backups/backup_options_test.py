#!/usr/bin/env python3
"""A backup has users and search indexes, can be listed and verified without a server, and is private.
Needs redis-server and redis-check-aof."""

import datetime
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import BASE, INCREMENTS, REDIS, Backup, BackupCase, utc
from harness import compat_case, regions
from harness.region_case import RegionCase
from harness.replication_case import call
from harness.server import free_port
from harness.waiting import wait_until

INDEX = ("FT.CREATE", "people", "PREFIX", 1, "person:", "SCHEMA", "city", "TAG")


def inspect(action, folder):
    """Returns the exit status, the runs of seconds as pairs of times, and all that the tool has printed."""
    done = subprocess.run([compat_case.binary(), action, folder], capture_output=True, text=True, timeout=120)
    return done.returncode, re.findall(r"(?m)^(\S+Z) to (\S+Z)", done.stdout), done.stdout + done.stderr


def logs_in(server, user, password):
    return call(server, "AUTH", user, password) == b"OK"


def found_in(server, index, city):
    reply = call(server, "FT.SEARCH", index, f"@city:{{{city}}}", "NOCONTENT")
    return sorted(reply[1:]) if isinstance(reply, list) else reply


class Inspection(BackupCase):
    """These cases share a backup that has stopped. The key `n` is 0, 1 and 2 in `seconds`."""

    @classmethod
    def setUpClass(cls):
        cls.addClassCleanup(os.umask, os.umask(0o022))
        owner = cls()
        cls.addClassCleanup(owner.doCleanups)
        cls.server = owner.node()
        call(cls.server, "SET", "n", 0)
        cls.backup = Backup(owner, cls.server)
        cls.seconds = []
        for number in range(3):
            call(cls.server, "SET", "n", number)
            cls.seconds.append(cls.backup.next_second())
        assert cls.backup.stop() == 0, cls.backup.log()
        (cls.generation,) = cls.backup.generations()

    def damaged(self, name, change):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        file = pathlib.Path(shutil.copytree(self.generation, f"{folder}/{self.generation.name}"), name)
        file.write_bytes(change(file.read_bytes()))
        return folder

    def restored_number(self, time):
        call(self.server, "DEL", "n")
        self.assert_restored(self.backup.restore(self.server, "--until", time))
        return int(call(self.server, "GET", "n"))

    def test_the_listed_times_can_be_restored(self):
        for action in ("--list-backup", "--verify-backup"):
            status, runs, said = inspect(action, self.backup.folder)
            self.assertEqual(status, 0, said)
            self.assertEqual((runs[0][0], runs[-1][1]), (utc(self.backup.seconds()[0]), utc(self.backup.seconds()[-1])))
            self.assertEqual(inspect(action, self.backup.root)[:2], (1, []))
        self.assertEqual([self.restored_number(time) for time in (runs[0][0], runs[-1][1])], [0, 2])

    def test_damage_is_named_and_the_times_before_it_are_listed(self):
        def flip(at):
            return lambda data: data[:at] + bytes([data[at] ^ 1]) + data[at + 1:]

        points = self.backup.points(self.generation)
        at = points[self.seconds[1]] + 5
        for name, change, last_intact, changes_the_size in [
            (INCREMENTS, flip(at), [utc(self.seconds[1])], False),
            (INCREMENTS, lambda data: data[:at], [utc(self.seconds[1])], True),
            (BASE, flip(12), [], False),
            (BASE, lambda data: data[:-1], [], True),
        ]:
            folder = self.damaged(name, change)
            for action, notices in (("--verify-backup", True), ("--list-backup", changes_the_size)):
                with self.subTest(action, file=name, changes_the_size=changes_the_size):
                    status, runs, said = inspect(action, folder)
                    self.assertEqual((status, name in said), (int(notices), notices), said)
                    self.assertEqual([last for _, last in runs[-1:]], last_intact if notices else [utc(max(points))])

    def test_until_takes_the_forms_of_iso_8601(self):
        time = datetime.datetime.fromtimestamp(self.seconds[1], datetime.timezone.utc)
        east, west = (time.astimezone(datetime.timezone(datetime.timedelta(minutes=n))) for n in (120, -330))
        for text in (f"{time:%Y-%m-%dT%H:%M:%S}.999Z", f"{time:%Y%m%dT%H%M%S}.002Z", f"{time:%Y-%m-%d %H:%M:%S}",
                     f"{east:%Y-%m-%d %H:%M:%S%z}", f"{east:%Y-%m-%dT%H:%M:%S}+02", west.isoformat()):
            self.assertEqual(self.restored_number(text), 1, text)
        self.assertEqual(self.restored_number(self.generation.name), 0)
        too_early = self.backup.restore(self.server, "--until", "2001-03-01 16:05+0200")
        self.assert_refused(too_early, "2001-03-01T14:05:00Z")
        for text in ("yesterday", "2026-13-01T00:00:00Z", f"{utc(self.seconds[1])}x"):
            self.assert_refused(self.backup.restore(self.server, "--until", text), "--until needs")

    def test_a_pattern_without_matches_fails(self):
        call(self.server, "SET", "cart:1", "live")
        self.assert_refused(self.backup.restore(self.server, "--match", "cart:*"), "cart:*")
        self.assert_refused(self.backup.restore(self.server, "--match", "card:*", "--delete"), "card:*")
        self.assertEqual(call(self.server, "GET", "cart:1"), b"live")
        # With --delete, a live key that the backup lacks is a match.
        self.assert_restored(self.backup.restore(self.server, "--match", "cart:*", "--delete"))
        self.assertIsNone(call(self.server, "GET", "cart:1"))

    def test_others_cannot_read_the_files(self):
        self.assertEqual(call(self.server, "SAVE"), b"OK")
        files = [path for root in (self.backup.folder, self.server.directory) for path in pathlib.Path(root).rglob("*")
                 if path.is_file() and path.stat().st_size > 0]
        self.assertLessEqual({BASE, INCREMENTS, "dump.rdb"}, {path.name for path in files})
        self.assertEqual([path for path in files if path.stat().st_mode & 0o007], [])


class UsersAndIndexes(BackupCase, RegionCase):
    def test_users_are_restored_on_request_as_they_were_in_that_second(self):
        node = self.node()
        call(node, "ACL", "SETUSER", "app", "on", ">first", "~app:*", "+get")
        call(node, "SET", "n", 1)
        backup = Backup(self, node)
        before = backup.next_second()
        (generation,) = backup.generations()
        call(node, "ACL", "SETUSER", "app", "resetpass", ">second")
        call(node, "ACL", "SETUSER", "late", "on", ">third")
        wait_until("the new users", lambda: any("late" in file.read_text() for file in generation.glob("users-*.acl")))
        after = backup.next_second()
        self.assertEqual(backup.stop(), 0)

        target = self.node()
        self.assert_restored(backup.restore(target, "--until", before))
        self.assertEqual(call(target, "ACL", "USERS"), [b"default"])
        call(target, "SET", "n", "live")
        self.assert_restored(backup.restore(target, "--until", before, "--users-only"))
        self.assertEqual((call(target, "ACL", "USERS"), call(target, "GET", "n")), ([b"app", b"default"], b"live"))
        self.assertEqual([logs_in(target, "app", password) for password in ("first", "second")], [True, False])
        self.assert_restored(backup.restore(target, "--until", after, "--users"))
        self.assertEqual((call(target, "ACL", "LIST"), call(target, "GET", "n")), (call(node, "ACL", "LIST"), b"1"))

        newest = next(file for file in generation.glob("users-*.acl") if "late" in file.read_text())
        self.assertNotIn("third", newest.read_text())
        self.assertTrue(logs_in(self.start(REDIS, options=[("aclfile", newest)]), "late", "third"))

    def test_indexes_are_restored_into_quorate_and_skipped_by_a_redis_without_search(self):
        node = self.node()
        call(node, *INDEX)
        call(node, "HSET", "person:1", "city", "oslo")
        backup = Backup(self, node)
        backup.next_second()
        with node.connect() as connection:
            connection.pipeline([("FT.CREATE", "late", "SCHEMA", "city", "TAG"), ("FT.ALIASADD", "folk", "people"),
                                 ("FT.CREATE", "dropped", "SCHEMA", "n", "TAG"), ("FT.DROPINDEX", "dropped"),
                                 ("HSET", "person:2", "city", "oslo")])
        second = backup.next_second()
        self.assertEqual(backup.stop(), 0)
        people = [b"person:1", b"person:2"]
        with self.redis_at(backup, second) as redis:
            self.assertEqual(sorted(call(redis, "KEYS", "*")), people)
        target = self.node()
        self.assert_restored(backup.restore(target))
        self.assertCountEqual(call(target, "FT._LIST"), [b"people", b"late"])
        for index in ("people", "late", "folk"):
            wait_until(index, lambda: found_in(target, index, "oslo") == people)

    def test_a_flush_in_a_linked_region_is_undone_with_its_indexes(self):
        eu, us = self.region("eu"), self.region("us")
        regions.link(eu, us)
        for command in (INDEX, ("FT.ALIASADD", "folk", "people"), ("HSET", "person:1", "city", "oslo")):
            eu.call(*command)
        backup = Backup(self, eu.node())
        second = backup.next_second()
        self.assertEqual(eu.call("FLUSHALL"), b"OK")
        self.assert_restored(backup.restore(eu.node(), "--until", second, "--match", "person:*"))
        self.assertEqual(eu.call("FT._LIST"), [])
        for _ in range(2):  # The second restore finds the index and the alias.
            self.assert_restored(backup.restore(eu.node(), "--until", second, "--match", "*"))
            wait_until("the index", lambda: found_in(eu.node(), "folk", "oslo") == [b"person:1"])
        us.call(*INDEX)  # Each region needs its own definition.
        self.assert_equal_regions(eu, us)


class Health(BackupCase):
    def test_is_ready_while_restore_points_arrive(self):
        node, port = self.node(), free_port()
        backup = Backup(self, node, "--bind", "127.0.0.1", "--http-port", str(port))

        def status(path):
            try:
                with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
                    return response.status
            except urllib.error.HTTPError as error:
                return error.code

        backup.next_second()
        self.assertEqual([status(path) for path in ("/readyz", "/healthz", "/metrics")], [200, 200, 404])
        node.stop()
        wait_until("an old restore point", lambda: status("/readyz") == 503, 60, 0.2)
        self.assertEqual(status("/healthz"), 200)
        node.start()
        wait_until("a new restore point", lambda: status("/readyz") == 200, details=backup.log)
        self.assertEqual(backup.stop(), 0)


if __name__ == "__main__":
    compat_case.main()
