"""Tests the example shop behind HAProxy. The tests share one shop, and each one leaves books that balance.

With SHOP_SCREENSHOTS=docs/tutorial/shop the test in the browser makes the pictures of the tutorial."""

import base64
import concurrent.futures
import contextlib
import copy
import http.client
import http.server
import json
import os
import pathlib
import re
import signal
import subprocess
import threading
import time
import uuid

import pytest

from examples.shop.launcher import drills
from examples.shop.launcher.books import Books
from examples.shop.launcher.customers import Customers
from examples.shop.launcher.processes import wait_for
from examples.shop.launcher.shop import SHOP
from tests.support.browser import browser_command
from tests.support.cluster import PATIENT_ENVIRONMENT
from tests.support.pages import shell_blocks
from tests.system.shop.shops import PATIENT, TemporaryShop, call_instance, check_pages, new_key

pytestmark = pytest.mark.xdist_group("shop_haproxy")
PASSWORD = "a long password"
SERVICE_LINES_MAX = 3000


@pytest.fixture(scope="module")
def shared_shop():
    with TemporaryShop(PATIENT) as running:
        yield running


@pytest.fixture
def shop(shared_shop, request):
    """Scraping costs more than most tests do, so Prometheus ends after the first tests, which need it."""
    if "prometheus" in shared_shop.supervisor.processes and "prometheus" not in request.fixturenames:
        shared_shop.supervisor.processes["prometheus"].stop(signal.SIGKILL)
    return shared_shop


@pytest.fixture
def prometheus(shared_shop):
    if "prometheus" not in shared_shop.supervisor.processes:
        shared_shop.monitoring.start()
    shared_shop.supervisor.processes["prometheus"].start()


def new_customer(shop):
    api = shop.api()
    api.name = f"test-{uuid.uuid4().hex[:8]}"
    api.token = api.expect("POST", "/api/users", {"name": api.name, "password": PASSWORD})["token"]
    return api


def new_item(shop, supplied):
    name = f"item-{uuid.uuid4().hex[:8]}"
    shop.clerk().expect("PUT", f"/api/items/{name}",
                        {"name": name, "name_zh": name, "picture": "?", "cents": 100, "supplied": supplied})
    return name


def code_of(reply):
    return reply.status, reply.body.get("code")


def place(api, item, count=1, key=None):
    return api.call("POST", "/api/orders", {"items": {item: count}, "cents": 100 * count}, key or new_key())


def available(shop, item):
    return shop.api().expect("GET", "/api/items")[item]["available"]


def await_status(api, order, status):
    wait_for(f"the order is {status}", lambda: api.expect("GET", f"/api/orders/{order['id']}")["status"] == status)


def in_parallel(count, work):
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, range(count)))


def freeze(*processes):
    """Also waits until they have stopped, because their threads may run for a while after the signal."""
    for process in processes:
        process.send(signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


def thaw(*processes):
    for process in processes:
        process.send(signal.SIGCONT)


def test_the_services_stay_small():
    lines = sum(len(path.read_text().splitlines()) for path in SHOP.rglob("*") if path.suffix in (".h", ".cc"))
    print(f"{lines} lines of C++")
    assert lines <= SERVICE_LINES_MAX


@pytest.mark.usefixtures("prometheus")
def test_a_customer_buys_in_a_browser_while_the_leader_is_killed(shop):
    command = [*browser_command(pathlib.Path(__file__).with_name("browser.mjs")), shop.https_url, shop.clerk_password,
               os.environ.get("SHOP_SCREENSHOTS", "")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as browser:
        for line in browser.stdout:
            assert line == "kill the leader\n"
            leader = shop.home.leader()
            leader.send(signal.SIGKILL)
            shop.report("killed", f"{leader.name} (leader)")
            print("done", file=browser.stdin, flush=True)
    assert browser.returncode == 0
    shop.wait_until_complete()


@pytest.mark.usefixtures("prometheus")
def test_a_task_that_keeps_failing_waits_for_the_operator(shop):
    api, clerk = new_customer(shop), shop.clerk()
    shop.home.keelctl("queue", "enqueue", "queue/mail", json.dumps({"order": "none", "status": "news"}))
    letters = wait_for("the task is dead", lambda: clerk.expect("GET", "/api/operator/status")["dead_letters"])
    assert "user" in letters[0]["error"], letters
    (key, dead), = [(key, task) for key, task in shop.home.read("queue/mail/").items() if task.get("dead_ms")]
    assert dead["attempts"] == 4
    wait_for("the alert arrives", lambda: any(alert["labels"]["alertname"] == "ShopDeadLetters" for alert in shop.alerts))
    dead["body"]["user"] = api.name
    shop.home.keelctl("put", key, json.dumps(dead))
    for _ in range(2):
        clerk.expect("POST", f"/api/operator/dead-letters/{letters[0]['id']}")
    wait_for("the queue is empty", lambda: not shop.home.read("queue/mail/"))
    assert api.expect("GET", "/api/users/mails")["items"] == [dead["body"]]


@pytest.mark.usefixtures("prometheus")
def test_a_failure_is_posted_to_the_webhook(shop):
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


def test_the_balancer_serves_the_pages_and_nothing_else(shop):
    check_pages(shop)


def test_logins_are_checked_limited_and_ended(shop):
    api = new_customer(shop)
    right, wrong = {"name": api.name, "password": PASSWORD}, {"name": api.name, "password": "another password"}
    assert api.call("POST", "/api/users", right).status == 200, "a repeated registration"
    assert code_of(api.call("POST", "/api/users", wrong)) == (409, "name_taken")
    assert code_of(api.call("POST", "/api/users", {**right, "name": "a/b"})) == (400, "bad_name")
    assert code_of(api.call("POST", "/api/users", {"name": "brief", "password": "密码密"})) == (400, "short_password")
    assert code_of(api.call("POST", "/api/users/login", {**right, "name": "nobody"})) == (401, "wrong_password")
    assert shop.home.read(f"user/accounts/{api.name}").popitem()[1]["password_hash"].startswith("$y$")

    shop.clerk().expect("POST", "/api/users/rotate-key")
    newer = shop.api(api.expect("POST", "/api/users/login", right)["token"])
    assert newer.token.split(".")[0] != api.token.split(".")[0], "the key did not change"
    api.expect("GET", "/api/cart")
    api.expect("POST", "/api/users/logout")
    assert [api.call("GET", "/api/cart").status for _ in range(4)] == [401] * 4
    newer.expect("GET", "/api/cart")

    assert newer.call("PUT", f"/api/users/{api.name}/role", {"role": "clerk"}).status == 403
    shop.clerk().expect("PUT", f"/api/users/{api.name}/role", {"role": "clerk"})
    assert api.expect("POST", "/api/users/login", right)["role"] == "clerk"
    demoted = shop.api(api.expect("POST", "/api/users/login", right)["token"])
    shop.clerk().expect("PUT", f"/api/users/{api.name}/role", {"role": "customer"})
    assert demoted.call("PUT", f"/api/users/{api.name}/role", {"role": "clerk"}).status == 403
    in_parallel(10, lambda _: shop.api().call("POST", "/api/users/login", wrong))
    assert code_of(api.call("POST", "/api/users/login", right)) == (429, "too_many_logins")


def test_forged_and_expired_tokens_are_refused(shop):
    def encode(value):
        return base64.urlsafe_b64encode(json.dumps(value).encode()).decode().rstrip("=")
    api = new_customer(shop)
    header, claims, signature = api.token.split(".")
    as_clerk = encode({**json.loads(base64.urlsafe_b64decode(claims + "==")), "role": "clerk"})
    without_algorithm = encode({**json.loads(base64.urlsafe_b64decode(header + "==")), "alg": "none"})
    for token in (f"{header}.{as_clerk}.{signature}", f"{without_algorithm}.{claims}.", f"{header}.{claims}", "..",
                  f"{encode({'kid': 7})}.{claims}.{signature}", f"{encode({'kid': ''})}.{claims}.{signature}", api.token + "="):
        assert code_of(shop.api(token).call("GET", "/api/cart")) == (401, "login_needed"), token

    brief = shop.add_instance("user", "--token_seconds=0", "--weight=1")
    shop.wait_until_complete()
    reply = call_instance(shop, brief, "POST", "/api/users/login", "", {"name": api.name, "password": PASSWORD})
    brief.stop()
    assert shop.api(json.loads(reply)["token"]).call("GET", "/api/cart").status == 401


def test_malformed_requests_get_a_clear_error(shop):
    api = new_customer(shop)
    for body in ([], {}, {"items": []}, {"items": {"tea": 0}}, {"items": {"tea": -1}}, {"items": {"tea": 1.5}},
                 {"items": {"tea": 2**64 - 1}}, {"items": {"a/b": 1}}, {"items": {"tea": 1}, "cents": "1"}):
        assert code_of(api.call("POST", "/api/orders", body, new_key())) == (400, "bad_request"), str(body)
    assert code_of(api.call("POST", "/api/orders", {"items": {"tea": 1}, "cents": 850})) == (400, "bad_request")
    assert code_of(api.call("POST", "/api/orders", {"items": {"tea": 1}, "cents": 1}, new_key())) == (409, "price_changed")
    assert code_of(place(api, "nothing")) == (404, "not_found")
    assert code_of(api.call("PUT", "/api/cart", {"padding": "x" * 50_000})) == (413, "too_large")


def test_the_last_items_are_sold_once(shop):
    item, customers = new_item(shop, 3), [new_customer(shop) for _ in range(8)]
    replies = in_parallel(8, lambda number: code_of(place(customers[number], item)))
    assert sorted(replies) == [(200, None)] * 3 + [(409, "sold_out")] * 5


def test_the_largest_cart_can_be_replaced_and_ordered(shop):
    api, items = new_customer(shop), in_parallel(21, lambda _: new_item(shop, 1))
    for chosen in (items[1:], items[:20]):
        api.expect("PUT", "/api/cart", {"items": dict.fromkeys(chosen, 1)})
    api.expect("POST", "/api/orders", {"items": dict.fromkeys(items[1:], 1), "cents": 2000}, new_key())
    assert [available(shop, item) for item in items[:2]] == [1, 0]


def test_one_key_places_one_order_and_it_is_paid_once(shop):
    api, item, key = new_customer(shop), new_item(shop, 100), new_key()
    orders = in_parallel(8, lambda _: place(shop.api(api.token), item, 2, key).body)
    order, path = orders[0], f"/api/payments/{orders[0]['id']}"
    assert orders == [order] * 8
    assert available(shop, item) == 98
    assert code_of(place(api, item, 3, key)) == (422, "key_reused")
    stranger = new_customer(shop)
    assert stranger.call("GET", f"/api/orders/{order['id']}").status == 404
    assert stranger.call("POST", path, {"card": "good"}, new_key()).status == 404
    assert code_of(shop.clerk().call("POST", f"{path}/refund")) == (409, "not_paid")

    request_id = api.call("POST", path, {"card": "bad"}, key).headers["X-Request-Id"]
    await_status(api, order, "refused")
    assert api.expect("POST", path, {"card": "bad"}, key)["status"] == "refused"
    for service in ("payment", "bank", "order"):
        wait_for(f"the {service} service logs the request id",
                 lambda service=service: any(request_id in one.log_path.read_text() for one in shop.instances[service]))
    in_parallel(8, lambda _: shop.api(api.token).expect("POST", path, {"card": "twice"}, new_key()))
    await_status(api, order, "paid")
    in_parallel(4, lambda _: shop.clerk().expect("POST", f"{path}/refund"))
    await_status(api, order, "refunded")
    wait_for("the stock is back", lambda: available(shop, item) == 100)
    transfers = shop.home.read(f"bank/transfers/{order['id']}/").values()
    assert sorted(each["cents"] for each in transfers if each["accepted"]) == [-200, 200]


def test_abandoned_carts_and_unpaid_orders_give_their_stock_back(shop):
    first, second, item = new_customer(shop), new_customer(shop), new_item(shop, 2)
    first.expect("PUT", "/api/cart", {"items": {item: 2}})
    assert available(shop, item) == 0
    assert code_of(second.call("PUT", "/api/cart", {"items": {item: 1}})) == (409, "sold_out")
    assert code_of(place(second, item)) == (409, "sold_out")

    brief = shop.add_instance("order", "--cart_seconds=4", "--pay_seconds=1", "--weight=1")
    shop.wait_until_complete()
    call_instance(shop, brief, "PUT", "/api/cart", first.token, {"items": {item: 2}})
    wait_for("the cart expires", lambda: available(shop, item) == 2)
    assert first.expect("GET", "/api/cart") == {"items": {}}
    order = json.loads(call_instance(shop, brief, "POST", "/api/orders", second.token, {"items": {item: 2}, "cents": 200}))
    brief.stop()
    await_status(second, order, "cancelled")
    wait_for("the stock is back", lambda: available(shop, item) == 2)
    assert code_of(second.call("POST", f"/api/payments/{order['id']}", {"card": "good"}, new_key())) == (409, "cancelled")


def test_a_request_that_the_balancer_has_given_up_is_not_executed(shop):
    api, process = new_customer(shop), shop.instances["order"][0]
    freeze(process)
    with contextlib.closing(http.client.HTTPConnection(shop.addresses[process.name])) as connection:
        connection.request("PUT", "/api/cart", '{"items": {"tea": 1}}', {"Authorization": f"Bearer {api.token}"})
    abandoned = process.log_path.read_text().count("abandoned")
    thaw(process)
    wait_for("the instance drops the request", lambda: process.log_path.read_text().count("abandoned") > abandoned)
    assert api.expect("GET", "/api/cart") == {"items": {}}


def test_bad_registrations_do_not_stop_the_reloads(shop):
    weights = {"1.2.3.4:99999": 1, "[::1]:1": 999, "1.2.3.4:80 backup": 1, "1.2.3.4.invalid:80": 1, "1.2.3.400:80": 1}
    bad = {"x": "not JSON", **{address: json.dumps({"Addr": address, "Weight": weight}) for address, weight in weights.items()}}
    for address, entry in bad.items():
        shop.home.keelctl("put", f"services/article/{address}", entry, user="article")
    added = shop.add_instance("article")
    servers = shop.directory / "servers.conf"
    wait_for("the list has the new instance", lambda: shop.addresses[added.name] in servers.read_text())
    assert "1.2.3.4" not in servers.read_text()
    assert "[::1]:1 weight 256" in servers.read_text()
    shop.wait_until_complete()
    shop.clerk().expect("GET", "/api/operator/status")
    for address in bad:
        shop.home.keelctl("del", f"services/article/{address}")
    added.stop()


def test_the_agent_repeats_a_reload_that_the_balancer_has_missed(shop):
    pid_file = shop.directory / "balancer.pid"
    pid = pid_file.read_text()
    shop.wait_until_complete()
    with subprocess.Popen(["sleep", "600"]) as decoy:
        pid_file.write_text(str(decoy.pid))
        added = shop.add_instance("article")
        assert decoy.wait() == -signal.SIGUSR2
    pid_file.write_text(pid)
    api = shop.api()
    wait_for("the new instance gets requests",
             lambda: api.call("GET", "/api/articles") and "GET /api/articles" in added.log_path.read_text())
    added.stop()


def test_the_agent_notices_that_the_balancer_has_loaded_an_old_list(shop):
    """A slow reload may end after the list has changed again."""
    shop.wait_until_complete()
    version, api = shop.directory / "version.conf", shop.api()
    current = version.read_text()
    version.with_suffix(".old").write_text(current.replace(api.call("GET", "/server-list").body, "old-list"))
    version.with_suffix(".old").rename(version)

    def has_old_list():
        shop.supervisor.processes["balancer"].send(signal.SIGUSR2)
        time.sleep(0.3)
        return shop.api().call("GET", "/server-list").body == "old-list"
    wait_for("the balancer has the old list", has_old_list)
    version.with_suffix(".old").write_text(current)
    version.with_suffix(".old").rename(version)
    shop.wait_until_complete()


def test_the_history_comes_in_pages_newest_first(shop):
    api, item = new_customer(shop), new_item(shop, 100)
    placed = [place(api, item).body["id"] for _ in range(22)]
    first = api.expect("GET", "/api/orders")
    second = api.expect("GET", f"/api/orders?after={first['next']}")
    assert [order["id"] for order in first["items"] + second["items"]] == placed[::-1]
    assert "next" not in second


def test_mails_come_in_pages(shop):
    api = new_customer(shop)
    for number in range(22):
        shop.home.keelctl("put", f"user/mails/old-{number:02}", json.dumps({"user": api.name, "order": number, "status": "news"}))
    first = api.expect("GET", "/api/users/mails")
    second = api.expect("GET", f"/api/users/mails?after={first['next']}")
    assert [mail["order"] for mail in first["items"] + second["items"]] == list(range(21, -1, -1))
    assert "next" not in second
    assert api.call("GET", "/api/users/mails?after=xyz").status == 400
    shop.home.keelctl("del", "user/mails/old-", "--prefix")


def test_the_task_of_a_frozen_worker_goes_to_another_and_takes_effect_once(shop):
    api = new_customer(shop)
    order = place(api, new_item(shop, 1)).body
    banks, workers = list(shop.instances["bank"]), list(shop.instances["payment"])
    freeze(*banks)
    paying = api.call("POST", f"/api/payments/{order['id']}", {"card": "good"}, new_key())
    wait_for("a worker has the task", lambda: any(task.get("attempts") for task in shop.home.read("queue/payment/").values()))
    freeze(*workers)
    thaw(*banks)
    # The substitute gets the task when the claim of the frozen worker has ended.
    substitute = shop.add_instance("payment")
    wait_for("the substitute runs the task", lambda: paying.headers["X-Request-Id"] in substitute.log_path.read_text())
    await_status(api, order, "paid")
    thaw(*workers)
    shop.wait_until_complete()
    substitute.stop()
    wait_for("the mail arrives", lambda: api.expect("GET", "/api/users/mails")["items"])
    assert sum(entry["order"] == order["id"] for entry in shop.home.read("payment/ledger/").values()) == 1


def test_articles_have_a_history_and_every_cache_follows_edits(shop):
    clerk, path = shop.clerk(), "/api/articles/news"
    for version in range(3):
        article = {"title": f"Title {version}", "text": "文" * 5000, "language": "zh", "version": version}
        assert [clerk.expect("PUT", path, article)["version"] for _ in range(2)] == [version + 1] * 2
        for process in shop.instances["article"][:2]:
            def read(process=process, path=path):
                return call_instance(shop, process, "GET", path, "")
            wait_for("the instance has the edit", lambda: json.loads(read())["title"] == article["title"])
            wait_for("the cache is used", lambda: read() and re.search(r"\nshop_cache_hits_total [1-9]", read(path="/metrics")))
    assert code_of(clerk.call("PUT", path, {**article, "title": "Late", "version": 1})) == (409, "edited_meanwhile")
    assert [each["title"] for each in clerk.expect("GET", f"{path}/history")["items"]] == ["Title 2", "Title 1", "Title 0"]
    assert new_customer(shop).call("PUT", path, {**article, "version": 3}).status == 403


def test_the_books_notice_every_kind_of_error(shop):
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
            ("the numbers from 1", lambda wrong: wrong.orders[paid].update(number=0)),
            ("no request", lambda wrong: wrong.requests.clear())):
        wrong = copy.deepcopy(books)
        damage(wrong)
        assert any(words in problem for problem in wrong.problems(customers.accepted, customers.seen_paid)), words
    assert list(books.problems(customers.accepted, customers.seen_paid)) == []


def test_three_commands_lead_from_the_invoices_to_a_report(shop, postgres):
    place(new_customer(shop), new_item(shop, 5), count=2)
    block, = shell_blocks("docs/guides/reports.md", __file__)
    report = subprocess.check_output(["bash", "-ec", block.script.replace("build/shop/", f"{shop.directory}/")], text=True,
                                     env=postgres.environment(PATIENT_ENVIRONMENT))
    invoices = shop.home.read("payment/invoices/").values()
    lines = re.findall(r"^ \w+ +\| +(\d+) \| +(\d+)$", report, re.MULTILINE)
    assert [sum(map(int, column)) for column in zip(*lines)] == [len(invoices), sum(invoice["cents"] for invoice in invoices)]


# The last drill does not restart the processes that it kills.
@pytest.mark.parametrize("drill", ["access", "upgrade", "balancing", "backup", "redundancy"])
def test_the_drill_passes(shop, drill):
    drills.DRILLS[drill](shop)


@pytest.fixture
def own_shop():
    with TemporaryShop(PATIENT) as running:
        yield running


@pytest.mark.slow
def test_the_orders_are_sharded_and_both_clusters_are_restored(own_shop):
    drills.sharding(own_shop)
    drills.backup(own_shop)
