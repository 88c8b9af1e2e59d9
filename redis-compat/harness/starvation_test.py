#!/usr/bin/env python3
"""Tests the starvation probe, the verdict of the fault tests, and the exit status of a program with
skipped cases. It needs no server, and no check depends on the speed of the machine."""

import contextlib
import io
import os
import pathlib
import signal
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import starvation

SHORT = starvation.Stall(starvation.STARVED_S * 0.99, "CPU 0")
LONG = starvation.Stall(starvation.STARVED_S, "CPU 0")


class ProbeTest(unittest.TestCase):
    def test_a_stopped_process_is_reported_as_starvation(self):
        stopped_s = starvation.STARVED_S + 2 * starvation.INTERVAL_S
        for resource in (f"CPU {max(os.sched_getaffinity(0))}", starvation.DISK):
            with self.subTest(resource):
                with starvation.Probe() as probe:
                    process = probe.processes[resource]
                    process.send_signal(signal.SIGSTOP)
                    os.waitid(os.P_PID, process.pid, os.WSTOPPED)
                    time.sleep(stopped_s)
                    process.send_signal(signal.SIGCONT)
                self.assertTrue(probe.longest_stall().is_starvation(), probe.longest_stall())

    def test_a_stall_is_not_longer_than_the_measured_period(self):
        begun = time.monotonic()
        with starvation.Probe() as probe:
            pass
        self.assertLess(probe.longest_stall().duration_s, time.monotonic() - begun)

    def test_each_cpu_has_a_pinned_process(self):
        with starvation.Probe() as probe:
            for cpu in os.sched_getaffinity(0):
                self.assertEqual(os.sched_getaffinity(probe.processes[f"CPU {cpu}"].pid), {cpu})
        self.assertEqual({process.returncode for process in probe.processes.values()}, {0})

    def test_a_dead_process_is_an_error(self):
        with self.assertRaisesRegex(RuntimeError, "disk"), starvation.Probe() as probe:
            probe.processes[starvation.DISK].kill()


class VerdictTest(unittest.TestCase):
    def exit_code(self, *scenarios):
        verdict = starvation.Verdict()
        with contextlib.redirect_stdout(io.StringIO()) as output:
            for wrong_data, errors_and_delays, stall in scenarios:
                verdict.record(wrong_data=wrong_data, errors_and_delays=errors_and_delays, stall=stall)
            code = verdict.report()
        self.output = output.getvalue()
        # Every scenario must have the same outcome in a unittest case.
        result = unittest.TestResult()
        unittest.FunctionTestCase(verdict.end_case).run(result)
        self.assertEqual((len(result.failures), len(result.skipped), result.errors), (code == 1, code == 77, []))
        return code

    def test_starvation_alone_passes(self):
        self.assertEqual(self.exit_code(([], [], SHORT), ([], [], LONG)), 0)

    def test_errors_without_starvation_fail(self):
        self.assertEqual(self.exit_code(([], ["timeout"], SHORT)), 1)
        self.assertIn("FAILED: timeout", self.output)

    def test_errors_with_starvation_skip_and_say_why(self):
        self.assertEqual(self.exit_code(([], ["timeout"], LONG), ([], [], SHORT)), 77)
        self.assertIn("INCONCLUSIVE: timeout", self.output)
        self.assertIn(str(LONG), self.output)

    def test_wrong_data_always_fails(self):
        for stall in (SHORT, LONG):
            for errors in ([], ["timeout"]):
                self.assertEqual(self.exit_code((["lost"], errors, stall)), 1)

    def test_wrong_data_fails_before_and_after_an_excused_scenario(self):
        excused, lost = ([], ["timeout"], LONG), (["lost"], [], LONG)
        self.assertEqual(self.exit_code(excused, lost), 1)
        self.assertEqual(self.exit_code(lost, excused), 1)

    def test_starvation_does_not_excuse_another_scenario(self):
        starved, not_starved = ([], ["timeout"], LONG), ([], ["timeout"], SHORT)
        self.assertEqual(self.exit_code(starved, not_starved), 1)
        self.assertEqual(self.exit_code(not_starved, starved), 1)


class ExitStatusTest(unittest.TestCase):
    PROGRAM = """
import unittest
from harness import compat_case, skips

class Cases(unittest.TestCase):
    def test_passes(self): pass
    def test_fails(self): self.fail()
    def test_lacks_a_tool(self): self.skipTest("the tool is missing")
    def test_does_not_apply(self): self.skipTest(skips.by_design("only in a cluster"))

compat_case.main()
"""

    def run_cases(self, *names):
        command = [sys.executable, "-c", self.PROGRAM, "--server", "unused", *(f"Cases.test_{of}" for of in names)]
        top = pathlib.Path(__file__).resolve().parents[1]
        done = subprocess.run(command, cwd=top, capture_output=True, text=True, check=False)
        self.assertIn(f"Ran {len(names)} test", done.stderr)
        self.output = done.stdout
        return done.returncode

    def test_one_skipped_case_makes_the_program_skipped(self):
        self.assertEqual(self.run_cases("passes", "lacks_a_tool"), 77)
        self.assertRegex(self.output, "SKIPPED: test_lacks_a_tool.*the tool is missing")

    def test_a_failure_outweighs_a_skip(self):
        self.assertEqual(self.run_cases("lacks_a_tool", "fails"), 1)

    def test_a_case_that_does_not_apply_counts_only_if_no_other_has_run(self):
        self.assertEqual(self.run_cases("passes", "does_not_apply"), 0)
        self.assertEqual(self.run_cases("does_not_apply"), 77)


if __name__ == "__main__":
    unittest.main()
