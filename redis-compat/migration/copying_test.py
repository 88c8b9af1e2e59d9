#!/usr/bin/env python3
"""quorate-server --import copies all keys of a Redis that cannot be followed, and --compare names the
keys in which two servers differ. Exit status 0 means complete, or equal."""

import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import authority as authority_module
from harness import server as server_module
from harness.load_generator import LoadGenerator
from harness.replication_case import Load, ReplicationCase, call, contents_of, url
from harness.waiting import wait_until

SLOTS = 16384
LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"


def run_all(server, *commands):
    with server.connect() as connection:
        return connection.pipeline(commands)


def repeating(server, *command):
    """A client sends the command again and again until the end of the block."""
    call(server, *command)
    return LoadGenerator([server], lambda client: client.connection.call(*command), pause_s=0.001)


class CopyingCase(ReplicationCase):
    redis_binary = "redis-server"

    def redis(self, **arguments):
        return self.start(self.redis_binary, **arguments)

    def run_tool(self, *arguments):
        """(exit status, what it says)"""
        command = [compat_case.binary(), *map(str, arguments)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        return done.returncode, done.stdout + done.stderr

    def copy(self, source, target, *more):
        status, said = self.run_tool("--import", url(source), url(target), *more)
        self.assertEqual(status, 0, said)
        return said

    def assert_succeeds(self, *arguments):
        status, said = self.run_tool(*arguments)
        self.assertEqual(status, 0, said)

    def assert_fails(self, arguments, *reasons):
        status, said = self.run_tool(*arguments)
        self.assertEqual(status, 1, said)
        for reason in reasons:
            self.assertIn(reason, said)

    def redis_cluster(self, ranges, options=(), one_port=False):
        """A master for each (first slot, last slot), or without slots for None. With `one_port` each
        has another loopback address."""
        nodes = []
        for number, slots in enumerate(ranges):
            host = f"127.0.0.{number + 1 if one_port else 1}"
            bus_port = server_module.free_port()
            own = [("cluster-enabled", "yes"), ("cluster-port", bus_port), ("cluster-announce-ip", host)]
            own += [("protected-mode", "no"), *options]
            node = server_module.Server(self.redis_binary, host=host, options=own)
            self.addCleanup(node.close)
            if one_port and nodes:
                node.port = nodes[0].port
            nodes.append(node.start())
            if slots:
                self.assertEqual(call(node, "CLUSTER", "ADDSLOTSRANGE", *slots), b"OK")
            call(node, "CLUSTER", "SET-CONFIG-EPOCH", number + 1)
            for earlier in nodes[:-1]:
                call(earlier, "CLUSTER", "MEET", host, node.port, bus_port)

        def is_formed(node):
            members = call(node, "CLUSTER", "NODES").count(b"master")
            return members == len(nodes) and b"cluster_state:ok" in call(node, "CLUSTER", "INFO")

        wait_until("the cluster", lambda: all(map(is_formed, nodes)))
        return nodes

    def fill_cluster(self, nodes, keys):
        replies = [run_all(node, *[("SET", f"k{i}", i) for i in range(keys)]) for node in nodes]
        self.assertEqual(sum(each.count(b"OK") for each in replies), keys)

    def contents(self, server):
        with server.connect() as connection:
            return contents_of(connection)

    def fill(self, server):
        with Load(server) as load:
            load.wait_for_writes(300)


class Copying(CopyingCase):
    def test_everything_arrives(self):
        source = self.redis()
        self.fill(source)
        expected = self.contents(source)
        for target in (self.node(), self.cluster()):
            self.copy(source, target)
            found = self.contents(target)
            self.assertEqual(found.keys(), expected.keys())
            for key, value in expected.items():
                self.assertEqual(found[key][0], value[0], key)
                self.assertLess(abs(found[key][1] - value[1]), 2000, key)
            status, said = self.run_tool("--compare", url(source), url(target))
            self.assertEqual(status, 0, said)

    def test_what_changes_meanwhile(self):
        source, target = self.redis(), self.node()
        with source.connect() as connection:
            connection.pipeline([("SET", f"k{i}", "v" * 100) for i in range(20000)])
            with subprocess.Popen(
                [compat_case.binary(), "--import", url(source), url(target), "--rate", "10000"],
                stdout=subprocess.PIPE,
            ) as tool:
                wait_until("half of the keys are copied", lambda: call(target, "DBSIZE") >= 10000)
                connection.pipeline([("APPEND", f"k{i}", "more") for i in range(0, 20000, 40)])
                connection.pipeline([("DEL", f"k{i}") for i in range(1, 20000, 40)])
                said = tool.communicate()[0].decode()
        self.assertEqual(self.contents(source), self.contents(target))
        self.assertRegex(said, "had changed and were copied again, [1-9][0-9]* had gone")

    def test_a_source_that_gives_no_dumps(self):
        source, target = self.redis(), self.node()
        self.fill(source)
        with source.connect() as connection:
            connection.call("ACL", "SETUSER", "reader", "on", ">a:b@c", "~*", "+@all", "-dump")
        status, said = self.run_tool("--import", url(source, "reader:a%3Ab%40c@"), url(target))
        self.assertEqual(status, 0, said)
        expected, found = self.contents(source), self.contents(target)
        self.assertEqual(found.keys(), expected.keys())
        for (database, key), (value, _) in expected.items():
            self.assertEqual(found[database, key][0], value, key)

    def test_without_dump_nothing_is_dropped(self):
        """The source is a Quorate, because fields do not expire in Redis 7.0."""
        source, target = self.node(), self.node()
        run_all(
            source,
            ("ACL", "SETUSER", "reader", "on", ">p", "~*", "+@all", "-dump"),
            ("ACL", "SETUSER", "less", "on", ">p", "~*", "+@all", "-dump", "-xinfo", "-hpexpiretime"),
            ("HSET", "hash", "lasts", 1, "expires", 2),
            ("HEXPIRE", "hash", 900, "FIELDS", 1, "expires"),
            ("XGROUP", "CREATE", "empty", "workers", "$", "MKSTREAM"),
            *[("XADD", "stream", f"{number}-1", "a", number) for number in range(1, 30)],
            ("XDEL", "stream", "29-1"),
            ("XGROUP", "CREATE", "stream", "workers", "0"),
            ("XREADGROUP", "GROUP", "workers", "me", "COUNT", 20, "STREAMS", "stream", ">"),
        )
        arguments = ("--import", url(source, "less:p@"), url(target))
        self.assert_fails(arguments, '"hash" in database 0: HPEXPIRETIME was', "3 keys could not be copied")
        self.assert_succeeds("--import", url(source, "reader:p@"), url(target))
        reads = [
            ("HPEXPIRETIME", "hash", "FIELDS", 2, "lasts", "expires"),
            ("XINFO", "GROUPS", "empty"),
            ("XINFO", "STREAM", "stream"),
            ("XPENDING", "stream", "workers"),
        ]
        self.assertEqual(run_all(target, *reads), run_all(source, *reads))
        self.assert_succeeds("--compare", url(source), url(target))

    def test_functions(self):
        source, target = self.redis(), self.cluster()
        call(source, "ACL", "SETUSER", "reader", "on", ">p", "~*", "+@all", "-function")
        self.assert_succeeds("--import", url(source, "reader:p@"), url(target.nodes[0]))
        call(source, "FUNCTION", "LOAD", LIBRARY)
        for action in ("--import", "--compare"):
            arguments = (action, url(source, "reader:p@"), url(target.nodes[0]))
            self.assert_fails(arguments, "the functions: ", "FUNCTION LIST was refused: NOPERM")
        comparison = ("--compare", url(source), url(target.nodes[1]))
        self.assert_fails(comparison, 'Differs: the function library "library"')
        self.copy(source, target.nodes[0])
        self.assertEqual(call(target.nodes[1], "FCALL", "one", 0), 1)
        self.assert_succeeds(*comparison)

    def test_an_unknown_type_is_named_and_the_rest_goes_on(self):
        """With DUMP gone and ECHO as TYPE, the type of each key is its name."""
        config = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "redis.conf"
        config.write_text('rename-command DUMP ""\nrename-command TYPE ""\nrename-command ECHO TYPE\n')
        source, target = self.redis(config_file=config), self.node()
        run_all(source, ("SET", "graphdata", 1), ("SET", "string", 1))
        reasons = ('"graphdata" in database 0', "the type graphdata is unknown")
        self.assert_fails(("--import", url(source), url(target)), *reasons, "1 keys could not be copied")
        self.assertEqual(call(target, "APPEND", "string", 2), 2)
        summary = "1 keys differ; 1 keys could not be compared"
        self.assert_fails(("--compare", url(source), url(target)), *reasons, summary)

    def test_a_user_without_info_and_a_password_alone(self):
        source, target = self.redis(password="secret"), self.node()
        call(source, "ACL", "SETUSER", "reader", "on", ">p", "~*", "+@all", "-@dangerous")
        run_all(source, ("SET", "a", 1), ("SELECT", 15), ("SET", "b", 2))
        self.assert_succeeds("--import", url(source, "reader:p@"), url(target))
        self.assertEqual(self.contents(source), self.contents(target))
        self.assert_succeeds("--compare", url(source, "secret@"), url(target, "needless@"))
        self.assert_succeeds("--compare", url(source, "reader@"), url(target), "--masterauth", "p")

    def test_a_key_that_is_written_all_the_time(self):
        source, target = self.redis(), self.node()
        both = (url(source), url(target))
        with repeating(source, "INCR", "busy"):
            self.assert_fails(("--compare", *both), 'Differs: "busy" in database 0')
            slowly = ("--rate", "1000")  # The writer gets its turn in each pass.
            run_all(source, *[("SET", f"k{i}", i) for i in range(1100)])
            self.assert_fails(("--import", *both, *slowly), 'Still being written: "busy"')
            call(target, "SET", "busy", -1)
            with repeating(target, "DECR", "busy"):
                self.assert_fails(("--compare", *both), 'Not compared: "busy"')
        self.assert_succeeds("--import", *both)
        self.assert_succeeds("--compare", *both)

    def test_hyperloglogs_are_compared_by_their_registers(self):
        source, target = self.redis(), self.node()
        for server in (source, target):
            run_all(server, ("PFADD", "counted", "a", "b"), ("PFADD", "dense", *range(50)))
        run_all(source, ("PFCOUNT", "counted"), ("PFDEBUG", "TODENSE", "dense"))
        for key in ("counted", "dense"):
            self.assertNotEqual(call(source, "GET", key), call(target, "GET", key))
        self.assert_succeeds("--compare", url(source), url(target))
        call(target, "PFADD", "counted", "c")
        self.assert_fails(("--compare", url(source), url(target)), 'Differs: "counted"', "1 keys differ")

    def test_a_source_over_tls(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        authority = authority_module.Authority(pathlib.Path(folder), "authority")
        certificate, key = authority.sign("redis")
        port = server_module.free_port()
        files = [("tls-cert-file", certificate), ("tls-key-file", key)]
        files += [("tls-ca-cert-file", authority.certificate), ("tls-auth-clients", "no")]
        source, target = self.redis(options=[("tls-port", port), *files]), self.node()
        with source.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(100)])
        command = ["--import", f"rediss://127.0.0.1:{port}", url(target)]
        status, said = self.run_tool(*command, "--tls-ca-cert-file", authority.certificate)
        self.assertEqual(status, 0, said)
        self.assertEqual(self.contents(source), self.contents(target))

    def test_tls_errors_name_their_cause(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        ours, other = (authority_module.Authority(folder, name) for name in ("ours", "other"))
        certificate, key = ours.sign("redis", "subjectAltName=DNS:localhost")
        port = server_module.free_port()
        trusting = ("--tls-ca-cert-file", ours.certificate)
        files = [("tls-cert-file", certificate), ("tls-key-file", key), ("tls-ca-cert-file", ours.certificate)]
        self.redis(options=[("tls-port", port), *files])
        target = self.node()
        client = ("--tls-client-cert-file", certificate, "--tls-client-key-file", key)
        distrusting = ("--tls-ca-cert-file", other.certificate, *client)
        for source, options, reason in [
            ("rediss://127.0.0.1", (*trusting, *client), "certificate is not valid for 127.0.0.1"),
            ("rediss://localhost", distrusting, "certificate is refused: self-signed certificate"),
            ("rediss://localhost", (*distrusting, "--tls-auth-clients", "no"), "certificate is refused"),
            ("rediss://localhost", trusting, "certificate"),
            ("redis://localhost", (), "use rediss://"),
        ]:
            self.assert_fails(("--import", f"{source}:{port}", url(target), *options), reason)
        self.assert_succeeds("--import", f"rediss://localhost:{port}", url(target), *trusting, *client)

    def test_the_nodes_of_a_cluster_may_share_a_certificate_for_its_name(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        authority = authority_module.Authority(folder, "authority")
        certificate, key = authority.sign("redis", "subjectAltName=DNS:localhost")
        port = server_module.free_port()
        options = [("tls-port", port), ("tls-cert-file", certificate), ("tls-key-file", key)]
        options += [("tls-auth-clients", "no"), ("tls-ca-cert-file", authority.certificate), ("tls-cluster", "yes")]
        self.fill_cluster(self.redis_cluster([(0, SLOTS - 1)], options), 10)
        target = self.node()
        trusting = ("--tls-ca-cert-file", authority.certificate)
        self.assert_succeeds("--import", f"rediss://localhost:{port}", url(target), *trusting)
        self.assertEqual(call(target, "DBSIZE"), 10)

    def test_a_cluster_that_announces_no_endpoints(self):
        target = self.node()
        for one_port, endpoint in [(False, "unknown-endpoint"), (True, "unknown-endpoint"), (True, "hostname")]:
            options = [("cluster-preferred-endpoint-type", endpoint)]
            nodes = self.redis_cluster([(0, 8191), (8192, SLOTS - 1)], options, one_port)
            self.fill_cluster(nodes, 100)
            call(target, "FLUSHALL")
            self.copy(nodes[0], target)
            self.assertEqual(call(target, "DBSIZE"), 100)
            self.assert_succeeds("--compare", url(nodes[0]), url(target))

    def test_a_slot_that_migrates_to_a_node_without_slots(self):
        old, new = self.redis_cluster([(0, SLOTS - 1), None])
        run_all(old, ("SET", "{a}moved", 1), ("SET", "{a}stays", 2))
        slot = call(old, "CLUSTER", "KEYSLOT", "a")
        call(new, "CLUSTER", "SETSLOT", slot, "IMPORTING", call(old, "CLUSTER", "MYID"))
        call(old, "CLUSTER", "SETSLOT", slot, "MIGRATING", call(new, "CLUSTER", "MYID"))
        self.assertEqual(call(old, "MIGRATE", new.host, new.port, "{a}moved", 0, 30000), b"OK")
        target = self.node()
        self.copy(old, target)
        self.assertEqual(call(target, "MGET", "{a}moved", "{a}stays"), [b"1", b"2"])
        self.assert_succeeds("--compare", url(old), url(target))
        call(target, "DEL", "{a}moved")
        self.assert_fails(("--compare", url(old), url(target)), 'Differs: "{a}moved"')

    def test_a_cluster_whose_slots_change_or_have_no_master(self):
        (node,) = self.redis_cluster([(0, SLOTS - 1)], [("cluster-require-full-coverage", "no")])
        self.fill_cluster([node], 2000)
        target = self.node()
        command = [compat_case.binary(), "--import", url(node), url(target), "--rate", "1000"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as tool:
            wait_until("the first key", lambda: call(target, "DBSIZE") > 0)
            self.assertEqual(call(node, "CLUSTER", "DELSLOTS", 0), b"OK")
            said = tool.communicate()[0]
        self.assertEqual(tool.returncode, 1, said)
        self.assertIn("slots moved during the scan", said)
        self.assert_fails(("--import", url(node), url(target)), "1 slots have no master")

    def test_a_cluster_is_read_node_by_node(self):
        nodes = self.redis_cluster([(n * SLOTS // 3, (n + 1) * SLOTS // 3 - 1) for n in range(3)])
        self.fill_cluster(nodes, 3000)
        target = self.node()
        self.copy(nodes[0], target)
        with target.connect() as connection:
            self.assertEqual(connection.call("DBSIZE"), 3000)
            status, said = self.run_tool("--compare", url(nodes[0]), url(target))
            self.assertEqual(status, 0, said)
            connection.pipeline([("SET", f"k{i}", "another") for i in range(9)])
            connection.call("SET", "only here", 1)
        status, said = self.run_tool("--compare", url(nodes[0]), url(target))
        self.assertIn("10 keys differ", said)
        self.assert_fails(("--compare", url(target), url(nodes[0])), "10 keys differ")

    def test_a_pattern_selects_keys_and_leaves_functions_alone(self):
        source, target = self.redis(), self.node()
        run_all(source, ("MSET", "user:1", 1, "user:2", 2, "other", 3), ("FUNCTION", "LOAD", LIBRARY))
        call(target, "MSET", "user:3", 3, "own", 4)
        both = (url(source), url(target), "--match", "user:*")
        self.assert_succeeds("--import", *both)
        self.assert_fails(("--compare", *both), 'Differs: "user:3"', "1 keys differ")
        self.assert_succeeds("--import", *both, "--delete")
        self.assert_succeeds("--compare", *both)
        self.assertEqual(sorted(call(target, "KEYS", "*")), [b"own", b"user:1", b"user:2"])
        self.assertEqual(call(target, "FUNCTION", "LIST"), [])

    def test_delete_removes_only_what_the_source_is_known_to_lack(self):
        source, target = self.redis(), self.cluster().nodes[0]
        run_all(source, ("MSET", "a1", 1, "b1", 1), ("ACL", "SETUSER", "reader", "on", ">p", "~a*", "+@all"))
        run_all(target, ("MSET", "a2", 2, "b1", 2, "b2", 2), ("SELECT", 3), ("SET", "a3", 3))
        arguments = ("--import", url(source, "reader:p@", "/0"), url(target), "--delete")
        self.assert_fails(arguments, 'Not removed: "b2" in database 0: PTTL was refused: NOPERM')
        self.assertEqual(self.contents(target).keys(), {(0, b"a1"), (0, b"b1"), (0, b"b2"), (3, b"a3")})
        self.copy(source, target, "--delete")
        self.assertEqual(self.contents(target), self.contents(source))

    def test_delete_keeps_a_key_that_is_between_two_masters(self):
        old, new = self.redis_cluster([(0, SLOTS - 2), (SLOTS - 1, SLOTS - 1)])
        target = self.node()
        call(old, "SET", "{a}moved", 1)
        call(target, "MSET", "{a}moved", 0, "extra", 0)
        slot = call(old, "CLUSTER", "KEYSLOT", "a")
        call(new, "CLUSTER", "SETSLOT", slot, "IMPORTING", call(old, "CLUSTER", "MYID"))
        self.assertEqual(call(old, "MIGRATE", new.host, new.port, "{a}moved", 0, 30000), b"OK")
        self.assert_fails(("--import", url(old), url(target), "--delete"), "its slot is migrating")
        self.assertEqual(call(target, "MGET", "{a}moved", "extra"), [b"0", None])
        call(old, "CLUSTER", "SETSLOT", slot, "MIGRATING", call(new, "CLUSTER", "MYID"))
        self.copy(old, target, "--delete")
        self.assertEqual(call(target, "GET", "{a}moved"), b"1")

    def test_differences_are_named(self):
        source, target = self.redis(), self.node()
        self.fill(source)
        self.copy(source, target)
        with target.connect() as connection:
            connection.pipeline([("SET", "only here", 1), ("SADD", "changed", 1)])
            connection.pipeline([("SET", "lasts", 1), ("SET", "same", 1)])
        with source.connect() as connection:
            connection.pipeline([("SET", "only\nthere", 1), ("SADD", "changed", 1, 2)])
            connection.pipeline([("SET", "lasts", 1, "EX", 100), ("SET", "same", 1)])
        status, said = self.run_tool("--compare", url(source), url(target))
        self.assertEqual(status, 1)
        named = sorted(line for line in said.splitlines() if line.startswith("Differs"))
        keys = ["changed", "lasts", "only here", "only\\nthere"]
        self.assertEqual(named, [f'Differs: "{key}" in database 0' for key in keys])
        self.assertIn("4 keys differ", said)

    def test_while_both_are_written_to(self):
        """What the replica does not have yet is no difference."""
        source, target = self.redis(options=[("repl-diskless-sync-delay", 0)]), self.node()
        with source.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(2000)])
        with target.connect() as connection:
            connection.call("REPLICAOF", "127.0.0.1", source.port)
            wait_until("linked", lambda: target.info("replication")["master_link_status"] == "up")
            wait_until("all keys are loaded", lambda: connection.call("DBSIZE") == 2000)
        with Load(source, workers=1, pause_s=0.002):
            status, said = self.run_tool("--compare", url(source), url(target))
        self.assertEqual(status, 0, said)

    def test_what_cannot_work_is_said_at_once(self):
        source = self.redis(password="secret")
        target = self.node()
        for arguments, reason in [
            (("--import",), "needs a server"),
            (("--import", "http://a"), "A server is named as redis://"),
            (("--import", url(source), url(target)), "NOAUTH"),
            (("--import", url(source, ":wrong@"), url(target)), "WRONGPASS"),
            (("--import", url(source), "--rate", "0"), "--rate needs"),
            (("--import", f"redis://127.0.0.1:{server_module.free_port()}"), "refused"),
        ]:
            status, said = self.run_tool(*arguments)
            self.assertEqual(status, 1)
            self.assertIn(reason, said)
            self.assertNotIn("wrong@", said)


if __name__ == "__main__":
    compat_case.main()
