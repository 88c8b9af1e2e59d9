"""Tests of shard threads and I/O threads."""
