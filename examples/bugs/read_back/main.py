"""After an unknown outcome, a checkout reads whether its charge has happened, and repeats it if not.
But the first request may still be on its way, and arrive after the read."""

import contextlib
import sys

import keel

CHARGE = [keel.Add("balances/ann", -30), keel.Put("payments/1", 30)]


def buggy(client):
    if client.get("payments/1") is None:
        client.txn(then=CHARGE)


def fixed(client):
    """The test is a condition of the write, so nothing can come between them."""
    client.txn(when=[keel.missing("payments/1")], then=CHARGE)


with keel.Client(timeout=3) as client:
    while True:
        with contextlib.suppress(keel.OutcomeUnknownError):
            {"buggy": buggy, "fixed": fixed}[sys.argv[1]](client)
            break
