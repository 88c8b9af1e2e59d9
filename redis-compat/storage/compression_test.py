#!/usr/bin/env python3
"""Compressed values as clients and operators see them: the same replies, less memory, on one node
and on three, and after a kill."""

import json
import pathlib
import random
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import cluster as cluster_module
from harness import server as server_module
from harness.operating_case import DISKLESS
from harness.waiting import wait_until
from replies import random_test

SESSIONS = 3000
WITHIN_S = 30
AT_ONCE = ("value-compression-delay", "0")
RANDOM_COMMANDS = 3000
COMMANDS_PER_REST = 20


def sessions(count):
    chance = random.Random(1)
    cookie = {"originalMaxAge": 86400000, "secure": True, "httpOnly": True, "sameSite": "lax"}
    return {
        f"sess:{number}": json.dumps(
            {
                "cookie": cookie,
                "passport": {"user": f"{chance.getrandbits(96):024x}"},
                "returnTo": "/account/settings/privacy",
                "visits": chance.randrange(500),
            }
        ).encode()
        for number in range(count)
    }


def options_for(compression):
    """None stands for the default."""
    return [AT_ONCE] + ([("value-compression", compression)] if compression else [])


def nodes_of(server):
    return getattr(server, "nodes", [server])


def wait_for(server, field, holds):
    """Until that is true of the field of INFO on every node."""

    def figures():
        return [int(node.info("memory")[field]) for node in nodes_of(server)]

    wait_until(field, lambda: all(map(holds, figures())), WITHIN_S, 0.002, figures)


def rest(server):
    """Until all values are compressed, small collections included."""
    for node in nodes_of(server):
        before = node.checkpoints_completed()
        with node.connect() as connection:
            connection.call("BGREWRITEAOF")
        wait_until("a checkpoint", lambda: node.checkpoints_completed() != before, WITHIN_S, 0.002)
    wait_for(server, "compression_waiting_values", lambda values: values == 0)


class RestingCommands(random_test.Commands):
    """Random commands, of which each batch finds all values compressed."""

    def __init__(self, server, *arguments):
        super().__init__(*arguments)
        self._server = server
        self._drawn = 0
        self.compressed = 0

    def next(self):
        if self._drawn % random_test.BATCH == 0:
            rest(self._server)
            self.compressed += int(nodes_of(self._server)[0].info("memory")["compressed_values"])
        self._drawn += 1
        return super().next()


class OneNode(unittest.TestCase):
    def start(self, compression):
        options = options_for(compression)
        return self.enterContext(
            server_module.Server(compat_case.binary(), threads=2, options=options)
        )

    def write_sessions(self, server):
        values = sessions(SESSIONS)
        with server.connect() as connection:
            connection.pipeline([("SET", key, value) for key, value in values.items()])
        for node in nodes_of(server):
            with node.connect() as connection:
                connection.call("CONFIG", "SET", "value-compression", "yes")
        wait_for(server, "compressed_values", lambda count: count > SESSIONS * 0.8)
        rest(server)
        return values

    def check(self, server, values):
        for node in nodes_of(server):
            with node.connect() as connection:
                found = connection.pipeline([("GET", key) for key in values])
            self.assertEqual(found, list(values.values()))

    def test_values_shrink_and_survive_a_kill(self):
        server = self.start("no")
        values = self.write_sessions(server)
        plain_bytes = sum(map(len, values.values()))
        wait_for(server, "compression_saved_memory", lambda saved: saved > plain_bytes / 2)
        self.check(server, values)
        rest(server)
        server.kill()
        server.start()
        self.check(server, values)
        wait_for(server, "compressed_values", lambda count: count > SESSIONS * 0.8)

    def test_tiny_collections_shrink_and_survive_a_kill(self):
        server = self.start("yes")
        writes_and_reads = {
            ("HSET", "hash", "b", 1, "a", 2, "c", 3): ("HGETALL", "hash"),
            ("SADD", "set", "a", "b", "c"): ("SMISMEMBER", "set", "a", "b", "c", "d"),
            ("ZADD", "ranks", 3, "a", 2, "b", 1, "c"): ("ZRANGE", "ranks", 0, -1, "WITHSCORES"),
            ("LPUSH", "list", "a", "b", "c"): ("LRANGE", "list", 0, -1),
            ("PEXPIREAT", "set", 4_000_000_000_000): ("PEXPIRETIME", "set"),
        }
        writes, reads = list(writes_and_reads), list(writes_and_reads.values())
        with server_module.Server("redis-server") as reference, reference.connect() as connection:
            expected = connection.pipeline(writes + reads)[len(writes) :]
        with server.connect() as connection:
            connection.pipeline(writes)
        for _ in range(2):
            wait_for(server, "compressed_values", lambda count: count >= 4)
            for node in nodes_of(server):
                with node.connect() as connection:
                    self.assertEqual(connection.pipeline(reads), expected)
                    self.assertLessEqual(connection.call("MEMORY", "USAGE", "hash"), 56)
            rest(server)
            server.kill()
            server.start()

    def test_the_default_compresses_when_memory_gets_short(self):
        server = self.start(None)
        values = sessions(SESSIONS)
        with server.connect() as connection:
            self.assertIn(b"auto", connection.call("CONFIG", "GET", "value-compression"))
            connection.pipeline([("SET", key, value) for key, value in values.items()])
        rest(server)
        for node in nodes_of(server):
            self.assertEqual(int(node.info("memory")["compressed_values"]), 0)
        for node in nodes_of(server):
            with node.connect() as connection:
                connection.call("CONFIG", "SET", "maxmemory", "6mb")
        wait_for(server, "compressed_values", lambda count: count > SESSIONS * 0.8)
        self.check(server, values)

    def test_bad_settings_are_refused(self):
        with self.start("yes").connect() as connection:
            before = connection.call("CONFIG", "GET", "value-compression*")
            for name, value in (("", "zstd"), ("-delay", -1), ("-delay", "soon")):
                reply = connection.call("CONFIG", "SET", "value-compression" + name, value)
                self.assertIn("CONFIG SET failed", str(reply))
            self.assertEqual(connection.call("CONFIG", "GET", "value-compression*"), before)

    def test_a_value_leaves_as_it_came(self):
        server = self.start("no")
        key, value = list(sessions(SESSIONS).items())[-1]
        with server.connect() as connection:
            connection.call("SET", key, value)
            dump, usage = connection.call("DUMP", key), connection.call("MEMORY", "USAGE", key)
            self.write_sessions(server)
            self.assertLess(connection.call("MEMORY", "USAGE", key), usage * 0.7)
            self.assertEqual(connection.call("DUMP", key), dump)
            self.assertEqual(connection.call("STRLEN", key), len(value))
            self.assertEqual(connection.call("GETRANGE", key, 5, 20), value[5:21])
            self.assertEqual(connection.call("APPEND", key, "!"), len(value) + 1)
            self.assertEqual(connection.call("GET", key), value + b"!")

    def test_flushall_removes_dictionaries(self):
        server = self.start("no")
        self.write_sessions(server)
        wait_for(server, "compression_dictionaries", lambda count: count > 0)
        with server.connect() as connection:
            self.assertEqual(connection.call("FLUSHALL"), b"OK")
        wait_for(server, "compression_dictionaries", lambda count: count == 0)

    def test_replies_are_those_of_redis(self):
        server = self.start("always")
        reference = self.enterContext(server_module.Server("redis-server"))
        lines = random_test.known_lines(reference)
        commands = RestingCommands(server, 1, lines, random_test.WHOLE)
        random_test.BATCH = COMMANDS_PER_REST
        self.assertIsNone(random_test.compare(server, reference, commands, RANDOM_COMMANDS, 2))
        self.assertGreater(commands.compressed, RANDOM_COMMANDS / COMMANDS_PER_REST * 3)


class Users(unittest.TestCase):
    """The values of the first tenant all contain a token, which the second one tries to guess."""

    TOKEN, OTHER_TOKEN = (random.Random(seed).randbytes(24).hex() for seed in (1, 2))

    def start(self, options=()):
        options = [*options_for("yes"), *options]
        return self.enterContext(server_module.Server(compat_case.binary(), threads=2, options=options))

    @staticmethod
    def value(number, token):
        return json.dumps({"user": number, "upstream": "https://billing.example.com/v2/invoices", "token": token})

    def write_tokens(self, server, db=0):
        with server.connect() as connection:
            connection.call("SELECT", db)
            connection.pipeline([("SET", f"tenant:1:{n}", self.value(n, self.TOKEN)) for n in range(SESSIONS)])
        wait_for(server, "compression_waiting_values", lambda values: values == 0)

    def write_guesses(self, server):
        with server.connect() as connection:
            connection.call("SET", "tenant:2:right", self.value(1, self.TOKEN))
            connection.call("SET", "tenant:2:wrong", self.value(1, self.OTHER_TOKEN))

    def set_users(self, server, **rules):
        with server.connect() as connection:
            for name, rule in rules.items():
                self.assertEqual(connection.call("ACL", "SETUSER", name, "reset", "+@all", *rule.split()), b"OK")

    def reveals_token(self, server):
        """For each node, whether the right guess is smaller there."""
        wait_for(server, "compression_waiting_values", lambda values: values == 0)
        reveals = []
        for node in nodes_of(server):
            with node.connect() as connection:
                sizes = [connection.call("MEMORY", "USAGE", f"tenant:2:{guess}") for guess in ("right", "wrong")]
            reveals.append(sizes[0] < sizes[1])
        return reveals

    def test_a_size_reveals_nothing_of_other_patterns_even_after_a_kill(self):
        server = self.start()
        self.write_tokens(server)
        self.write_guesses(server)
        self.assertNotIn(False, self.reveals_token(server), "without users the keys share a dictionary")
        users = {"first": "~tenant:1:*", "second": "~other (+@all ~tenant:2:*)"}
        self.set_users(server, **users)
        wait_until("the sizes are equal", lambda: True not in self.reveals_token(server), WITHIN_S, 0.01)
        self.write_guesses(server)
        self.assertNotIn(True, self.reveals_token(server))
        rest(server)
        server.kill()
        server.start()
        if len(nodes_of(server)) == 1:  # As in Redis, a lone node forgets ACL SETUSER.
            self.set_users(server, **users)
        wait_for(server, "compressed_values", lambda count: count > SESSIONS / 2)
        self.write_guesses(server)
        self.assertNotIn(True, self.reveals_token(server))

    def test_a_size_reveals_nothing_to_a_user_who_may_only_write(self):
        server = self.start()
        self.set_users(server, writer="%R~* %W~tenant:*")
        self.write_tokens(server)
        self.write_guesses(server)
        self.assertNotIn(False, self.reveals_token(server), "this user may read the token")
        self.set_users(server, writer="%W~tenant:*")
        self.write_guesses(server)
        wait_until("the sizes are equal", lambda: True not in self.reveals_token(server), WITHIN_S, 0.01)

    def test_databases_share_no_dictionary_and_one_goes_with_its_values_without_a_disk(self):
        server = self.start(DISKLESS)
        self.write_tokens(server, db=1)
        self.write_guesses(server)
        self.assertNotIn(True, self.reveals_token(server))
        self.write_tokens(server)
        wait_for(server, "compression_dictionaries", lambda count: count == 2)
        with server.connect() as connection:
            connection.call("FLUSHDB")
            wait_for(server, "compression_dictionaries", lambda count: count == 1)
            connection.call("SELECT", 1)
            self.assertEqual(connection.call("GET", "tenant:1:2999"), self.value(2999, self.TOKEN).encode())


class UsersOnThreeNodes(Users):
    def start(self, options=()):
        options = [*options_for("yes"), *options]
        return self.enterContext(cluster_module.Cluster(compat_case.binary(), 3, options=options))


class ThreeNodes(OneNode):
    def start(self, compression):
        options = options_for(compression)
        return self.enterContext(cluster_module.Cluster(compat_case.binary(), 3, options=options))


if __name__ == "__main__":
    compat_case.main()
