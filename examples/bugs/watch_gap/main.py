"""An agent copies config into files: it reads the keys, and then watches them. It never sees a
change between these two calls. Nobody deletes these keys."""

import os
import pathlib
import sys

import keel


def copy(entry):
    name = entry.key.removeprefix("config/")
    pathlib.Path(os.environ["KEEL_RUN_DIR"], name).write_text(entry.value)


def buggy(client):
    for entry in client.scan("config/"):
        copy(entry)
    for change in client.watch(keel.prefix("config/")):
        copy(change.entry)


def fixed(client):
    """The watch begins just after the revision of the read."""
    entries = client.scan("config/")
    for entry in entries:
        copy(entry)
    for change in client.watch(keel.prefix("config/"), start=entries.revision + 1):
        copy(change.entry)


with keel.Client(timeout=3) as client:
    {"buggy": buggy, "fixed": fixed}[sys.argv[1]](client)
