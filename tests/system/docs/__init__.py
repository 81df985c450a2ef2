"""The commands in the documentation, and its site."""
