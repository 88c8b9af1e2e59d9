"""Tests that compare replies with those of Redis."""
