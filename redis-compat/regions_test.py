#!/usr/bin/env python3
"""Two linked regions as applications and operators see them. Needs redis-server, openssl and Node.js."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import urllib.request

import compat_case
import regions
import server as server_module
import status_test
from authority import Authority
from backup_test import Backup
from region_case import RegionCase
from replication_case import Load, call, contents_of
from waiting import wait_until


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

    def test_only_the_owner_writes_a_prefix(self):
        for region in (self.eu, self.us):
            self.assertEqual(region.call("CONFIG", "SET", "conflict-policy", "own: owner=eu own:us: owner=us"), b"OK")
            self.addCleanup(region.call, "CONFIG", "SET", "conflict-policy", "")
        for (writer, other, _), key in zip(self.directions(), ("own:1", "own:us:1")):
            self.assertEqual(writer.pipeline([("SADD", key, "a"), ("DYN.WAIT", 1, 0)]), [1, 1])
            for command in (("DEL", key), ("MSET", "free", 1, key, 1), ("BLPOP", key, 0), ("RENAME", key, "free"),
                            ("EVAL", "return redis.call('DEL', ARGV[1])", 0, key)):
                self.assertRegex(other.call(*command), "^NOTOWNER only region (eu|us) ", command)
            self.assertIn("EXECABORT", other.pipeline([("MULTI",), ("SET", "free", 1), ("DEL", key), ("EXEC",)])[3])
            self.assertEqual(other.pipeline([("EXISTS", "free"), ("SUNIONSTORE", "copy", key)]), [0, 1])
        self.assertIn("immutable", self.eu.call("CONFIG", "SET", "conflict-policy", "own: lww"))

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
        self.assertRegex(status_test.status(self.eu.node())["regions"], "^us: up, lag")
        regions.cut(self.eu, self.us)
        self.us.call("SET", "late", 1)
        self.assertRegex(self.us.node().info("regions")["regionlink_eu"], "^state=down,up=0,.*slots_behind=[1-9]")
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/metrics") as response:
            metrics = response.read().decode()
        self.assertIn('quorate_region_link_up{link="eu"} 0', metrics)
        for name in ("lag_seconds", "queued_bytes", "slots_behind", "clock_skew_seconds"):
            self.assertIn(f'quorate_region_{name}{{link="eu"}} ', metrics)
        code, screen = status_test.tool("--port", str(self.eu.node().port))
        self.assertEqual(code, 1)
        self.assertIn("The link to region us is down.", screen)

    def test_sessions_and_rate_limits_of_frameworks_survive_a_cut(self):
        if "QUORATE_TEST_MODULES" not in os.environ:
            self.skipTest("QUORATE_TEST_MODULES is not set")
        script = pathlib.Path(__file__).parent / "clients" / "two_regions.mjs"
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
