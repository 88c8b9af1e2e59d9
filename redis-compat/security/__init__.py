"""Tests of passwords, users, secrets and TLS between nodes."""
