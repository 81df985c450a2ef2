"""A shop caches a price, and a watch keeps the cache fresh. But events can be late, so the shop
sells at the old price after the change has been confirmed."""

import http.server
import os
import sys
import threading

import keel


def buggy():
    client.put("orders/1", cache["price"])


def fixed():
    """The cache only guesses the price, and the write checks that guess."""
    price = cache["price"]
    while not client.txn(when=[keel.value("price") == price], then=[keel.Put("orders/1", price)]):
        price = client.get("price")


class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        {"buggy": buggy, "fixed": fixed}[sys.argv[1]]()
        self.send_response(200)
        self.end_headers()


with keel.Client(timeout=3) as client, client.watch("price") as changes:
    cache = {"price": client.get("price")}
    server = http.server.HTTPServer(("127.0.0.1", int(os.environ["KEEL_RUN_PORT"])), Shop)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    for change in changes:
        cache["price"] = change.entry.value
