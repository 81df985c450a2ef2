"""The same scenarios for the client libraries of all languages (README.md)."""
