"""Tests with the data and the servers of earlier releases."""
