"""Tests of moving data from Redis and back, by replication, files and --import."""
