"""Tests of single commands and data types."""
