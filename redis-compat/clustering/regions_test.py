#!/usr/bin/env python3
"""Two linked regions as applications and operators see them. Needs redis-server, openssl and Node.js."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, regions, wire, writing_commands
from harness import server as server_module
from harness.authority import Authority
from harness.operating_case import status, status_tool
from harness.region_case import RegionCase
from harness.replication_case import Load, call, contents_of, url
from harness.waiting import wait_until
from operations import status_test


class Applications(RegionCase):
    """A lone node with two threads is linked to three nodes that have data."""

    @classmethod
    def setUpClass(cls):
        cls.eu = regions.Region(compat_case.binary(), "eu", 3)
        cls.addClassCleanup(cls.eu.close)
        cls.http_port = server_module.free_port()
        cls.us = regions.Region(compat_case.binary(), "us", threads=2, options=[("http-port", cls.http_port)])
        cls.addClassCleanup(cls.us.close)
        with Load(cls.eu.cluster) as load:
            load.wait_for_writes(30)
            for source, target in ((cls.eu, cls.us), (cls.us, cls.eu)):
                target.balancer.round_trip_s = 0.01
                source.link_to(target)
            wait_until("the first copy", lambda: cls.us.link()["state"] == "up", details=cls.us.link)

    def setUp(self):
        regions.heal(self.eu, self.us)

    def directions(self):
        for source, target in ((self.eu, self.us), (self.us, self.eu)):
            with source.node().connect() as writer, target.nodes[-1].connect(protocol=3, timeout_s=10) as reader:
                yield writer, reader, target

    def set_owners(self, rules):
        for region in (self.eu, self.us):
            self.assertEqual(region.call("CONFIG", "SET", "conflict-policy", rules), b"OK")
            self.addCleanup(region.call, "CONFIG", "SET", "conflict-policy", "")

    def merge(self, common, in_eu, in_us):
        """Both regions have the result of the first lines, and then run their own during a cut."""
        def run(region, lines):
            with region.node().connect() as connection:
                replies = connection.pipeline([line.split() for line in lines])
            self.assertEqual([reply for reply in replies if isinstance(reply, wire.ReplyError)], [])

        run(self.eu, [*common, "DYN.WAIT 1 0"])
        regions.cut(self.eu, self.us)
        run(self.eu, in_eu)
        run(self.us, in_us)
        regions.heal(self.eu, self.us)

    def test_all_types_converge_and_reach_replicas_and_backups(self):
        self.assert_equal_regions(self.eu, self.us)
        replica = self.start("redis-server")
        call(replica, "REPLICAOF", "127.0.0.1", self.eu.node().port)
        backup = Backup(self, self.us.node())
        with Load(self.us.cluster, 1), Load(self.eu.cluster, 1) as load:
            wait_until("the replica is up", lambda: replica.info("replication")["master_link_status"] == "up")
            backup.next_second()
            regions.cut(self.eu, self.us)
            load.wait_for_writes()
            for region in (self.eu, self.us):
                region.balancer.heal()
            load.wait_for_writes(300)
        self.assert_equal_regions(self.eu, self.us)
        backup.next_second()
        restored = self.node()
        self.assertEqual(backup.restore(restored)[0], 0)
        with self.us.node().connect() as origin:
            for copy in (replica, restored):
                with copy.connect() as connection:
                    self.assertEqual(contents_of(connection), contents_of(origin))

    def test_flushes_and_expiry_travel(self):
        for writer, reader, _ in self.directions():
            writer.pipeline([("FLUSHALL",), ("SET", "kept", 1), ("SADD", "brief", 1), ("PEXPIRE", "brief", 50)])
            self.assertEqual(writer.call("DYN.WAIT", 1, 0), 1)
            wait_until("only one key is left", lambda: reader.call("DBSIZE") == 1)
            self.assertEqual(reader.call("KEYS", "*"), [b"kept"])

    def test_blocked_clients_wake_and_caches_are_invalidated(self):
        for writer, reader, target in self.directions():
            queue, stream = f"queue:{target.name}", f"stream:{target.name}"
            for waits, wakes in ((("BLPOP", queue, 0), ("RPUSH", queue, "job")),
                                 (("XREAD", "BLOCK", 0, "STREAMS", stream, 0), ("XADD", stream, "*", "f", "job"))):
                reader.send(*waits)
                wait_until("blocked", lambda: target.nodes[-1].info("clients")["blocked_clients"] == "1")
                writer.call(*wakes)
                self.assertIn("job", str(reader.read()))
            reader.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", "cached")])
            writer.call("SET", "cached", target.name)
            self.assertEqual(reader.read(), [b"invalidate", [b"cached"]])
            self.assertEqual(reader.call("GET", "cached"), target.name.encode())

    def test_messages_and_keyspace_events_arrive_once(self):
        steps = {
            "SET k v": "set", "EXPIRE k 99": "expire", "DEL k": "del", "INCR k": "incrby", "UNLINK k": "del",
            "HSET k a 1 b 2": "hset", "HDEL k a": "hdel", "HDEL k b": "del",
            "RPUSH k a b": "rpush", "LPUSH k c": "lpush", "RPOP k": "rpop",
            "PEXPIRE k 99000": "expire", "PERSIST k": "persist", "LTRIM k 1 0": "del",
            "XADD k * f v": "xadd", "DEL k k": "del", "PUBLISH __keyspace@0__:k text": "text",
            "EVAL redis.call('PUBLISH','__keyspace@0__:k','scripted') 0": "scripted",
            "PUBLISH __keyspace@0__:k end": "end",
        }
        for region in (self.eu, self.us):
            region.call("CONFIG", "SET", "notify-keyspace-events", "KA")
            self.addCleanup(region.call, "CONFIG", "SET", "notify-keyspace-events", "")
        for writer, reader, _ in self.directions():
            reader.call("SUBSCRIBE", "__keyspace@0__:k")
            for command, event in steps.items():
                writer.call(*command.split())
                self.assertEqual(reader.read()[2].decode(), event, command)

    def test_wait_counts_only_regions_that_have_the_writes(self):
        for writer, reader, target in self.directions():
            regions.cut(self.eu, self.us)
            writer.call("MSET", "w1", target.name, "w2", target.name)
            self.assertEqual(writer.call("DYN.WAIT", 1, 50), 0)
            writer.send("DYN.WAIT", 1, 0)
            for region in (self.eu, self.us):
                region.balancer.heal()
            self.assertEqual(writer.read(), 1)
            self.assertEqual(reader.call("MGET", "w1", "w2"), [target.name.encode()] * 2)
            self.assertIn("negative", writer.call("DYN.WAIT", 1, -1))
            self.assertIn("not an integer", writer.call("DYN.WAIT", "one", 1))

    def test_watch_notices_a_key_that_comes_and_goes(self):
        for writer, reader, _ in self.directions():
            reader.call("WATCH", "fleeting")
            writer.pipeline([("SET", "fleeting", 1), ("DEL", "fleeting"), ("DYN.WAIT", 1, 0)])
            self.assertIsNone(reader.pipeline([("MULTI",), ("GET", "fleeting"), ("EXEC",)])[2])

    def test_watch_notices_a_late_key_whose_changes_are_older_than_the_watch(self):
        regions.cut(self.eu, self.us)
        with self.us.node().connect() as writer, self.eu.node().connect() as reader:
            writer.pipeline([("SET", "late", 1), ("DEL", "late"), ("SET", "clock skew", 1, "PX", 3200)])
            wait_until("the changes are old", lambda: writer.call("EXISTS", "clock skew") == 0)
            reader.call("WATCH", "late")
            regions.heal(self.eu, self.us)
            self.assertIsNone(reader.pipeline([("MULTI",), ("GET", "late"), ("EXEC",)])[2])

    def test_only_the_owner_writes_a_prefix(self):
        self.set_owners("own: owner=eu own:us: owner=us")
        for (writer, other, _), key in zip(self.directions(), ("own:1", "own:us:1")):
            self.assertEqual(writer.pipeline([("SADD", key, "a"), ("DYN.WAIT", 1, 0)]), [1, 1])
            for command in (("DEL", key), ("MSET", "free", 1, key, 1), ("BLPOP", key, 0), ("RENAME", key, "free"),
                            ("EVAL", "return redis.call('DEL', ARGV[1])", 0, key)):
                self.assertRegex(other.call(*command), "^NOTOWNER only region (eu|us) ", command)
            self.assertIn("EXECABORT", other.pipeline([("MULTI",), ("SET", "free", 1), ("DEL", key), ("EXEC",)])[3])
            self.assertEqual(other.pipeline([("EXISTS", "free"), ("SUNIONSTORE", "copy", key)]), [0, 1])
        self.assertIn("immutable", self.eu.call("CONFIG", "SET", "conflict-policy", "own: lww"))

    def test_every_writing_command_obeys_the_owner(self):
        self.set_owners("owned: owner=eu")
        with self.us.node().connect() as other:
            self.assertEqual(writing_commands.commands_without_a_case(other), set())
            for _, _, words in writing_commands.cases():
                for key in set(words) & set(writing_commands.WRITTEN_KEYS):
                    meanings = {key: "owned:key", "$PORT": self.eu.node().port}
                    command = [meanings.get(word, word) for word in words]
                    with self.subTest(command):
                        self.assertRegex(str(other.call(*command)), "^NOTOWNER ")

    def test_only_the_owner_consumes_a_stream_or_drops_documents(self):
        self.set_owners("jobs: owner=eu")
        owner, other = (self.enterContext(region.node().connect()) for region in (self.eu, self.us))
        owner.pipeline([("XGROUP", "CREATE", "jobs:mail", "g", 0, "MKSTREAM"), ("XADD", "jobs:mail", 1, "f", "v"),
                        ("HSET", "jobs:1", "state", "new"), ("DYN.WAIT", 1, 0)])
        read = ("XREADGROUP", "GROUP", "g", "worker", "BLOCK", 0, "STREAMS", "jobs:mail", ">")
        self.assertRegex(other.call(*read), "^NOTOWNER ")
        self.assertEqual(len(owner.call(*read)), 1)
        for drop in (("FT.DROPINDEX", "jobs", "DD"), ("FT.DROP", "jobs")):
            other.call("FT.CREATE", "jobs", "PREFIX", 1, "jobs:", "SCHEMA", "state", "TAG")
            wait_until("the document", lambda: other.call("FT.SEARCH", "jobs", "*", "NOCONTENT") == [1, b"jobs:1"])
            self.assertRegex(str(other.call(*drop)), "^NOTOWNER ")
            regions.wait_until_in_sync(self.eu, self.us)
            self.assertEqual([region.call("EXISTS", "jobs:1") for region in (self.eu, self.us)], [1, 1])
        other.call("FT.DROPINDEX", "jobs")

    def test_removing_the_last_element_resets_its_counter(self):
        self.merge(["HINCRBY last:hash f 10", "ZINCRBY last:sorted 10 m"],
                   ["HINCRBY last:hash f 1", "ZINCRBY last:sorted 1 m"], ["HDEL last:hash f", "ZREM last:sorted m"])
        for region in (self.eu, self.us):
            self.assertEqual(region.call("HGET", "last:hash", "f"), b"1")
            self.assertEqual(region.call("ZSCORE", "last:sorted", "m"), b"1")

    def test_concurrent_increments_beyond_64_bits_keep_their_sum(self):
        increments = ["INCRBY wide:high 8", "DECRBY wide:low 8", "HINCRBY wide:hash f 8"]
        self.merge([f"MSET wide:high {2**63 - 10} wide:low {10 - 2**63}", f"HSET wide:hash f {2**63 - 10}"],
                   increments, increments)
        high, low = b"%d" % (2**63 + 6), b"%d" % (-2**63 - 6)
        for region in (self.eu, self.us):
            self.assertEqual(region.call("MGET", "wide:high", "wide:low"), [high, low])
            self.assertEqual(region.call("HGET", "wide:hash", "f"), high)
            self.assertEqual(region.call("STRLEN", "wide:high"), len(high))
            self.assertRegex(str(region.call("INCR", "wide:high")), "^ERR ")
        self.assertEqual([self.us.call(*line.split()) for line in ("SET wide:high 1", "INCR wide:high")], [b"OK", 2])
        self.assertEqual(self.us.call("DEL", "wide:high", "wide:low", "wide:hash"), 3)

    def test_users_and_functions_stay_and_loads_are_refused(self):
        library = "#!lua name=local\nredis.register_function('one', function() return 1 end)"
        self.assertEqual(self.eu.call("FUNCTION", "LOAD", library), b"local")
        self.assertEqual(self.eu.call("ACL", "SETUSER", "ann"), b"OK")
        regions.wait_until_in_sync(self.eu, self.us)
        self.assertEqual(self.us.call("ACL", "USERS"), [b"default"])
        self.assertIn("not found", self.us.call("FCALL", "one", 0))
        for command in (("DYN.LOAD", "dump.rdb"), ("SWAPDB", 0, 1), ("REPLICAOF", "127.0.0.1", self.eu.node().port)):
            self.assertIn("linked to other regions", self.us.call(*command))
        self.assertIn("malformed", self.us.call("DYN.LINK", "nonsense"))

    def test_operators_see_a_cut_link(self):
        self.assertRegex(status(self.eu.node())["regions"], "^us: up, lag")
        regions.cut(self.eu, self.us)
        self.us.call("SET", "late", 1)
        self.assertRegex(self.us.node().info("regions")["regionlink_eu"], "^state=down,up=0,.*slots_behind=[1-9]")
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/metrics") as response:
            metrics = response.read().decode()
        self.assertIn('quorate_region_link_up{link="eu"} 0', metrics)
        for name in ("lag_seconds", "queued_bytes", "slots_behind", "clock_skew_seconds"):
            self.assertIn(f'quorate_region_{name}{{link="eu"}} ', metrics)
        code, screen = status_tool("--port", str(self.eu.node().port))
        self.assertEqual(code, 1)
        self.assertIn("The link to region us is down.", screen)

    def test_sessions_and_rate_limits_of_frameworks_survive_a_cut(self):
        if "QUORATE_TEST_MODULES" not in os.environ:
            self.skipTest("QUORATE_TEST_MODULES is not set")
        script = pathlib.Path(__file__).resolve().parents[1] / "clients" / "two_regions.mjs"
        command = ["node", script, str(self.eu.node().port), str(self.us.node().port)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as application:
            for line in application.stdout:
                {"cut": regions.cut, "heal": regions.heal}[line.strip()](self.eu, self.us)
                print(file=application.stdin, flush=True)
        self.assertEqual(application.returncode, 0)


class Linking(RegionCase):
    def pair(self, **arguments):
        eu, us = self.region("eu", **arguments), self.region("us", **arguments)
        eu.call("SET", "key", "v")
        return eu, us

    def assert_refused(self, eu, us, text):
        eu.link_to(us)
        us.link_to(eu)
        for region in (eu, us):
            self.wait_for_error(region, "refused", text)

    def test_counters_from_before_the_link_add_up(self):
        eu, us = self.region("eu", 3), self.region("us")
        for command in (("INCRBY", "count", 10), ("EXPIRE", "count", 1000), ("INCRBY", "count", 10)):
            eu.call(*command)
        regions.link(eu, us)
        regions.cut(eu, us)
        self.assertEqual([region.call("INCR", "count") for region in (eu, us, eu)], [21, 21, 22])
        regions.heal(eu, us)
        for region in (eu, us):
            self.assertEqual(region.call("GET", "count"), b"23")
            self.assertGreater(region.call("TTL", "count"), 0)

    def clone(self, region, name):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        region.nodes[0].stop()
        shutil.copytree(region.nodes[0].directory, directory, dirs_exist_ok=True)
        region.nodes[0].start()
        return self.region(name, directories=[directory])

    def test_a_new_region_is_not_ready_before_its_copy_and_a_forgotten_one_returns_empty(self):
        eu, us = self.pair()
        eu.call("SWAPDB", 0, 1)
        eu.call("SET", "swapped", "v")
        us.link_to(eu)
        us.nodes[0].kill()
        us.nodes[0].start()
        self.assertIn("LOADING this region is waiting", us.call("SET", "early", 1))
        self.assertEqual(us.node().info("all")["readiness"], "copying")
        regions.link(eu, us)
        self.assertEqual(us.call("KEYS", "*"), [b"swapped"])
        self.assertIn("no such region", eu.call("DYN.REGIONS", "FORGET", "ap"))
        self.assertEqual(eu.call("DYN.REGIONS", "FORGET", "us"), b"OK")
        self.assert_refused(eu, us, "region us was forgotten")
        us.nodes[0].kill()
        shutil.rmtree(us.nodes[0].directory)
        us.nodes[0].start()
        self.assert_equal_regions(eu, us)
        self.assertEqual(us.call("KEYS", "*"), [b"swapped"])

    def test_a_forgotten_region_refuses_writes_until_its_link_is_removed(self):
        eu, us = self.pair()
        regions.link(eu, us)
        self.assertEqual(eu.call("DYN.REGIONS", "FORGET", "us"), b"OK")
        for restarts in (True, False):
            wait_until("it knows", lambda: us.node().info("all")["readiness"] == "forgotten", details=us.link)
            for command in (("SET", "order", 1), ("FLUSHALL",), ("EVAL", "return redis.call('DEL', 'key')", 0)):
                self.assertRegex(str(us.call(*command)), "^READONLY ")
            self.assertEqual((us.call("GET", "key"), eu.call("SET", "own", 1)), (b"v", b"OK"))
            if restarts:
                us.nodes[0].kill()
                us.nodes[0].start()
        for region in (eu, us):
            self.assertNotRegex(status_tool(url(region.node()))[1], "DYN.REGIONS FORGET")
        self.assertEqual(us.call("CONFIG", "SET", "region-link", ""), b"OK")
        wait_until("a write", lambda: us.call("SET", "order", 1) == b"OK")
        self.assertEqual((us.node().info("all")["readiness"], eu.call("EXISTS", "order")), ("ready", 0))

    def test_a_region_that_loses_its_source_serves_a_partial_copy_on_request(self):
        eu, us = self.pair()
        keys = [f"key:{number}" for number in range(20_000)]
        eu.call("MSET", *(word for key in keys for word in (key, os.urandom(1000))))
        self.assertIsInstance(eu.call("DYN.REGIONS", "ACCEPT", "PARTIAL"), wire.ReplyError)
        eu.balancer.bytes_per_s = us.balancer.bytes_per_s = 300_000
        eu.link_to(us)
        us.link_to(eu)
        wait_until("the first keys", lambda: us.node().info("keyspace"), 120, details=us.link)
        eu.nodes[0].kill()
        wait_until("the link is down", lambda: us.link()["state"] == "down")
        self.assertIn("LOADING", us.call("DBSIZE"))
        self.assertEqual(us.call("DYN.REGIONS", "ACCEPT", "PARTIAL"), b"OK")
        wait_until("a write", lambda: us.call("SET", "own", 1) == b"OK")
        kept = us.call("EXISTS", *keys)
        self.assertIn(kept, range(1, len(keys)))
        self.assertEqual(us.call("DYN.REGIONS", "FORGET", "eu"), b"OK")
        us.nodes[0].stop()
        us.nodes[0].start()
        self.assertEqual((us.call("EXISTS", *keys), us.call("INCR", "own")), (kept, 2))

    def test_keys_that_are_removed_by_pattern_vanish_in_the_other_region(self):
        eu, us = self.pair()
        regions.link(eu, us)
        us.call("MSET", "kept", 1, *(word for number in range(2000) for word in (f"page:{number}", 1)))
        wait_until("their arrival", lambda: len(eu.call("KEYS", "page:*")) == 2000, details=us.link)
        self.assertEqual(eu.call("DYN.UNLINK", "MATCH", "page:*"), 2000)
        wait_until("their removal", lambda: us.call("KEYS", "page:*") == [], details=eu.link)
        self.assertEqual((eu.call("GET", "kept"), us.call("GET", "kept")), (b"1", b"1"))

    def test_nodes_with_seeds_inherit_the_link_of_the_configuration(self):
        self.check_joining_nodes(seeded=True)

    def test_nodes_that_meet_inherit_the_link_of_the_configuration(self):
        self.check_joining_nodes(seeded=False)

    def check_joining_nodes(self, seeded):
        eu, us = self.pair()
        regions.link(eu, us)
        first = eu.nodes[0]
        first.stop()
        first.start()  # A lone node forgets CONFIG SET, so it now has the link only from its options.
        joined = [eu.cluster.join(seeded=seeded) for _ in range(2)]
        wait_until("they have joined", lambda: eu.cluster.agreed() and all(
            node.info("all")["readiness"] == "ready" for node in joined), 120)
        for node in joined:
            self.assertEqual(call(node, "CONFIG", "GET", "region*"), call(first, "CONFIG", "GET", "region*"))
        eu.balancer.ports = [node.port for node in joined]
        first.kill()
        for source, target in ((eu, us), (us, eu)):
            keys = [f"{source.name}:{number}" for number in range(300)]
            wait_until("the writes", lambda: source.call("MSET", *(word for key in keys for word in (key, 1))) == b"OK")
            wait_until("their arrival", lambda: target.call("EXISTS", *keys) == len(keys), 60, details=source.link)

    def test_the_status_advises_how_to_repair_a_wrong_password(self):
        eu, us = self.pair()
        us.call("ACL", "SETUSER", "link", "on", ">new", "+dyn.link")
        us.link_to(eu)
        eu.link_to(us, "redis://link:0ld@")
        self.wait_for_error(eu, "down", "WRONGPASS")
        code, screen = status_tool(url(eu.node()))
        self.assertEqual(code, 1)
        self.assertRegex(screen, "(?s)WRONGPASS.*region-link")
        self.assertNotRegex(screen, "FORGET|0ld")

    def test_the_status_names_its_region_and_notices_other_users_or_indexes(self):
        eu, us = self.pair()
        regions.link(eu, us)

        def problems():
            return " ".join(of["problem"] for of in status(eu.node())["problems"])

        for subject, command in (("users", ("ACL", "SETUSER", "app", "on", ">secret", "+get")),
                                 ("indexes", ("FT.CREATE", "i", "SCHEMA", "t", "TAG"))):
            us.call(*command)
            wait_until(subject, lambda: re.search(f"us .*{subject}|{subject}.* us", problems()), 60, details=problems)
            status_test.wait_until_healthy(eu.node())
            eu.call(*command)
            wait_until(f"equal {subject}", lambda: subject not in problems(), 60, details=problems)
        screen = status_tool(url(eu.node()), url(us.node()))[1]
        self.assertEqual(re.findall(r"(?m)^region +(\w+)", screen), ["eu", "us"], screen)

    def test_two_stores_with_data_and_a_cache_are_refused(self):
        eu, us = self.pair()
        us.call("SET", "other", "v")
        self.assert_refused(eu, us, "each have data of their own")
        self.assertEqual((eu.call("DBSIZE"), us.call("DBSIZE")), (1, 1))
        cache = self.region("us", maxmemory="64mb", options=[("maxmemory-policy", "allkeys-lru")])
        self.assert_refused(eu, cache, "region us is a cache")

    def test_a_region_that_becomes_a_cache_evicts_nothing_from_the_other(self):
        eu, us = self.pair()
        regions.link(eu, us)
        eu.call("CONFIG", "SET", "maxmemory", "16mb", "maxmemory-policy", "allkeys-lru")
        stored = [eu.call("SET", number, os.urandom(100_000)) for number in range(250)].count(b"OK")
        eu.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
        regions.wait_until_in_sync(eu, us)
        self.assertEqual(us.call("DBSIZE"), stored + 1)

    def test_clones_are_refused(self):
        eu, us = self.pair()
        self.assert_refused(eu, self.clone(eu, "us"), "is a clone")
        regions.link(eu, us)
        twin = self.clone(us, "us")
        twin.link_to(eu)
        twin.call("FLUSHALL")
        self.wait_for_error(twin, "refused", "reaches another store under the name us")
        self.assertEqual(eu.call("GET", "key"), b"v")
        twin.name = "ap"
        twin.link_to(eu)
        self.wait_for_error(twin, "refused", "region ap is a clone of region us")

    def test_a_link_needs_its_permission_and_a_valid_certificate(self):
        authority = Authority(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), "ca")
        certificate, key = authority.sign("server")
        files = [("tls-cert-file", certificate), ("tls-key-file", key), ("tls-ca-cert-file", authority.certificate)]
        ports = [server_module.free_port() for _ in range(2)]
        eu, us = (self.region(name, password="admin", options=[("tls-port", port), *files])
                  for name, port in zip(("eu", "us"), ports))
        for region, other, port in ((eu, us, ports[0]), (us, eu, ports[1])):
            region.balancer.ports = [port]
            region.call("ACL", "SETUSER", "link", "on", ">s3cret", "~*", "&*", "+@all", "-@admin")
            region.link_to(other, "rediss://link:s3cret@")
        self.wait_for_error(eu, "down", "NOPERM")
        for region in (eu, us):
            region.call("ACL", "SETUSER", "link", "reset", "on", ">s3cret", "+dyn.link")
        regions.wait_until_in_sync(eu, us)
        eu.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        eu.call("CONFIG", "SET", "region-link", f"us rediss://link:s3cret@localhost:{ports[1]}")
        self.wait_for_error(eu, "down", "TLS")
        shown = [eu.call(*words.split()) for words in ("SLOWLOG GET -1", "INFO all", "CONFIG GET *", "DYN.REGIONS")]
        self.assertNotIn("s3cret", str(shown) + eu.node().log())

    def test_wrong_directives_are_refused(self):
        node = self.node()
        address = f"redis://127.0.0.1:{server_module.free_port()}"
        self.assertIn("directive 'region'", call(node, "CONFIG", "SET", "region-link", f"us {address}"))
        self.assertIn("lower-case", call(node, "CONFIG", "SET", "region", "E U"))
        for value, reason in (("us", "pairs"), ("us 127.0.0.1", "a URL must be"), (f"eu {address}", "to itself"),
                              (" ".join(f"r{i} {address}" for i in range(5)), "at most 4")):
            self.assertIn(reason, call(node, "CONFIG", "SET", "region", "eu", "region-link", value))
        self.assertEqual(call(node, "DYN.WAIT", 1, 1), 0)


if __name__ == "__main__":
    compat_case.main()
