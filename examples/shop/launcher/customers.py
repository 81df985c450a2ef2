"""Simulated customers. They buy, and note every reply and every promise of the shop."""

import collections
import random
import threading
import time
import uuid

from .processes import WAIT_LIMIT_S, ShopError

PLENTY = 1_000_000
SCARCE_ITEM = "clock"
CARDS = ["good"] * 14 + ["twice"] * 3 + ["refused"] * 2 + ["slow"]
THINK_TIME_S = 1

# `key` and `body` are those of the request that placed the order.
Accepted = collections.namedtuple("Accepted", "time_s key body order")


class Customers:
    """`with Customers(shop)` lets them buy. At the end each one finishes the current purchase."""

    def __init__(self, shop):
        self.shop = shop
        self.lock = threading.Lock()
        self.requests = 0
        self.failures = []
        self.longest_wait_s = 0
        self.accepted = {}
        self.seen_paid = {}  # when a customer first saw that an order was paid
        self.errors = []
        self.is_closing = threading.Event()
        self.skips_pauses = threading.Event()
        self.is_abandoned = threading.Event()
        self.customers = [Customer(self, number) for number in range(shop.options.customers)]
        self.threads = [threading.Thread(target=customer.run, daemon=True) for customer in self.customers]

    def count_failures(self):
        """Returns the number of requests that had to be sent again, for whatever reason."""
        return len(self.failures) + sum(customer.api.resent for customer in self.customers)

    def availability_percent(self):
        return 100 - 100 * self.count_failures() / max(self.requests, 1)

    def __enter__(self):
        clerk = self.shop.clerk()
        for name, item in clerk.expect("GET", "/api/items").items():
            if name != SCARCE_ITEM:
                clerk.expect("PUT", f"/api/items/{name}", {**item, "supplied": PLENTY})
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        self.is_closing.set()
        self.skips_pauses.set()
        if kind is not None:
            self.is_abandoned.set()
            return
        for thread in self.threads:
            thread.join()
        if self.errors:
            raise ShopError(f"a customer got a wrong reply: {self.errors[0]}")

    def wait_for_orders(self, per_customer, skips_pauses=True):
        """Waits until the shop has accepted this many more orders for each customer, on average."""
        goal, deadline = len(self.accepted) + per_customer * len(self.customers), time.monotonic() + WAIT_LIMIT_S
        if skips_pauses:
            self.skips_pauses.set()
        while len(self.accepted) < goal:
            if self.errors or time.monotonic() > deadline:
                raise ShopError(f"the customers cannot buy: {(self.errors or self.failures or ['no reply'])[-1]}")
            time.sleep(0.05)
        self.skips_pauses.clear()


class Abandoned(Exception):
    """The shop is gone, and the customer gives up."""


class Customer:
    def __init__(self, group, number):
        self.group = group
        self.random = random.Random(number)
        self.api = group.shop.api()
        self.clerk_token = group.shop.clerk_token

    def run(self):
        try:
            while not self.group.is_closing.is_set():
                account = {"name": f"customer-{uuid.uuid4().hex[:12]}", "password": uuid.uuid4().hex}
                self.api.token = self.ask("POST", "/api/users", account)["token"]
                for _ in range(self.random.randint(1, 20)):
                    self.group.skips_pauses.wait(self.random.uniform(0, 2 * THINK_TIME_S))
                    if not self.group.is_closing.is_set():
                        self.visit()
                self.ask("POST", "/api/users/logout", allowed=["login_needed"])
        except Abandoned:
            pass
        except Exception as error:  # pylint: disable=broad-except
            self.group.errors.append(repr(error))

    def ask(self, method, path, body=None, key=None, allowed=()):
        """Repeats a request until the shop replies. Returns None for an error code in `allowed`."""
        began = time.monotonic()
        while True:
            if self.group.is_abandoned.is_set():
                raise Abandoned()
            reply = self.api.call(method, path, body, key)
            has_failed = reply.status in (0, 502, 503, 504)
            with self.group.lock:
                self.group.requests += 1
                if has_failed:
                    self.group.failures.append(f"{method} {path}: {reply.status} {reply.body}")
                elif "seen=" not in path:  # such a request waits for the bank on purpose
                    self.group.longest_wait_s = max(self.group.longest_wait_s, time.monotonic() - began)
            if reply.status == 200:
                return reply.body
            if has_failed and time.monotonic() - began < WAIT_LIMIT_S:
                time.sleep(0.1)
            elif not has_failed and reply.status < 500 and reply.body["code"] in allowed:
                return None
            else:
                raise ShopError(f"{method} {path} returned {reply.status}: {reply.body}")

    def sometimes(self, percent):
        return self.random.uniform(0, 100) < percent

    def visit(self):
        if self.sometimes(30):
            article = self.random.choice(self.ask("GET", "/api/articles")["items"])
            self.ask("GET", f"/api/articles/{article['id']}")
        catalogue = self.ask("GET", "/api/items")
        items = {name: self.random.randint(1, 3) for name in self.random.sample(sorted(catalogue), self.random.randint(1, 3))}
        if not self.ask("PUT", "/api/cart", {"items": items}, allowed=["sold_out"]) or self.sometimes(5):
            return
        key = str(uuid.uuid4())
        body = {"items": items, "cents": sum(catalogue[name]["cents"] * count for name, count in items.items())}
        order = self.ask("POST", "/api/orders", body, key, allowed=["sold_out"])
        if order is None:
            return
        self.group.accepted[order["id"]] = Accepted(time.time(), key, body, order)
        if self.sometimes(10) and self.ask("POST", "/api/orders", body, key) != order:
            raise ShopError(f"the key {key} has placed two orders")
        if self.sometimes(95):
            self.pay(order)
        if self.sometimes(10):
            self.ask("GET", "/api/orders")

    def pay(self, order):
        while order["status"] in ("open", "refused"):
            card = {"card": self.random.choice(CARDS)}
            # Some customers pay twice, as if they had two windows open.
            for _ in range(2 if self.sometimes(10) else 1):
                invoice = self.ask("POST", f"/api/payments/{order['id']}", card, str(uuid.uuid4()), allowed=["cancelled"])
            if invoice is None:
                return
            order = self.wait_for_bank(order, invoice)
        if order["status"] == "paid":
            self.group.seen_paid[order["id"]] = time.time()
            if self.sometimes(5):
                own_token, self.api.token = self.api.token, self.clerk_token
                self.ask("POST", f"/api/payments/{order['id']}/refund")
                self.api.token = own_token

    def wait_for_bank(self, order, invoice):
        deadline = time.monotonic() + WAIT_LIMIT_S
        while order["sequence"] < invoice["sequence"] or order["status"] == "paying":
            if time.monotonic() > deadline:
                raise ShopError(f"the order {order['id']} is still {order['status']}")
            order = self.ask("GET", f"/api/orders/{order['id']}?seen={order['sequence']}", allowed=["not_found"]) or order
        return order
