"""The tasks of docs/recipes.md. The keys are those that libkeel's tables use."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

import keel

# ---- Users with a unique e-mail ----


@dataclass
class User:
    name: str
    email: str


def save_user(client: keel.Client, user: User) -> None:
    def save(txn: keel.Transaction) -> None:
        if txn.get(f"users.email/{user.email}") not in (None, user.name):
            raise keel.AlreadyExistsError(f"another user has the e-mail {user.email}")
        if old := txn.get(f"users/{user.name}", User):
            txn.delete(f"users.email/{old.email}")
        txn.put(f"users/{user.name}", user)
        txn.put(f"users.email/{user.email}", user.name)

    client.transact(save)


def find_user(client: keel.Client, email: str) -> User | None:
    def find(txn: keel.Transaction) -> User | None:
        name = txn.get(f"users.email/{email}")
        return None if name is None else txn.get(f"users/{name}", User)

    return client.transact(find)


# ---- The orders of a user, newest first ----


@dataclass
class Order:
    user: str
    item: str


def list_orders(client: keel.Client, user: str) -> list[tuple[int, Order | None]]:
    def read(txn: keel.Transaction) -> list[tuple[int, Order | None]]:
        index = txn.scan(f"orders.user/{user}/", reverse=True, limit=20)
        return [(int(entry.value), txn.get(f"orders/{entry.value}", Order)) for entry in index]

    return client.transact(read)


# ---- Order numbers ----


def append_order(txn: keel.Transaction, order: Order) -> keel.Number:
    number = txn.add("orders.counter")
    txn.put(f"orders/{number}", order)
    txn.put(f"orders.user/{order.user}/{number}", number)
    return number


def store_order(client: keel.Client, order: Order) -> int:
    return client.transact(lambda txn: append_order(txn, order)).value


# ---- Stock ----


def restock(client: keel.Client, item: str, count: int) -> None:
    client.add(f"stock/{item}", count)


def sell(client: keel.Client, order: Order) -> int:
    def take(txn: keel.Transaction) -> keel.Number:
        txn.add(f"stock/{order.item}", -1, min=0)
        return append_order(txn, order)

    return client.transact(take).value


# ---- Logins that expire ----


def log_in(client: keel.Client, token: str, user: str) -> None:
    client.put(f"logins/{token}", user, ttl=timedelta(minutes=30))


def user_of(client: keel.Client, token: str) -> str | None:
    return client.get(f"logins/{token}")


# ---- Idempotency keys ----


def sell_once(client: keel.Client, request: str, order: Order) -> int:
    def take(txn: keel.Transaction) -> int | keel.Number:
        if earlier := txn.get(f"requests/{request}", int):
            return earlier
        txn.add(f"stock/{order.item}", -1, min=0)
        number = append_order(txn, order)
        txn.put(f"requests/{request}", number, ttl=timedelta(hours=24))
        return number

    return int(client.transact(take))


# ---- A task queue ----


def add_task(client: keel.Client, task: str) -> None:
    client.transact(lambda txn: txn.put(f"tasks/{txn.add('tasks.counter')}", task))


def claim_task(client: keel.Client) -> keel.Entry[str] | None:
    def claim(txn: keel.Transaction) -> keel.Entry[str] | None:
        for task in txn.scan("tasks/", limit=50):
            key = task.key.replace("tasks/", "claims/")
            if txn.get(key) is None:
                txn.put(key, "", ttl=60)
                return task
        return None

    return client.transact(claim)


def finish_task(client: keel.Client, task: keel.Entry[str]) -> None:
    client.delete(task.key)


# ---- A lock ----


def write_report_alone(client: keel.Client, report: str) -> None:
    with client.lock("locks/report") as lock:
        if not client.txn(when=[lock.held()], then=[keel.Put("report", report)]):
            raise RuntimeError("the lock was lost")


# ---- All of them at work ----


def main() -> None:
    with keel.Client() as client:
        save_user(client, User("ann", "ann@example.com"))
        try:
            save_user(client, User("bob", "ann@example.com"))
        except keel.AlreadyExistsError as error:
            print(error)
        print(find_user(client, "ann@example.com"))

        print("order", store_order(client, Order("ann", "cup")))
        restock(client, "teapot", 2)
        print("order", sell(client, Order("bob", "teapot")))
        for _ in range(2):
            print("order", sell_once(client, "r1", Order("ann", "teapot")))
        try:
            sell(client, Order("bob", "teapot"))
        except keel.CounterOutOfRangeError:
            print("sold out")
        for number, order in list_orders(client, "ann"):
            print(number, order)

        log_in(client, "f3a9", "ann")
        print(user_of(client, "f3a9"))

        add_task(client, "pack")
        add_task(client, "ship")
        while task := claim_task(client):
            print(task.value)
            finish_task(client, task)

        write_report_alone(client, "all is well")
        print(client.get("report"))


if __name__ == "__main__":
    main()
