"""Snapshots, archives and restores."""
