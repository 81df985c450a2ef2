"""libkeel with real members."""
