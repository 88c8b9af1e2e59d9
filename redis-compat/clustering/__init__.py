"""Tests of founding, coordinators, colocation and linked regions, and of a cluster as one server."""
