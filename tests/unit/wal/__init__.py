"""Tests of wal/."""
