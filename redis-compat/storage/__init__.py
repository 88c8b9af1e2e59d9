"""Tests of caches, compression, and the limits of memory and disk."""
