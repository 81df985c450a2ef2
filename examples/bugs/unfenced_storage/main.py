"""A publisher copies a text to an outside store under a lock. A holder that pauses after its read
loses the lock without knowing it, and overwrites the newer text of the next holder."""

import os
import pathlib
import sys

import keel

STORE = pathlib.Path(os.environ["KEEL_RUN_DIR"])


def buggy(lock, text):
    (STORE / "page").write_text(text)


def fixed(lock, text):
    """The store refuses a token that is older than one it has seen, as `UPDATE ... WHERE` can."""
    token = STORE / "token"
    if not token.exists() or int(token.read_text()) < lock.token:
        token.write_text(str(lock.token))
        (STORE / "page").write_text(text)


with keel.Client() as client, client.lock("publisher", ttl=3) as lock:
    {"buggy": buggy, "fixed": fixed}[sys.argv[1]](lock, client.get("text"))
