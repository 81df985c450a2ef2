"""A shop assumes that a write with an unknown outcome has worked, and confirms the order. If the
request was lost, the customer waits for an order that does not exist."""

import contextlib
import os
import pathlib
import sys

import keel


def buggy(client):
    with contextlib.suppress(keel.OutcomeUnknownError):
        client.put("orders/1", "teapot", create_only=True)


def fixed(client):
    """The write is safe to repeat, so the shop repeats it until it knows the outcome."""
    while True:
        with contextlib.suppress(keel.OutcomeUnknownError):
            return client.put("orders/1", "teapot", create_only=True)


with keel.Client(timeout=3) as client, contextlib.suppress(keel.AlreadyExistsError):
    {"buggy": buggy, "fixed": fixed}[sys.argv[1]](client)
pathlib.Path(os.environ["KEEL_RUN_DIR"], "confirmation").write_text("teapot")
