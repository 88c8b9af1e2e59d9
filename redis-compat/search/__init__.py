"""Tests and the benchmark of the FT.* commands."""
