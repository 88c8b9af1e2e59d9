#!/usr/bin/env python3
"""The chart's hook against real nodes (kubernetes.py): it lets a healthy cluster shrink and upgrade, removes no pod
that is a member, and stops no second pod while one is down."""

import contextlib
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from containers import helm, kubernetes, runtime
from harness import compat_case, wire
from harness.replication_case import as_map
from harness.waiting import wait_until

OVERRIDE = {"allowDegradedUpgrade": True}


class Hook(unittest.TestCase):
    """The cases share one release of five pods, and each leaves it healthy. The last one shrinks it."""

    @classmethod
    def setUpClass(cls):
        cls.containers = cls.enterClassContext(runtime.Runtime(compat_case.binary()))
        secrets = {name: cls.containers.volume(name) for name in ("right", "wrong")}
        for name, folder in secrets.items():
            (folder / "password").write_text(name)
        cls.release = kubernetes.Release(cls.containers, {"password": {"secret": "right"}}, secrets)
        cls.addClassCleanup(cls.release.close)
        cls.release.upgrade(5)

    def call(self, number, *command):
        with wire.Connection(6379, host=self.release.pods[number].address) as connection:
            connection.call("AUTH", "right")
            return connection.call(*command)

    def members(self, number=2):
        return sorted(of["host"] for of in map(as_map, self.call(number, "DYN.MEMBERS")) if of["status"] != "left")

    @contextlib.contextmanager
    def down(self, *numbers):
        """These pods have no address during the block, like pods that cannot be scheduled."""
        for number in numbers:
            self.release.pods[number].delete(gracefully=False)
        try:
            yield
        finally:
            self.release.recreate(numbers)

    def assert_passes(self, replicas, **arguments):
        status, output = self.release.run_hook(replicas, **arguments)
        self.assertEqual(status, 0, output)

    def assert_refuses(self, reason, replicas, **arguments):
        """The hook's pauses are left out, because the problem lasts."""
        sleep = self.containers.volume("bin") / "sleep"
        sleep.symlink_to("/bin/true")
        try:
            status, output = self.release.run_hook(replicas, **arguments)
        finally:
            sleep.unlink()
        self.assertEqual(status, 1, output)
        self.assertIn(reason, output)
        self.assertNotIn("is to leave", output)

    def test_a_healthy_cluster_is_upgraded_and_grows_even_with_a_new_password(self):
        for replicas in (5, 6):
            self.assert_passes(replicas)
            self.assert_passes(replicas, password={"secret": "wrong"})
        self.assert_refuses("No pod lists the members", 4, password={"secret": "wrong"})

    def test_no_pod_is_stopped_or_removed_while_another_is_down(self):
        with self.down(3):
            for replicas in (3, 4, 5, 6):
                self.assert_refuses("shop-quorate-3 ", replicas)
            self.assert_refuses("shop-quorate-3 is not ready", 5, password={"secret": "wrong"})
            self.assert_refuses("shop-quorate-3 ", 5, job="rollback")
            self.assert_refuses("shop-quorate-3 is a member", 3, **OVERRIDE)
            self.assert_passes(5, **OVERRIDE)
            self.assertEqual(len(self.members()), 5)

    def test_only_a_rollback_accepts_that_the_highest_pod_is_down(self):
        with self.down(4):
            self.assert_passes(5, job="rollback")
            self.assert_refuses("shop-quorate-4 ", 5)
            self.assert_refuses("shop-quorate-4 is a member", 4, job="rollback")

    def test_pods_that_are_all_down_can_be_repaired_but_not_removed(self):
        with self.down(*range(5)):
            self.assert_refuses("shop-quorate-0 is not ready", 5)
            self.assert_refuses("No pod lists the members", 3, **OVERRIDE)
            self.assert_passes(5, **OVERRIDE)

    def test_the_highest_pods_leave_once_a_gap_below_them_is_closed(self):
        self.release.forget_size()
        self.assert_passes(5)
        self.assertEqual(self.call(1, "DYN.LEAVE"), b"OK")
        wait_until("pod 1 has left", lambda: not self.release.pods[1].serves(), runtime.WITHIN_S, 0.1)
        wait_until("four members", lambda: len(self.members()) == 4, runtime.WITHIN_S, 0.1)
        for replicas in (3, 4):
            self.assert_refuses("shop-quorate-1 ", replicas)
        self.release.replace([1], gracefully=False)
        self.assert_passes(3)
        for number in range(3):
            self.assertEqual(self.members(number), [f"shop-quorate-{n}" for n in range(3)])
        self.assert_passes(3)  # An upgrade that was interrupted here can be repeated.


if __name__ == "__main__":
    helm.program()
    runtime.enter()
    compat_case.main()
