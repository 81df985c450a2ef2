"""Checks the books. It reads Keel directly, and compares the records of the order service, the payment
service, the bank and the customers with each other."""

import collections
import time

from .processes import ShopError, wait_for

INDEXED_TABLES = ("order/requests", "user/mails", "queue/order", "queue/payment", "queue/mail")

# A restore skips this many numbers, because lost orders may have had them. No other gap is allowed.
SKIPPED_BY_RESTORE = 1_000_000


def below(data, prefix):
    return {key[len(prefix):]: value for key, value in data.items() if key.startswith(prefix)}


def is_waiting_to_cancel(task):
    return "expire" in task["body"] and not task.get("attempts") and task["due_ms"] > time.time() * 1000


class Books:
    """A copy of all data, from a moment at which no task was due."""

    def __init__(self, shop):
        wait_for("the queues are empty", lambda: self._read(shop))
        for table in INDEXED_TABLES:
            shop.home.keelctl("table", "verify", table)

    def _read(self, shop):
        tasks = shop.home.read("queue/")
        self.dead_letters = [key for key, task in tasks.items() if task.get("dead_ms")]
        # Only the tasks that cancel unpaid orders may be waiting.
        if not all(task.get("dead_ms") or is_waiting_to_cancel(task) for task in tasks.values()):
            return False
        home = {key: value for prefix in ("order/", "payment/", "bank/", "user/mails/", "__keel/counters/order/")
                for key, value in shop.home.read(prefix).items()}
        self.orders_by_shard = [list(cluster.read("orders/").values()) for cluster in shop.clusters]
        self.items = below(home, "order/items/")
        for name, item in self.items.items():
            item["sold"] = home.get(f"order/sold/{name}", 0)
        self.last_number = home.get("__keel/counters/order/requests", 0)
        self.invoices = below(home, "payment/invoices/")
        self.ledger = list(below(home, "payment/ledger/").values())
        self.transfers = [each for each in below(home, "bank/transfers/").values() if each["accepted"]]
        self.mails = list(below(home, "user/mails/").values())
        self.requests = below(home, "order/requests/")
        return shop.home.read("queue/") == tasks  # nothing has run meanwhile

    @property
    def orders(self):
        return {order["id"]: order for shard in self.orders_by_shard for order in shard}

    def problems(self, accepted, seen_paid):
        """Yields everything that is wrong. The arguments are what the shop has promised to customers."""
        orders = self.orders
        if len(orders) != sum(map(len, self.orders_by_shard)):
            yield "an order is in two shards"
        for name in set(orders) ^ set(self.invoices):
            yield f"{name} has no order or no invoice"
        for name in set(orders) - {order["id"] for order in self.requests.values()}:
            yield f"the order {name} belongs to no request"
        numbers = [0, *sorted(order["number"] for order in orders.values()), self.last_number + 1]
        if any(later <= number or (later - number) % SKIPPED_BY_RESTORE != 1 for number, later in zip(numbers, numbers[1:])):
            yield f"the {len(orders)} orders do not have the numbers from 1 to {self.last_number}"
        for name, promise in accepted.items():
            if any(orders.get(name, {}).get(field) != promise.order[field] for field in ("number", "user", "items", "cents")):
                yield f"the accepted order {name} is lost or changed"
        for name in seen_paid:
            if orders.get(name, {}).get("status") not in ("paid", "refunded"):
                yield f"the payment of {name} is lost"
        yield from self._problems_with_money(orders)
        for name, item in self.items.items():
            ordered = sum(order["items"].get(name, 0) for order in orders.values()
                          if order["status"] not in ("cancelled", "refunded"))
            if not ordered == item["sold"] <= item["supplied"]:
                yield f"{ordered} of {name} are in orders, but {item['sold']} of {item['supplied']} are sold"
        for key in self.dead_letters:
            yield f"the task {key} has failed too often"

    def _problems_with_money(self, orders):
        moved, booked, mailed = (collections.defaultdict(list) for _ in range(3))
        for transfer in self.transfers:
            moved[transfer["order"]].append(transfer["cents"])
        for entry in self.ledger:
            booked[entry["order"]].append(-entry["accounts"]["sales"])
            if sum(entry["accounts"].values()) != 0:
                yield f"the ledger's entry for {entry['order']} does not sum to zero"
        for mail in self.mails:
            mailed[mail["order"]].append(mail["status"])
        for name in set(orders) | set(moved) | set(booked):
            order = orders.get(name, {"status": "missing", "cents": 0})
            status, cents = order["status"], order["cents"]
            if status != self.invoices.get(name, {}).get("status") or status in ("paying", "refunding"):
                yield f"the order {name} is {status}, and its invoice is {self.invoices.get(name)}"
            amounts = {"paid": [cents], "refunded": [-cents, cents]}.get(status, [])
            if not sorted(moved[name]) == sorted(booked[name]) == amounts:
                yield f"the order {name} is {status} at {cents} cents; the bank has {moved[name]}, the ledger {booked[name]}"
            if len(mailed[name]) != len(amounts):
                yield f"the order {name} is {status}, and has the mails {mailed[name]}"

    def summary(self):
        statuses = collections.Counter(order["status"] for order in self.orders.values())
        accounts = collections.Counter()
        for entry in self.ledger:
            accounts.update(entry["accounts"])
        payments = sum(transfer["cents"] > 0 for transfer in self.transfers)
        return {
            "orders": f"{len(self.orders)} (" + ", ".join(f"{count} {status}" for status, count in statuses.most_common()) + ")",
            "payments": f"{payments} at the bank, {len(self.transfers) - payments} refunds, {len(self.mails)} mails",
            "stock": f"{sum(item['sold'] for item in self.items.values())} items sold; sold out: "
                     + (", ".join(name for name, item in self.items.items() if item["sold"] == item["supplied"]) or "none"),
            "money": ", ".join(f"{name} {cents / 100:,.2f}" for name, cents in sorted(accounts.items()))
                     + f"; sum {sum(accounts.values()) / 100:.2f}"}


def close_books(shop, customers, promised_until_s=None):
    """Prints and checks the books, and returns them. After a restore, only earlier promises count."""
    books = Books(shop)
    lines = books.summary()
    until_s = promised_until_s or time.time()
    if promised_until_s is None:
        lines["availability"] = (f"{customers.availability_percent():.3f}% "
                                 f"({customers.count_failures()} of {customers.requests} requests failed)")
        if resent := customers.count_failures() - len(customers.failures):
            lines["availability"] += f"; on a connection that had just been closed: {resent}"
        lines["longest interruption"] = f"{customers.longest_wait_s:.2f} s (the longest wait of any customer for a reply)"
        for number, failure in enumerate(customers.failures[:3]):
            lines[f"failure {number + 1}"] = " ".join(failure.split())[:150]
    print("\nThe books", *(f"  {name:21} {text}" for name, text in lines.items()), sep="\n", flush=True)
    problems = list(books.problems({name: each for name, each in customers.accepted.items() if each.time_s < until_s},
                                   [name for name, time_s in customers.seen_paid.items() if time_s < until_s]))
    problems += shop.supervisor.crashes
    if problems:
        raise ShopError(f"the books have {len(problems)} errors:\n  " + "\n  ".join(problems[:20]))
    print("The books balance: no order is lost or paid twice, and stock and money are exact.\n", flush=True)
    return books
