"""The cases of shop_suite.py that call the shop's API. Each one leaves books that balance."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import signal
import subprocess
import time
import urllib.request
import uuid

from processes import ShopError, find_tool, wait_for
from shop import SHOP

PASSWORD = "a long password"
CASES = []


def case(function):
    CASES.append(function)
    return function


def new_key():
    return str(uuid.uuid4())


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


def call_instance(shop, process, method, path, token, body=None):
    """Calls one instance, not the balancer."""
    request = urllib.request.Request(f"http://{shop.addresses[process.name]}{path}", json.dumps(body).encode() if body else None,
                                     {"Authorization": f"Bearer {token}", "Idempotency-Key": new_key()}, method=method)
    with urllib.request.urlopen(request, timeout=120) as reply:
        return reply.read().decode()


@case
def the_balancer_serves_the_pages_and_nothing_else(shop):
    api = shop.api()
    for page in (SHOP / "web").iterdir():
        reply = api.call("GET", "/" if page.name == "index.html" else f"/{page.name}")
        assert (reply.status, reply.body) == (200, page.read_text())
        assert "default-src 'self'" in reply.headers["Content-Security-Policy"]
    api.connection.request("GET", "/api/items", headers={"A": "a" * 5000, "B": "b" * 5000})
    assert api.connection.getresponse().status == 200, "long headers"
    api = shop.api()
    subprocess.run([find_tool("promtool"), "check", "metrics"], text=True, check=True,
                   input=call_instance(shop, shop.instances["order"][0], "GET", "/metrics", ""))
    for path in ("/metrics", "/transfers", "/bank-answers", "/api/payments/../../bank-answers", "/api/nothing"):
        assert api.call("POST", path, {}).status in (400, 404), path


@case
def logins_are_checked_limited_and_ended(shop):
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


@case
def forged_and_expired_tokens_are_refused(shop):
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


@case
def malformed_requests_get_a_clear_error(shop):
    api = new_customer(shop)
    for body in ([], {}, {"items": []}, {"items": {"tea": 0}}, {"items": {"tea": -1}}, {"items": {"tea": 1.5}},
                 {"items": {"tea": 2**64 - 1}}, {"items": {"a/b": 1}}, {"items": {"tea": 1}, "cents": "1"}):
        assert code_of(api.call("POST", "/api/orders", body, new_key())) == (400, "bad_request"), str(body)
    assert code_of(api.call("POST", "/api/orders", {"items": {"tea": 1}, "cents": 850})) == (400, "bad_request")
    assert code_of(api.call("POST", "/api/orders", {"items": {"tea": 1}, "cents": 1}, new_key())) == (409, "price_changed")
    assert code_of(place(api, "nothing")) == (404, "not_found")
    assert code_of(api.call("PUT", "/api/cart", {"padding": "x" * 50_000})) == (413, "too_large")


@case
def the_last_items_are_sold_once(shop):
    item, customers = new_item(shop, 3), [new_customer(shop) for _ in range(8)]
    replies = in_parallel(8, lambda number: code_of(place(customers[number], item)))
    assert sorted(replies) == [(200, None)] * 3 + [(409, "sold_out")] * 5


@case
def the_largest_cart_can_be_replaced_and_ordered(shop):
    api, items = new_customer(shop), in_parallel(21, lambda _: new_item(shop, 1))
    for chosen in (items[1:], items[:20]):
        api.expect("PUT", "/api/cart", {"items": dict.fromkeys(chosen, 1)})
    api.expect("POST", "/api/orders", {"items": dict.fromkeys(items[1:], 1), "cents": 2000}, new_key())
    assert [available(shop, item) for item in items[:2]] == [1, 0]


@case
def one_key_places_one_order_and_it_is_paid_once(shop):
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


@case
def abandoned_carts_and_unpaid_orders_give_their_stock_back(shop):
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


@case
def a_request_that_the_balancer_has_given_up_is_not_executed(shop):
    api, process = new_customer(shop), shop.instances["order"][0]
    freeze(process)
    with contextlib.closing(http.client.HTTPConnection(shop.addresses[process.name])) as connection:
        connection.request("PUT", "/api/cart", '{"items": {"tea": 1}}', {"Authorization": f"Bearer {api.token}"})
    abandoned = process.log_path.read_text().count("abandoned")
    thaw(process)
    wait_for("the instance drops the request", lambda: process.log_path.read_text().count("abandoned") > abandoned)
    assert api.expect("GET", "/api/cart") == {"items": {}}


@case
def bad_registrations_do_not_stop_the_reloads(shop):
    weights = {"1.2.3.4:99999": 1, "1.2.3.4:80": 999, "1.2.3.4:80 backup": 1, "1.2.3.4.invalid:80": 1, "1.2.3.400:80": 1}
    bad = {"x": "not JSON", **{address: json.dumps({"Addr": address, "Weight": weight}) for address, weight in weights.items()}}
    for address, entry in bad.items():
        shop.home.keelctl("put", f"services/article/{address}", entry, user="article")
    added = shop.add_instance("article")
    servers = shop.directory / "servers.conf"
    wait_for("the list has the new instance", lambda: shop.addresses[added.name] in servers.read_text())
    assert "1.2.3.4" not in servers.read_text()
    shop.clerk().expect("GET", "/api/operator/status")
    for address in bad:
        shop.home.keelctl("del", f"services/article/{address}")
    added.stop()


@case
def the_agent_repeats_a_reload_that_the_balancer_has_missed(shop):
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


@case
def the_agent_notices_that_the_balancer_has_loaded_an_old_list(shop):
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


@case
def the_history_comes_in_pages_newest_first(shop):
    api, item = new_customer(shop), new_item(shop, 100)
    placed = [place(api, item).body["id"] for _ in range(22)]
    first = api.expect("GET", "/api/orders")
    second = api.expect("GET", f"/api/orders?after={first['next']}")
    assert [order["id"] for order in first["items"] + second["items"]] == placed[::-1]
    assert "next" not in second


@case
def the_task_of_a_frozen_worker_goes_to_another_and_takes_effect_once(shop):
    api = new_customer(shop)
    order = place(api, new_item(shop, 1)).body
    banks, workers = list(shop.instances["bank"]), list(shop.instances["payment"])
    freeze(*banks)
    paying = api.call("POST", f"/api/payments/{order['id']}", {"card": "good"}, new_key())
    wait_for("a worker has the task", lambda: shop.home.read("queue/payment/claims/"))
    freeze(*workers)
    thaw(*banks)
    # The set `chaos` waits until the leases of frozen instances expire. Here that would take ten seconds.
    for prefix in ("services/payment/", "queue/payment/claims/"):
        for entry in json.loads(shop.home.keelctl("get", prefix, "--prefix", "--write-out=json")).get("kvs", []):
            with contextlib.suppress(ShopError):  # on a slow machine it has expired meanwhile
                shop.home.keelctl("lease", "revoke", f"{entry['lease']:x}")
    substitute = shop.add_instance("payment")
    wait_for("the substitute runs the task", lambda: paying.headers["X-Request-Id"] in substitute.log_path.read_text())
    await_status(api, order, "paid")
    thaw(*workers)
    shop.wait_until_complete()
    substitute.stop()
    wait_for("the mail arrives", lambda: api.expect("GET", "/api/users/mails")["items"])
    assert sum(entry["order"] == order["id"] for entry in shop.home.read("payment/ledger/").values()) == 1


@case
def a_task_that_keeps_failing_waits_for_the_operator(shop):
    api, clerk = new_customer(shop), shop.clerk()
    task = {"id": "broken", "payload": {"order": "none", "status": "news"}}
    shop.home.keelctl("put", f"queue/mail/ready/{int(time.time() * 1000)}-broken", json.dumps(task))
    letters = wait_for("the task is dead", lambda: clerk.expect("GET", "/api/operator/status")["dead_letters"])
    assert "user" in letters[0]["error"], letters
    dead = shop.home.read("queue/mail/dead/")["queue/mail/dead/broken"]
    assert dead["attempts"] == 4
    wait_for("the alert arrives", lambda: any(alert["labels"]["alertname"] == "ShopDeadLetters" for alert in shop.alerts))
    dead["payload"]["user"] = api.name
    shop.home.keelctl("put", "queue/mail/dead/broken", json.dumps(dead))
    for _ in range(2):
        clerk.expect("POST", "/api/operator/dead-letters/broken")
    wait_for("the queue is empty", lambda: not shop.home.read("queue/mail/"))
    assert api.expect("GET", "/api/users/mails")["items"] == [dead["payload"]]


@case
def articles_have_a_history_and_every_cache_follows_edits(shop):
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
