#!/usr/bin/env python3
"""Frameworks of Python that live on Redis, unmodified, each doing what people use it for."""

import gc
import multiprocessing
import pathlib
import sys
import time
import unittest

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case


class Frameworks(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        # Frameworks use keys without a common {hash tag}: through a cluster they need a database of
        # their own.
        self.database = 0
        self.client = redis.Redis(port=self.server.port, db=self.database, socket_timeout=30)
        self.addCleanup(self.client.close)

    def url(self):
        """Through one node after the other, where there are several."""
        return f"redis://127.0.0.1:{self.server.one_node().port}/{self.database}"

    def test_locks_of_redis_py(self):
        lock = self.client.lock("lock", timeout=5)
        self.assertTrue(lock.acquire(blocking=False))
        self.assertFalse(self.client.lock("lock", timeout=5).acquire(blocking=False))
        self.assertTrue(lock.extend(5))
        lock.release()
        with self.client.lock("lock", timeout=5, blocking_timeout=1):
            self.assertTrue(lock.locked())

    def test_scripts_and_publishing_of_redis_py(self):
        listener = self.client.pubsub(ignore_subscribe_messages=True)
        self.addCleanup(listener.close)
        listener.subscribe("news")
        listener.get_message(timeout=5)
        script = self.client.register_script(
            "redis.call('PUBLISH', 'news', ARGV[1]) return redis.call('INCR', KEYS[1])"
        )
        self.assertEqual(script(keys=["n"], args=["first"]), 1)
        self.client.script_flush()
        self.assertEqual(script(keys=["n"], args=["second"]), 2)
        heard = [listener.get_message(timeout=5)["data"] for _ in range(2)]
        self.assertEqual(heard, [b"first", b"second"])

    def test_a_script_without_end_is_killed(self):
        self.client.config_set("busy-reply-threshold", 100)
        runner = multiprocessing.Process(target=run_for_ever, args=(self.server.port,))
        runner.start()
        self.addCleanup(runner.kill)
        clients = [redis.Redis(port=node.port) for node in getattr(self.server, "nodes", [self.server])]
        with self.assertRaisesRegex(redis.ResponseError, "Redis is busy running a script|BUSY"):
            for client in clients * 500:  # The node that runs the script is busy.
                client.get("k")
                time.sleep(0.02)
        self.assertTrue(self.client.script_kill())
        runner.join(10)
        self.assertEqual(runner.exitcode, 0)
        self.assertTrue(self.client.set("k", "v"))

    def test_rq(self):
        import rq

        queue = rq.Queue(connection=self.client)
        jobs = [queue.enqueue(divmod, n, 7) for n in range(10)]
        failing = queue.enqueue(divmod, 1, 0)
        rq.SimpleWorker([queue], connection=self.client).work(burst=True, logging_level="CRITICAL")
        self.assertEqual([job.result for job in jobs], [divmod(n, 7) for n in range(10)])
        self.assertTrue(failing.is_failed)
        self.assertEqual(queue.failed_job_registry.get_job_ids(), [failing.id])

    def test_celery(self):
        import celery
        from celery.contrib.testing import worker

        self.addCleanup(gc.collect)  # results talk to the server when they go
        app = celery.Celery("frameworks", broker=self.url(), backend=self.url())
        app.conf.broker_connection_retry_on_startup = True

        @app.task(name="add")
        def add(a, b):
            return a + b

        @app.task(name="total")
        def total(numbers):
            return sum(numbers)

        with worker.start_worker(app, pool="solo", perform_ping_check=False, loglevel="ERROR"):
            results = [add.delay(n, 1) for n in range(10)]
            self.assertEqual([result.get(timeout=20) for result in results], list(range(1, 11)))
            late = add.apply_async((1, 2), countdown=0.3)
            self.assertEqual(late.get(timeout=20), 3)
            chord = celery.chord(add.s(n, n) for n in range(5))(total.s())
            self.assertEqual(chord.get(timeout=20), 20)

    def test_django_cache(self):
        import django.conf
        import django.core.cache

        backends = ("django_redis.cache.RedisCache", "django.core.cache.backends.redis.RedisCache")
        caches = {
            "default" if at == 0 else "own": {"BACKEND": backend, "LOCATION": self.url()}
            for at, backend in enumerate(backends)
        }
        if django.VERSION < (4, 0):
            del caches["own"]  # Django's own came with 4.0
        django.conf.settings.configure(CACHES=caches)
        for name in caches:
            cache = django.core.cache.caches[name]
            cache.clear()
            cache.set_many({"a": 1, "b": [2]}, timeout=60)
            self.assertEqual(cache.get_many(["a", "b", "c"]), {"a": 1, "b": [2]})
            self.assertEqual(cache.incr("a"), 2)
            self.assertFalse(cache.add("a", 5))
            cache.delete_many(["a", "b"])
            self.assertIsNone(cache.get("a"))


def run_for_ever(port):
    try:
        redis.Redis(port=port).eval("while true do end", 0)
    except redis.ResponseError as error:
        sys.exit(0 if "killed" in str(error) else 1)


if __name__ == "__main__":
    compat_case.main()
