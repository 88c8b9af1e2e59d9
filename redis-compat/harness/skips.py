"""Turns the result of a unittest run into an exit status, so that ctest reports skipped cases.

unittest exits with 0 after it has skipped a case, which ctest would show as "Passed". A case that is
skipped because a tool is missing or the machine was starved has left something unchecked, so the
whole program counts as skipped. A case that does not apply to the chosen mode has not, and says so:

    self.skipTest(skips.by_design("there are no other nodes"))
"""

import unittest

PASSED = 0
FAILED = 1
SKIPPED = 77  # SKIP_RETURN_CODE in cmake/QuorateTests.cmake

# unittest keeps only the text of a skip's reason.
_BY_DESIGN = "by design: "


def by_design(reason: str) -> str:
    """Marks the reason for skipping a case that can never run in this mode, on any machine."""
    return _BY_DESIGN + reason


def exit_status(result: unittest.TestResult) -> int:
    """Returns the exit status of a run, and prints why it is skipped. A failure outweighs any skip."""
    if not result.wasSuccessful():
        return FAILED
    unchecked = [(case, reason) for case, reason in result.skipped if not reason.startswith(_BY_DESIGN)]
    for case, reason in unchecked:
        print(f"SKIPPED: {case}: {reason}")
    if unchecked:
        return SKIPPED
    if result.testsRun <= len(result.skipped):
        print("SKIPPED: no case has run")
        return SKIPPED
    return PASSED
