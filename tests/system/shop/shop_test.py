"""Tests the example shop. The cases of a set share one shop, and run in the order of this file.

    tests/system/shop/shop_test.py --server build/bin/keeld --set haproxy|nginx|chaos [--only WORD] [--slow]
                             [--screenshots docs/tutorial/shop]

No case asserts a time. Except in the set `chaos`, the timeouts are so long that a request fails only if the
shop loses it."""

import copy
import http.server
import json
import pathlib
import random
import shutil
import subprocess
import tempfile
import threading

import pytest

HERE = pathlib.Path(__file__).resolve().parent

import drills
from books import Books
from customers import Customers
from main import DRILL_FLAGS, parse
from processes import wait_for
from shop import PORTS, SERVICES, SHOP, Shop

from tests.support.browser import browser_command
from tests.support.ports import free_ports
from tests.support.suite import option
from tests.system.shop import shop_api

SET = option("--set", "haproxy")
SCREENSHOTS = option("--screenshots", "")
PATIENT = ["--timeout-ms=60000"]
ARGUMENTS = {"haproxy": PATIENT, "nginx": [*PATIENT, "--balancer=nginx"],
             "chaos": ["--balance=least-connections"]}
SERVICE_LINES_MAX = 3000


class TestShop(Shop):
    def __init__(self, server):
        directory = tempfile.mkdtemp(prefix="keel-shop-")
        flags = DRILL_FLAGS if SET == "chaos" else {"all": ["--lease_seconds=10"], "user": ["--task_attempts=4"]}
        super().__init__(parse([*ARGUMENTS[SET], "--customers=4", f"--port={free_ports(PORTS)[0]}", f"--directory={directory}",
                                f"--programs={pathlib.Path(server).parent}"]), flags)

    def _start_monitoring(self):
        if SET == "haproxy":  # only its cases look at metrics and alerts
            super()._start_monitoring()

    def __exit__(self, *error):
        super().__exit__(*error)
        shutil.rmtree(self.directory)

    def print_logs(self):
        for log in sorted(self.directory.glob("*.log")):
            lines = [line for line in log.read_text(errors="replace").splitlines() if '"status":200' not in line]
            print(f"---- the end of {log.name}", *lines[-8:], sep="\n")


pytestmark = pytest.mark.cluster(shared=True, make=TestShop)


def a_customer_buys_in_a_browser_while_the_leader_is_killed(shop):
    command = [*browser_command(shop.options.programs.parent, HERE / "browser.mjs"), shop.https_url, shop.clerk_password, SCREENSHOTS]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as browser:
        for line in browser.stdout:
            assert line == "kill the leader\n"
            leader = shop.home.leader()
            leader.popen.kill()
            shop.report("killed", f"{leader.name} (leader)")
            print("done", file=browser.stdin, flush=True)
    assert browser.returncode == 0
    shop.wait_until_complete()


def the_books_notice_every_kind_of_error(shop):
    with Customers(shop) as customers:
        customers.wait_for_orders(per_customer=2)
    books = Books(shop)
    paid = next(order["id"] for order in books.orders.values()
                if order["status"] == "paid" and order["id"] in customers.accepted)

    def of_paid(records):
        return next(each for each in records if each["order"] == paid)

    def lose_order(wrong):
        wrong.orders_by_shard = [[order for order in shard if order["id"] != paid] for shard in wrong.orders_by_shard]
    for words, damage in (
            ("is lost", lose_order),
            ("two shards", lambda wrong: wrong.orders_by_shard.append([wrong.orders[paid]])),
            ("the bank has", lambda wrong: wrong.transfers.append(of_paid(wrong.transfers))),
            ("the ledger", lambda wrong: wrong.ledger.append(of_paid(wrong.ledger))),
            ("sum to zero", lambda wrong: of_paid(wrong.ledger)["accounts"].update(fees=-1)),
            ("has the mails", lambda wrong: wrong.mails.append(of_paid(wrong.mails))),
            ("are sold", lambda wrong: wrong.items["tea"].update(sold=wrong.items["tea"]["sold"] + 1)),
            ("the numbers from 1", lambda wrong: wrong.orders[paid].update(number="0")),
            ("the index", lambda wrong: wrong.mail_index.pop()),
            ("no request", lambda wrong: wrong.requests.clear())):
        wrong = copy.deepcopy(books)
        damage(wrong)
        assert any(words in problem for problem in wrong.problems(customers.accepted, customers.seen_paid)), words
    assert list(books.problems(customers.accepted, customers.seen_paid)) == []


def a_failure_is_posted_to_the_webhook(shop):
    posts = []

    class Webhook(http.server.BaseHTTPRequestHandler):
        def do_POST(self):  # pylint: disable=invalid-name
            posts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(200)
            self.end_headers()

    def has_posted(status):
        return any(post["status"] == status and post["alerts"][0]["labels"].get("of") == "payment" for post in posts)
    with http.server.HTTPServer(("127.0.0.1", 0), Webhook) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        shop.options.webhook = [f"http://127.0.0.1:{server.server_port}/"]
        drills.detection(shop)
        wait_for("the webhook has both posts", lambda: has_posted("firing") and has_posted("resolved"))
        shop.options.webhook = []
        server.shutdown()


def the_services_stay_small(_):
    lines = sum(len(path.read_text().splitlines()) for path in SHOP.rglob("*") if path.suffix in (".h", ".cc"))
    print(f"{lines} lines of C++")
    assert lines <= SERVICE_LINES_MAX


# These two cases do not check the drill's goals, which depend on the speed of the machine.
def every_kind_of_process_is_killed_and_frozen_and_the_books_stay_exact(shop):
    # The instances freeze for longer than their leases last, and the leader for longer than an election.
    faults = [drills.Fault(["leader", "agent"], freeze_s=0), drills.Fault(["follower", *SERVICES], freeze_s=4),
              drills.Fault(["leader", "agent"], freeze_s=2), drills.Fault(["follower", *SERVICES], freeze_s=0)]
    drills.chaos(shop, checks_goals=False, faults=[*faults, next(drills.random_faults(random.Random(1), 3600))])


def ten_minutes_of_chaos_leave_the_books_exact(shop):
    shop.options.time, shop.options.customers = 600, 8
    drills.chaos(shop, checks_goals=False)


CASES = {
    "haproxy": [the_services_stay_small, a_customer_buys_in_a_browser_while_the_leader_is_killed, *shop_api.CASES,
                drills.access, a_failure_is_posted_to_the_webhook, the_books_notice_every_kind_of_error, drills.upgrade, drills.balancing,
                drills.backup, drills.redundancy],
    "nginx": [shop_api.the_balancer_serves_the_pages_and_nothing_else, drills.balancing, drills.capacity, drills.redundancy],
    "chaos": [every_kind_of_process_is_killed_and_frozen_and_the_books_stay_exact],
}
# tests/system/sdk/sdk_test.py also moves keys between clusters under load. After `sharding`, `backup` restores two clusters.
SLOW_CASES = {"haproxy": [drills.sharding, drills.backup], "nginx": [], "chaos": [ten_minutes_of_chaos_leave_the_books_exact]}

if __name__ == "__main__":
    for case in CASES[SET]:
        SUITE.case(case)
    for case in SLOW_CASES[SET]:
        SUITE.case(case, slow=True)
    SUITE.main("setpriv")
