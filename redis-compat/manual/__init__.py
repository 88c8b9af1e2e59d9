"""Tests of the links, lists and tutorial of the manual."""
