"""The commands for explore_test.py: `python3 -m tests.system.shop.stories STORY ROLE`.

In each story, one service is the explored program. The setup starts the other services that the story needs, and the rival starts
a second instance of the explored one. The sandbox ends all of them with the run."""

import http.client
import json
import os
import pathlib
import subprocess
import sys
import types

from examples.shop.launcher.books import Books
from examples.shop.launcher.keel import Cluster
from examples.shop.launcher.processes import ShopError, wait_for
from tests.support.settings import program_path

TEAPOT = {"name": "Teapot", "name_zh": "茶壶", "picture": "teapot", "cents": 3200, "supplied": 1}
PURCHASE = {"items": {"teapot": 1}, "cents": 3200}


class RunCluster(Cluster):
    def __init__(self):  # pylint: disable=super-init-not-called
        pass

    def keelctl(self, *arguments, user=None):
        return subprocess.run([program_path("keelctl"), *arguments], capture_output=True, text=True, check=True).stdout


class Story:
    """The methods setup, drive, rival and check each run in a process of their own, and share notes in the run's directory."""

    explored = None

    def __init__(self):
        self.directory = pathlib.Path(os.environ["KEEL_RUN_DIR"])
        self.cluster = RunCluster()
        self.addresses = {**self.recall("addresses", {}), self.explored: f"127.0.0.1:{os.environ['KEEL_RUN_PORT']}"}

    def note(self, name, value):
        (self.directory / name).write_text(json.dumps(value))

    def recall(self, name, default=None):
        path = self.directory / name
        return json.loads(path.read_text()) if path.exists() else default

    def start(self, service, *flags):
        log = self.directory / f"{service}-{os.getpid()}.log"
        with open(log, "wb") as output:
            subprocess.Popen([program_path(f"shop-{service}"), f"--endpoints={os.environ['KEELCTL_ENDPOINTS']}", *flags], stdout=output)
        self.addresses[service] = wait_for(f"{service} has started", lambda: next(
            (json.loads(line)["address"] for line in log.read_text().split("\n")[:-1] if '"started"' in line), None))

    def ask(self, service, request, body=None, user=None, key="", allowed=()):
        """Repeats a request until the service replies, as the page does. Returns None for an error code in `allowed`."""
        def send():
            connection = http.client.HTTPConnection(self.addresses[service])
            connection.request(*request.split(), json.dumps(body or {}), {"Authorization": f"Bearer {self.recall(f'token-{user}')}", "Idempotency-Key": key})
            response = connection.getresponse()
            return response.status != 503 and (response.status, json.load(response))

        status, reply = wait_for(f"{service} answers {request}", send)
        if status != 200 and reply["code"] not in allowed:
            self.note("wrong-reply", f"{request} has returned {status}: {reply}")
            raise ShopError(self.recall("wrong-reply"))
        return reply if status == 200 else None

    def setup(self):
        self.note("clerk-password", "password")
        self.start("user", f"--clerk_password_file={self.directory}/clerk-password")
        for name in "ann", "bob":
            self.note(f"token-{name}", self.ask("user", "POST /api/users", {"name": name, "password": "password"})["token"])
        self.cluster.keelctl("put", "order/items/teapot", json.dumps(TEAPOT))

    def log_in_clerk(self):
        login = {"name": "clerk", "password": '"password"'}
        reply = wait_for("the clerk exists", lambda: self.ask("user", "POST /api/users/login", login, allowed=["wrong_password"]))
        self.note("token-clerk", reply["token"])

    def order(self, user, allowed=()):
        self.note(f"order-{user}", self.ask("order", "POST /api/orders", PURCHASE, user, "key", allowed))

    def check_books(self, seen_paid=()):
        books = Books(types.SimpleNamespace(home=self.cluster, clusters=[self.cluster]))
        accepted = {order["id"]: types.SimpleNamespace(order=order) for user in ("ann", "bob") if (order := self.recall(f"order-{user}"))}
        assert not (problems := list(books.problems(accepted, seen_paid))), problems
        assert len(books.orders) == len(accepted) == 1, f"the shop has {len(books.orders)} orders, and has confirmed {len(accepted)}"
        return next(iter(books.orders.values()))


class Checkout(Story):
    """Ann and Bob order the last teapot."""

    explored = "order"

    def setup(self):
        super().setup()
        self.start("payment")
        self.note("addresses", self.addresses)

    def buy(self, user):
        self.order(user, allowed=["sold_out"])

    def drive(self):
        self.buy("ann")

    def rival(self):
        self.start("order")
        self.buy("bob")

    def check(self):
        self.check_books()
        assert not self.cluster.read("order/holds/"), "a cart holds the sold teapot"


class Cart(Checkout):
    """They first put it into their carts, and a cart that holds it can be ordered."""

    def buy(self, user):
        if self.ask("order", "PUT /api/cart", PURCHASE, user, allowed=["sold_out"]):
            self.order(user)


class Payment(Story):
    """Ann pays her order in two windows, and the bank answers twice. The clerk then refunds it."""

    explored = "payment"
    order_flags = ()

    def setup(self):
        super().setup()
        self.log_in_clerk()
        for service in "payment", "bank":
            if service != self.explored:
                self.start(service)
        # The order service needs the payment service's queue.
        self.cluster.keelctl("queue", "create", "queue/payment")
        self.cluster.keelctl("table", "create", "payment/invoices")
        self.start("order", *self.order_flags)
        self.order("ann")
        self.note("addresses", self.addresses)

    def await_status(self, *statuses):
        key = f"payment/invoices/{self.recall('order-ann')['id']}"
        wait_for(f"the invoice is {statuses}", lambda: self.cluster.read(key)[key]["status"] in statuses)

    def pay(self, key):
        path = f"/api/payments/{self.recall('order-ann')['id']}"
        self.ask("payment", f"POST {path}", {"card": "twice"}, "ann", key)
        self.await_status("paid", "refunding", "refunded")
        self.ask("payment", f"POST {path}/refund", user="clerk")
        self.await_status("refunded")

    def drive(self):
        self.pay("first-window")

    def rival(self):
        self.start(self.explored)
        self.pay("second-window")

    def check(self):
        assert self.check_books()["status"] == "refunded"


class Bank(Payment):
    explored = "bank"


class Deadline(Payment):
    """The order's time has run out, and Ann pays while a worker cancels it."""

    order_flags = ("--pay_seconds=0",)

    def drive(self):
        self.await_status("cancelled", "paid")

    def rival(self):
        self.start("payment")
        request = f"POST /api/payments/{self.recall('order-ann')['id']}"
        self.note("is-paying", bool(self.ask("payment", request, {"card": "good"}, "ann", "key", allowed=["cancelled"])))

    def check(self):
        assert self.check_books()["status"] == ("paid" if self.recall("is-paying") else "cancelled")


class Registration(Story):
    """Two people want the same name. One of them gets it, logs out, and can log in again. A waiting mail is sent once."""

    explored = "user"

    def setup(self):
        self.cluster.keelctl("queue", "create", "queue/mail")
        self.cluster.keelctl("queue", "enqueue", "queue/mail", '{"user": "ann"}')

    def register(self, password):
        if reply := self.ask("user", "POST /api/users", {"name": "ann", "password": password}, allowed=["name_taken"]):
            self.note(f"token-{password}", reply["token"])
            self.ask("user", "POST /api/users/logout", user=password, allowed=["login_needed"])

    def drive(self):
        self.register("password-1")

    def rival(self):
        self.start("user")
        self.register("password-2")

    def check(self):
        owners = [password for password in ("password-1", "password-2") if self.recall(f"token-{password}")]
        assert len(owners) == 1, f"the name belongs to {owners}"
        assert self.ask("user", "GET /api/users/mails", user=owners[0], allowed=["login_needed"]) is None, "the logout is lost"
        self.ask("user", "POST /api/users/login", {"name": "ann", "password": owners[0]})
        wait_for("the mail is sent", lambda: not self.cluster.read("queue/mail/"))
        assert len(self.cluster.read("user/mails/")) == 1, "the mail is lost, or sent twice"


class Article(Story):
    """Two windows edit an article. No edit is lost, and the cache ends with the newest text."""

    explored = "article"

    def setup(self):
        super().setup()
        self.log_in_clerk()
        self.cluster.keelctl("put", "article/texts/tea", json.dumps(
            {"id": "tea", "title": "Tea", "text": "", "language": "en", "author": "clerk", "version": 1, "published_ms": 1, "edited_ms": 1}))

    def append(self, word):
        def edit():
            old = self.ask("article", "GET /api/articles/tea")
            new = {**old, "text": old["text"] + word}
            return word in old["text"] or self.ask("article", "PUT /api/articles/tea", new, "clerk", allowed=["edited_meanwhile"])

        wait_for("the edit is stored", edit)

    def drive(self):
        self.append("a")

    def rival(self):
        self.start("article")
        self.append("b")

    def check(self):
        stored = self.cluster.read("article/texts/tea")["article/texts/tea"]
        assert (sorted(stored["text"]), stored["version"]) == (["a", "b"], 3), stored
        assert [entry["version"] for entry in self.cluster.read("article/list/").values()] == [3]
        wait_for("the cache is current", lambda: self.ask("article", "GET /api/articles/tea") == stored)


STORIES = {story.__name__.lower(): story for story in (Checkout, Cart, Payment, Bank, Deadline, Registration, Article)}

if __name__ == "__main__":
    story = STORIES[sys.argv[1]]()
    assert sys.argv[2] != "check" or not story.recall("wrong-reply"), story.recall("wrong-reply")
    getattr(story, sys.argv[2])()
