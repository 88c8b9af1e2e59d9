"""Tests with unmodified client libraries and frameworks."""
