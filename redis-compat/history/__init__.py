"""Tests that check what clients see under load, while nodes fail, join and leave."""
