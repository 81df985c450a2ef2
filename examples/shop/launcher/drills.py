"""Drills: each one disturbs the open shop while customers buy, and then checks the books. A drill raises
ShopError if the shop breaks a promise."""

import collections
import concurrent.futures
import itertools
import json
import random
import signal
import time

from .books import close_books
from .customers import Customers
from .processes import ShopError, wait_for
from .shop import say

AVAILABILITY_PERCENT_MIN = 99.9
INTERRUPTION_S_MAX = 2
FAILOVER_S_MAX = 0.6
FREEZE_S = 3
# The keys that never expire.
KEPT_PREFIXES = ("orders/", "payment/", "bank/", "user/accounts/", "user/mails/")
PUBLIC_SERVICES = ("user", "order", "payment", "article")

# A fault freezes all its targets for `freeze_s` seconds, or kills them if that is 0. A pause follows the recovery.
Fault = collections.namedtuple("Fault", "targets freeze_s pause_s", defaults=[0])


def require(condition, message):
    if not condition:
        raise ShopError(message)


def require_no_failure(customers):
    require(not customers.failures, f"{len(customers.failures)} requests failed: {customers.failures[:3]}")


def random_faults(choose, seconds):
    """Yields faults with one target each, until the time is over."""
    targets = ["leader", "leader", "leader", "follower", "agent", "bank", "order", "payment", *PUBLIC_SERVICES]
    faults = list(itertools.product(targets, (False, True)))
    choose.shuffle(faults)
    end = time.monotonic() + seconds
    for target, freezes in itertools.takewhile(lambda _: time.monotonic() < end, itertools.cycle(faults)):
        yield Fault([target], choose.uniform(1, 2 * FREEZE_S - 1) if freezes else 0, choose.uniform(1, 2))


def find_target(shop, target, choose):
    if target in ("leader", "follower"):
        leader = shop.home.leader()
        return leader if target == "leader" else choose.choice([one for one in shop.home.members if one is not leader])
    return shop.agent if target == "agent" else choose.choice(shop.instances[target])


def chaos(shop, checks_goals=True, faults=None, interruption_s_max=INTERRUPTION_S_MAX):
    """Kills or freezes a member or an instance every few seconds."""
    choose = random.Random(shop.options.seed)
    with Customers(shop) as customers:
        customers.wait_for_orders(per_customer=1)
        for fault in faults or random_faults(choose, shop.options.time):
            processes = [find_target(shop, target, choose) for target in fault.targets]
            for target, process in zip(fault.targets, processes):
                shop.report("frozen" if fault.freeze_s else "killed", process.name + (" (leader)" if target == "leader" else ""))
                process.send(signal.SIGSTOP if fault.freeze_s else signal.SIGKILL)
            if fault.freeze_s:
                time.sleep(fault.freeze_s)
                for process in processes:
                    process.send(signal.SIGCONT)
            shop.wait_until_complete()
            time.sleep(fault.pause_s)
            customers.wait_for_orders(per_customer=0.25)
    close_books(shop, customers)
    if checks_goals:
        require(customers.availability_percent() >= AVAILABILITY_PERCENT_MIN and customers.longest_wait_s <= interruption_s_max,
                f"the goals are {AVAILABILITY_PERCENT_MIN}% and {interruption_s_max} s; is this machine busy with other work?")


def failover(shop):
    """Freezes and kills only members of Keel, ten times; no customer may wait longer than 0.6 seconds."""
    faults = [Fault(["leader"], FREEZE_S, 1), Fault(["follower"], FREEZE_S, 1), Fault(["leader"], FREEZE_S, 1),
              Fault(["leader"], 0, 1), Fault(["leader"], FREEZE_S, 1)]
    chaos(shop, faults=2 * faults, interruption_s_max=FAILOVER_S_MAX)


def redundancy(shop):
    """Kills one instance of every service and the leader of Keel, and does not start them again."""
    with Customers(shop) as customers:
        for process in [*(instances[0] for instances in shop.instances.values()), None]:
            customers.wait_for_orders(per_customer=0.5)
            process = process or shop.home.leader()
            shop.report("killed", process.name)
            process.stop(signal.SIGKILL)
        customers.wait_for_orders(per_customer=2)
    close_books(shop, customers)
    require_no_failure(customers)


def upgrade(shop):
    """Stops and starts the agent, one instance of every service, the other instances, and then each member."""
    def restart(process):
        shop.report("upgraded", process.name)
        process.restart()
    services = [[process for process in instances if process.is_wanted] for instances in shop.instances.values()]
    steps = [[shop.agent], *itertools.zip_longest(*services), *([member] for member in shop.home.members)]
    with Customers(shop) as customers, concurrent.futures.ThreadPoolExecutor(len(services)) as pool:
        customers.wait_for_orders(per_customer=0.25)
        for step in steps:
            list(pool.map(restart, filter(None, step)))
            shop.wait_until_complete()
            customers.wait_for_orders(per_customer=0.25)
    close_books(shop, customers)
    require_no_failure(customers)


def balancing(shop):
    """Adds an instance with three times the weight, and counts where requests go."""
    added = shop.add_instance("article", "--weight=30")
    shop.report("joined", added.name)
    shop.wait_until_complete()
    api = shop.api()

    def served(process):
        return process.log_path.read_text().count('"route":"GET /api/articles"')
    wait_for("the new instance gets requests", lambda: api.expect("GET", "/api/articles") and served(added))
    instances = [process for process in shop.instances["article"] if process.is_wanted]
    before = [served(process) for process in instances]
    for _ in range(200):
        api.expect("GET", "/api/articles")
    shares = [served(process) - count for process, count in zip(instances, before)]
    say(f"with the weights 10, 10 and 30, the instances served {shares} of 200 requests")
    if shop.options.balance == "round-robin":
        require(min(shares) >= 20 and shares[2] >= 2 * max(shares[:2]), "the shares do not follow the weights")
    added.stop()


def detection(shop):
    """Kills an instance, and waits for the alert, also on the operator's page."""
    def has_arrived(status):
        return [alert["status"] for alert in shop.alerts if alert["labels"].get("of") == "payment"][-1:] == [status]

    def series():
        return [each["metric"] for each in shop.clerk().expect("GET", "/api/operator/status")["series"] or []]
    wait_for("Prometheus has data", lambda: any(each["__name__"] == "shop:orders_per_second" for each in series()))
    wait_for("earlier alerts have ended", lambda: not has_arrived("firing"))
    process = shop.instances["payment"][0]
    shop.report("killed", process.name)
    process.stop(signal.SIGKILL)
    wait_for("the alert arrives", lambda: has_arrived("firing"))
    wait_for("the page shows the alert", lambda: any(each.get("alertname") == "ShopServiceHasNoSpare" for each in series()))
    shop.report("restarted", process.start().name)
    wait_for("the alert is resolved", lambda: has_arrived("resolved"))


def backup(shop):
    """Deletes all data while customers buy, and restores a chosen second from the archive."""
    with Customers(shop) as customers:
        customers.wait_for_orders(per_customer=2)
        chosen_s = int(time.time()) + 1
        wait_for("the archives have that second and the next one",
                 lambda: all(cluster.archived_until_ms() > (chosen_s + 1) * 1000 for cluster in shop.clusters))
        customers.wait_for_orders(per_customer=1)
        customers.is_abandoned.set()
        say("killing everything, and deleting the data of all members")
        for cluster in shop.clusters:
            cluster.destroy()
        running = shop.running_instances()
        for process in running:
            process.stop(signal.SIGKILL)
        say(f"restoring {time.strftime('%H:%M:%S', time.localtime(chosen_s))}")
        for cluster in shop.clusters:
            cluster.restore(chosen_s * 1000)
        for process in running:
            process.start()
        shop.wait_until_complete()
    books = close_books(shop, customers, chosen_s)
    later = [order for order in books.orders.values() if order["placed_ms"] > (chosen_s + 1) * 1000]
    require(not later, f"{len(later)} restored orders are newer than the chosen second")
    say(f"{len(books.orders)} of {len(customers.accepted)} orders were placed before that second; the shop opens again")
    wait_for("the balancer serves the shop", shop.fill_shelves)
    given = {promise.order["number"] for promise in customers.accepted.values()}
    with Customers(shop) as customers:
        customers.wait_for_orders(per_customer=1)
    close_books(shop, customers)
    require(given.isdisjoint(promise.order["number"] for promise in customers.accepted.values()), "a new order has the number of a lost one")


def sharding(shop):
    """Adds a second Keel cluster while customers buy. It gets the orders of all new customers."""
    second = shop.add_cluster()
    with Customers(shop) as customers:
        customers.wait_for_orders(per_customer=5)
        shop.report("joined", second.name)
        shop.home.keelctl("put", "order/newest-shard", json.dumps({"endpoints": second.endpoints.split(",")}))
        while second.count("orders/") == 0:
            customers.wait_for_orders(per_customer=1)
        customers.wait_for_orders(per_customer=2)
    for cluster in shop.clusters:
        say(f"{cluster.name} has {cluster.count('orders/')} orders")
    books = close_books(shop, customers)
    require(all(books.orders_by_shard), "a cluster has no orders")
    require_no_failure(customers)


def access(shop):
    """Tries what a customer, and a service with its Keel user, must not be able to do."""
    customer = shop.api()
    customer.token = customer.expect("POST", "/api/users", {"name": "curious", "password": "a long password"})["token"]
    for who, api, method, path, status in (("a guest", shop.api(), "GET", "/api/orders", 401),
                                           ("a customer", customer, "GET", "/api/payments/ledger", 403),
                                           ("a customer", customer, "POST", "/bank-answers", 404)):
        got = api.call(method, path).status
        say(f"{who} calls {method} {path}: {got}")
        require(got == status, f"expected {status}")
    for service, *command in (("article", "get", "user/signing-key"), ("order", "put", "payment/ledger/1", "{}"),
                              ("payment", "put", "tokens/keys/1", "{}"), ("article", "put", "services/user/1", "{}")):
        try:
            result = "allowed: " + shop.home.keelctl(*command, user=service)
        except ShopError as error:
            result = str(error)
        say(f"the {service} service runs keelctl {' '.join(command)}: {result}")
        require("permission denied" in result, "Keel has allowed it")


def capacity(shop):
    """Measures the shop's writes while customers buy, and forecasts disk, memory and network."""
    with Customers(shop) as customers:
        customers.wait_for_orders(per_customer=1)

        def count():
            kept = sum(shop.home.count(prefix) for prefix in KEPT_PREFIXES)
            kept += shop.home.count("user/mails/")  # each mail also has an index entry
            return time.monotonic(), len(customers.accepted), shop.home.metric("etcd_mvcc_put_total"), kept
        before = count()
        customers.wait_for_orders(per_customer=5, skips_pauses=False)
        seconds, orders, puts, new_keys = (now - then for now, then in zip(count(), before))
    arguments = ["plan", f"--writes={round(puts / seconds)}", f"--new-keys={new_keys / puts:.2f}", "--history=24h"]
    say(f"{orders / seconds:.1f} orders a second; each makes {puts / orders:.0f} puts and leaves {new_keys / orders:.1f} keys")
    print("\nkeelctl", *arguments)
    print(shop.home.keelctl(*arguments))


DRILLS = {drill.__name__: drill for drill in
          (chaos, failover, redundancy, detection, upgrade, balancing, capacity, backup, access, sharding)}
