"""A shop has charged a card, and refunds the money if storing the order raises an error. If only
the reply was lost, the customer gets both the goods and the money."""

import contextlib
import os
import pathlib
import sys

import keel


def refund():
    pathlib.Path(os.environ["KEEL_RUN_DIR"], "refunds").write_text("order 1")


def buggy(client):
    try:
        client.put("orders/1", "paid")
    except keel.KeelError:
        refund()


def fixed(client):
    """Only one of the two writes can succeed, whenever they arrive. The winner decides."""
    try:
        client.put("orders/1", "paid", create_only=True)
    except keel.KeelError:
        with contextlib.suppress(keel.AlreadyExistsError):
            client.put("orders/1", "cancelled", create_only=True)
        if client.get("orders/1") == "cancelled":
            refund()


with keel.Client(timeout=3) as client:
    {"buggy": buggy, "fixed": fixed}[sys.argv[1]](client)
