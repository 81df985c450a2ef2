"""Tests of jepsen/."""
