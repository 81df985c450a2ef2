"""The load of chaos_test.py. Each of its transactions keeps the sums of the money and of the stock.

Usage: python3 -m tests.system.feed.customers SEED. It runs until its input ends, and prints the id of each order that it has shipped."""

import os
import random
import sys
import threading
import time

import keel

from tests.system.feed.books import ACCOUNT_COUNT, FIRST_CENTS, FIRST_STOCK, ITEM_COUNT

ACCOUNTS = keel.Table("accounts")
STOCK = keel.Table("stock")
ORDERS = keel.Table("orders", indexes=["status"])
CUSTOMER_COUNT = 3
PAUSE_S = 0.01
FILL_BATCH = 100


def fill(client):
    for table in (ACCOUNTS, STOCK, ORDERS):
        client.create(table)
    if client.count(STOCK) == 0:
        for _ in range(ACCOUNT_COUNT // FILL_BATCH):
            client.transact(lambda tx: [tx.insert(ACCOUNTS, {"cents": FIRST_CENTS}) for _ in range(FILL_BATCH)])
        client.transact(lambda tx: [tx.insert(STOCK, {"count": FIRST_STOCK}, id=f"item-{item}") for item in range(ITEM_COUNT)])


class Customer:
    def __init__(self, client, seed):
        self.client, self.random = client, random.Random(seed)

    def pick_account(self):
        return self.random.randint(1, ACCOUNT_COUNT)

    def pick_order(self, tx, status):
        """Returns the id and the row of a recent order. Its choice is no part of the transaction, so that it causes no conflict."""
        rows = self.client.query(ORDERS.where(status=status), reverse=True, limit=200 if status == "shipped" else 10)
        number = self.random.choice(rows).id if rows else 0
        order = tx.get_row(ORDERS, number)
        return number, order if order and order["status"] == status else None

    def buy(self, tx):
        order = {"status": "open", "user": self.pick_account(), "item": f"item-{self.random.randrange(ITEM_COUNT)}",
                 "cents": self.random.randint(100, 999), "count": self.random.randint(1, 5)}
        tx.update(ACCOUNTS, order["user"], add={"cents": -order["cents"]})
        tx.update(STOCK, order["item"], add={"count": -order["count"]})
        tx.insert(ORDERS, order)

    def cancel(self, tx):
        number, order = self.pick_order(tx, "open")
        if order:
            tx.update(ACCOUNTS, order["user"], add={"cents": order["cents"]})
            tx.update(STOCK, order["item"], add={"count": order["count"]})
            tx.delete_row(ORDERS, number)

    def ship(self, tx):
        """Only a shipped order can be retired, and the shop never deletes one."""
        number, order = self.pick_order(tx, "open")
        if order:
            tx.update(ORDERS, number, set={"status": "shipped", "shipped": time.time_ns() // 1_000_000})
        return order and number

    def refund(self, tx):
        """Races with the retirement, which would make money if it deleted a row that has changed since its copy."""
        number, order = self.pick_order(tx, "shipped")
        if order:
            tx.update(ORDERS, number, add={"cents": -1})
            tx.update(ACCOUNTS, order["user"], add={"cents": 1})

    def transfer(self, tx):
        """Its accounts lie far apart, so that a copy reads them in different pages."""
        accounts = self.random.sample(range(1, ACCOUNT_COUNT + 1), 10)
        for account, cents in zip(accounts, [-9, *[1] * 9]):
            tx.update(ACCOUNTS, account, add={"cents": cents})

    def use_a_gift_card(self, tx):
        """Deletes a row, or creates it again under the same id."""
        card, account = f"card-{self.random.randrange(5)}", self.pick_account()
        if row := tx.get_row(ACCOUNTS, card):
            tx.delete_row(ACCOUNTS, card)
        else:
            tx.insert(ACCOUNTS, {"cents": 50}, id=card)
        tx.update(ACCOUNTS, account, add={"cents": row["cents"] if row else -50})

    def run(self):
        actions = [*[self.buy] * 3, *[self.ship] * 2, self.cancel, self.refund, self.transfer, self.use_a_gift_card]
        while True:
            try:
                if shipped := self.client.transact(self.random.choice(actions)):
                    os.write(1, b"%d\n" % shipped)
            except (keel.UnavailableError, keel.OutcomeUnknownError, keel.ConflictError, keel.CompactedError):
                pass
            time.sleep(PAUSE_S)


def end_after_a_failure(failure):
    sys.__excepthook__(failure.exc_type, failure.exc_value, failure.exc_traceback)
    os._exit(1)


def main(seed):
    threading.excepthook = end_after_a_failure
    client = keel.Client(connect_timeout=60)
    fill(client)
    for number in range(CUSTOMER_COUNT):
        threading.Thread(target=Customer(client, f"{seed}/{number}").run, daemon=True).start()
    sys.stdin.read()
    os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1])
