"""Keel's tests. docs/design/testing.md describes the folders and how to run them."""
