"""The part of the client that gets requests to the cluster, as docs/reference/clients.md describes.

Each client has an engine with one thread, which runs an asyncio loop. That thread owns the state of
this package, unless a docstring says otherwise. The first attempt of a call bypasses it for speed.
"""
