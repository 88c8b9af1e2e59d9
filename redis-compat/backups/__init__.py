"""Tests of dumps, backups and restores."""
