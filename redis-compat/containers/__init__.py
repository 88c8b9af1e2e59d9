"""Tests of the Helm chart and of compose.yml."""
