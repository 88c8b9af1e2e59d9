"""Runners for the test suites of Redis and hiredis."""
