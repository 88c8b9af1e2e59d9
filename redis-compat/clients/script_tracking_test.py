#!/usr/bin/env python3
"""Client-side caching tracks the keys that a script reads, whether it declares them or not."""

import itertools
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.replication_case import ReplicationCase, call
from harness.waiting import wait_until

BODY = "return redis.call(unpack(ARGV))"
LIBRARY = f"""#!lua name=reads
redis.register_function{{function_name='run', callback=function(KEYS, ARGV) {BODY} end, flags={{'no-writes'}}}}"""
SCRIPTS = (("EVAL", BODY), ("EVAL_RO", BODY), ("FCALL", "run"), ("FCALL_RO", "run"))


class Cache:
    """A tracking client that collects the invalidated keys. None stands for all keys."""

    def __init__(self, connection, *options):
        self._connection = connection
        self.invalidated = []
        assert self.call("CLIENT", "TRACKING", "ON", *options) == b"OK"

    def call(self, *command):
        reply = self._connection.call(*command)
        while isinstance(reply, wire.Push):
            self.invalidated += reply[1] or [None]
            reply = self._connection.read()
        assert not isinstance(reply, wire.ReplyError), reply
        return reply

    def transaction(self, *commands):
        for command in (("MULTI",), *commands, ("EXEC",)):
            self.call(*command)

    def wait_for(self, keys):
        """Returns all that was invalidated by the time that these keys are."""
        wait_until(f"the invalidation of {keys}", lambda: self.call("PING") and keys <= set(self.invalidated),
                   within_s=5, pause_s=0.001, details=lambda: self.invalidated)
        found, self.invalidated = set(self.invalidated), []
        return found


class ScriptTracking(ReplicationCase):
    numbers = itertools.count()

    def keys(self, count):
        return [b"key:%d" % next(self.numbers) for _ in range(count)]

    def cache(self, node, *options):
        return Cache(self.enterContext(node.connect(protocol=3)), *options)

    def check_reads(self, node, writer):
        cache = self.cache(node)
        for script, declares, in_multi in itertools.product(SCRIPTS, range(3), (False, True)):
            unread, *read = self.keys(4)
            declared = [unread, read[0]][:declares]
            command = (*script, declares, *declared, "SUNION" if in_multi else "MGET", *read)
            if in_multi:
                cache.transaction(command)
            else:
                cache.call(*command)
            for key in (unread, *read):
                writer.call("SET", key, 1)
            self.assertEqual(cache.wait_for(set(read)), set(read), command)

    def check_options(self, node, writer):
        cache = self.cache(node, "OPTIN", "NOLOOP")
        unwanted, own, before, inside = self.keys(4)
        cache.call("EVAL", BODY, 0, "GET", unwanted)
        for key in (own, before):
            cache.call("CLIENT", "CACHING", "YES")
            cache.call("EVAL", "redis.call('GET', ARGV[1]) redis.call('SET', ARGV[1], 1)", 0, key)
        cache.transaction(("CLIENT", "CACHING", "YES"), ("EVAL", BODY, 0, "GET", inside))
        for key in (unwanted, before, inside):
            writer.call("SET", key, 2)
        self.assertEqual(cache.wait_for({before, inside}), {before, inside})

    def check(self, nodes):
        self.assertEqual(call(nodes[0], "FUNCTION", "LOAD", LIBRARY), b"reads")
        with nodes[0].connect() as writer:
            for node in nodes:
                self.check_reads(node, writer)
                self.check_options(node, writer)

    def test_on_a_lone_node(self):
        for threads in (1, 2):
            self.check([self.node(threads=threads)])

    def test_through_every_node_of_a_cluster(self):
        self.check(self.cluster().nodes)

    def test_with_several_coordinators(self):
        self.check(self.cluster(threads=2, options=[("coordinators", "spread")]).nodes)

    def test_a_script_after_client_tracking_in_its_transaction_is_not_cached(self):
        with self.node().connect(protocol=3) as client:
            client.pipeline([("MULTI",), ("CLIENT", "TRACKING", "ON"), ("EVAL", BODY, 0, "GET", "key"), ("EXEC",)])
            self.assertEqual(client.read(), [b"invalidate", None])


if __name__ == "__main__":
    compat_case.main()
