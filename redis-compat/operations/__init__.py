"""Tests of startup, status, metrics, the status page and the Debian package."""
