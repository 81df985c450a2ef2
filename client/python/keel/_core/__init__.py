"""The part of the client that gets requests to the cluster, as docs/reference/clients.md describes.

A call does all its work on its caller's thread or task: it waits for its own sockets, and meanwhile
advances the client's chores, such as a login or a probe (chores.py). Only watches, leases and the
things that are built on them need the client's own thread, which starts at their first use.

The callers share their knowledge of the cluster without a lock. Each change is one assignment, so a
race can only repeat a query or lose a sample.
"""
