"""The test of growth: a call costs what it returns, not what the store holds or once held.

It counts the records that a member visits for every recipe, for pages in all libraries, for locks and elections as
etcd's clients use them, and for every page of the console. No call may cost more than three times as much on a large
or old store as on a small one. `-s` prints all counts."""

import functools
import json
import random
import subprocess
import sys

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster, field
from tests.support.settings import ROOT
from tests.system.clients.direct import Gateway, encode, key_range
from tests.system.clients.drivers import ENVIRONMENT
from tests.system.clients.growth_recipes import count_visits
from tests.system.console.calls import browse

pytestmark = pytest.mark.xdist_group("growth")

# The scrubber and automatic compaction would visit records too.
FLAGS = (STEADY_LEADER, "--scrub-bytes-per-second=0", "--auto-compaction-retention=0")
GROWTH_MAX = 3
# A search counts as one visit, but takes as long as this many in a row. The store trades one for the other when it
# builds a Bloom filter, so smaller counts do not say which call is cheaper.
VISITS_MIN = 32
# Readers step over up to 32 deleted keys in a row, so the cost of a call that deletes keys has this period.
REPETITIONS = 32
READ_REPETITIONS = 2
# The test itself revokes this many leases between two starts, on every store. The list of leases visits their deletions
# until the next sync in the background, so a single measurement may count all of them or none.
REVOKED_LEASES = 2 * 4 * REPETITIONS
# Until that sync, a page may also step over what a compaction has removed of the test's own writes, which are the same on every store.
COMPACTED_VERSIONS = 2 * 4 * REPETITIONS
PAGE_KEYS = 20
TXN_OPERATIONS = 128

ORDER = '{"user":"ann","item":"cup"}'
TASK = '{"body":{"order":1000000},"due_ms":1}'
# The number of rows in the small store, which fills every page, and their value.
TABLES = {"users/": (50, "{}"), "logins/": (50, "ann"), "stock/": (50, "1"), "shipping/": (100, TASK), "orders/": (250, ORDER)}
# The console shows all of these keys, so their number does not grow.
SETTINGS = {"shop/mode": "1", "__keel/releases/shop/": "{}", "__keel/instances/shop/@a": "{}",
            "services/web/a": '{"Addr":"10.0.0.1:80"}'}
# Keys under these prefixes have random names, such as the ids of leases.
SHORT_LIVED = ("__keel/locks/report/", "mutex/", "lock/", "election/", "services/web/", "__keel/instances/shop/@", "shop/")
FIRST_ROW = 1_000_000
# These come in addition to the pages of the navigation, each of which opens its first item.
CONSOLE_ROUTES = ("keys?folder=orders/", "keys?folder=orders/&find=0", "keys?key=__keel/counters/orders")


def write(member, changes):
    """Puts these pairs of keys and values, and deletes the keys whose value is None."""
    steps = [field(2, field(3, field(1, key.encode())) if value is None else field(2, field(1, key.encode()) + field(2, value.encode())))
             for key, value in changes]
    with member.cluster.open_channel(member.endpoint) as channel:
        for first in range(0, len(steps), TXN_OPERATIONS):
            channel.unary_unary("/etcdserverpb.KV/Txn")(b"".join(steps[first:first + TXN_OPERATIONS]), timeout=120)


def fill(member, scale, deleted):
    """Writes the tables. The deleted keys lie at both ends of each table, and under the prefixes of short-lived keys."""
    choices, live, dead = random.Random(1), dict(SETTINGS), {}
    run = -(-deleted // (2 * len(TABLES) + len(SHORT_LIVED)))
    for prefix, (rows, value) in TABLES.items():
        end = FIRST_ROW + rows * scale
        live.update((f"{prefix}{number:020}", value) for number in range(FIRST_ROW, end))
        dead.update((f"{prefix}{number:020}", value) for number in (*range(1, run + 1), *range(3 * FIRST_ROW, 3 * FIRST_ROW + run)))
    live["__keel/counters/orders"] = live["__keel/counters/shipping"] = str(2 * FIRST_ROW)
    dead.update((f"{prefix}{choices.getrandbits(63):x}", "{}") for prefix in SHORT_LIVED for _ in range(run))
    gateway = Gateway(member.endpoint)
    # These are the recipes' tables, so that the deleted rows leave deleted entries in their indexes.
    gateway.post("keel/tables/create", name="users", indexes=[{"fields": ["email"], "unique": True}])
    gateway.post("keel/tables/create", name="orders", indexes=[{"fields": ["user"]}, {"fields": ["request"], "unique": True}])
    gateway.post("keel/tables/create", name="shipping", queue={})
    write(member, [*live.items(), *dead.items()])
    write(member, [(key, None) for key in dead])
    # The last batches would otherwise reach LevelDB during some measurement, whose older view then steps over their
    # records. That cost depends on the burst of writes, and not on the store. The deleted keys are history, and stay.
    gateway.post("maintenance/defragment")
    gateway.put("leased", "", lease=gateway.post("lease/grant", TTL=3600)["ID"])


def measure_pages(member, drivers):
    visits = {}
    for driver in drivers:
        with driver.open(member.endpoint, timeout_ms=120_000) as client:
            for order, descending in (("oldest", False), ("newest", True)):
                page = {"prefix": "orders/", "limit": PAGE_KEYS, "descending": descending}
                steps = [{"op": "list", **page}, {"op": "put", "key": "report", "value": ""}]
                calls = {"page": functools.partial(client.list, **page), "transaction": functools.partial(client.transact, steps=steps)}
                for kind, call in calls.items():
                    visits[f"{kind} of the {order} in {driver.name}"] = count_visits(member.endpoint, call, READ_REPETITIONS)
    return visits


def await_steady_pages(member, drivers):
    """Single pages can be costly just after a burst of writes, which is a known weakness. A lasting cost is steady, and still fails."""
    def is_steady():
        first, second = measure_pages(member, drivers), measure_pages(member, drivers)
        return all(abs(first[call] - second[call]) <= VISITS_MIN for call in first)
    wait_for("the cost of pages is steady", is_steady, 120)


def measure_locks(member, choices):
    post = Gateway(member.endpoint).post

    def take_mutex(lease):
        """Sends the transaction of etcd's concurrency.Mutex."""
        key = encode(f"mutex/{int(lease):x}")
        owner = {"request_range": {**key_range("mutex/"), "sort_target": "CREATE", "sort_order": "ASCEND", "limit": 1}}
        reply = post("kv/txn", compare=[{"key": key, "target": "CREATE", "create_revision": 0}],
                     success=[{"request_put": {"key": key, "lease": lease}}, owner], failure=[{"request_range": {"key": key}}, owner])
        assert reply["responses"][1]["response_range"]["kvs"][0]["key"] == key

    def campaign(lease):
        post("election/campaign", name=encode("election"), lease=lease)
        post("election/leader", name=encode("election"))

    def with_lease(call):
        lease = post("lease/grant", ID=str(choices.getrandbits(63)), TTL=3600)["ID"]
        call(lease)
        post("lease/revoke", ID=lease)
    calls = {"etcd's mutex": take_mutex, "etcd's election service": campaign,
             "etcd's lock service": lambda lease: post("lock/lock", name=encode("lock"), lease=lease)}
    return {name: count_visits(member.endpoint, functools.partial(with_lease, call), REPETITIONS) for name, call in calls.items()}


def measure_recipes(member):
    environment = {**ENVIRONMENT, "KEELCTL_ENDPOINTS": member.endpoint, "PYTHONPATH": str(ROOT / "client/python")}
    command = [sys.executable, "-B", "-m", "tests.system.clients.growth_recipes", str(REPETITIONS)]
    return json.loads(subprocess.run(command, env=environment, stdout=subprocess.PIPE, check=True).stdout)


def record_console(member):
    """Returns the requests of each route. They are measured without the browser, whose polls would disturb the counts."""
    routes = {}

    def record(route, requests):
        routes[route] = [(path, json.loads(body)) for path, body in requests if path not in ("watch", "console/cluster")]
    browse(member, "reads.mjs", *CONSOLE_ROUTES, actions={"record": record})
    routes["overview"].append(("console/cluster", {}))
    assert all(len(routes[route]) > 1 for route in (*CONSOLE_ROUTES, "keys", "releases", "services", "leases")), routes
    return routes


def read_revision(member):
    return Gateway(member.endpoint).post("maintenance/status")["header"]["revision"]


def measure_console(member, routes):
    """Measures the methods of a route apart, so that a long list of keys does not hide the cost of a history."""
    revision = read_revision(member)

    def replay(route, wanted):
        for path, request in routes[route]:
            if path == wanted:
                Gateway(member.endpoint).post(path, **{**request, **({"revision": revision} if "revision" in request else {})})
    return {f"console {route}: {path}": count_visits(member.endpoint, functools.partial(replay, route, path), READ_REPETITIONS)
            for route, requests in routes.items() for path in dict(requests)}


def measure_settled_console(member, routes):
    """The recipes' writes reach LevelDB at some later moment, and a view from before steps over them: the known weakness after a burst.
    That happens once, and a write brings a new view. A lasting cost appears in each round, and still fails."""
    rounds = []
    for _ in range(3):
        Gateway(member.endpoint).put("report", "")
        rounds.append(measure_console(member, routes))
    return {call: min(each[call] for each in rounds) for call in rounds[0]}


def measure_store(keeld, drivers, scale=1, deleted=0):
    """Returns the visits by moment and call."""
    visits, routes, choices = {}, None, random.Random(2)
    with Cluster(keeld, nodes=1, extra=FLAGS) as cluster:
        member, = cluster.members

        def restart():
            assert member.stop() == 0
            cluster.start()

        def compact():
            Gateway(member.endpoint).post("kv/compaction", revision=read_revision(member), physical=True)
        moments = {"filled": lambda: fill(member, scale, deleted), "restarted": restart, "compacted": compact,
                   "compacted and restarted": restart}
        for moment, prepare in moments.items():
            prepare()
            if prepare is not restart:
                await_steady_pages(member, drivers)
            found = {**measure_pages(member, drivers), **measure_locks(member, choices), **measure_recipes(member)}
            routes = routes or record_console(member)
            found.update(measure_settled_console(member, routes))
            visits.update(((moment, call), count) for call, count in found.items())
    return visits


def noise_of(case):
    if case[0] == "compacted" and case[1].startswith(("page of", "transaction of")):
        return COMPACTED_VERSIONS
    return REVOKED_LEASES if case[1].endswith("lease/leases") else VISITS_MIN


@pytest.fixture(scope="module")
def small(keeld, all_drivers):
    return measure_store(keeld, [driver for driver in all_drivers if driver.is_complete])


def test_no_library_counts_the_keys_beyond_a_page(small):
    pages = {case: count for case, count in small.items() if case[1].startswith("page of")}
    # A count of the whole range would appear at every moment, so the noisy one after the compaction is not needed.
    assert pages and all(PAGE_KEYS <= count <= 4 * PAGE_KEYS for case, count in pages.items() if case[0] != "compacted"), pages


@pytest.mark.parametrize("store", [{"scale": 100}, {"deleted": 100_000}], ids=["100_times_the_keys", "100000_deleted_keys"])
def test_no_call_costs_more_than_three_times_as_much_as_on_a_small_store(keeld, drivers, small, store):
    grown = measure_store(keeld, drivers, **store)
    assert set(grown) == set(small)
    lines = {case: f"{small[case]:9.1f} {count:9.1f}  {', '.join(case)}" for case, count in grown.items()}
    print("", *lines.values(), sep="\n")
    too_costly = [lines[case] for case, count in grown.items() if count > GROWTH_MAX * max(small[case], noise_of(case))]
    assert not too_costly, "\n".join(["visits on the small store and on this one:", *too_costly])


def run_operations(member, name, requests):
    """Sends operations of one kind in one transaction, and returns their replies."""
    reply = Gateway(member.endpoint).post("keel/txn", success=[{f"request_{name}": request} for request in requests])
    return [next(iter(response.values())) for response in reply["responses"]]


def finish_tasks(member, count):
    run_operations(member, "enqueue", [{"queue": "tasks", "body": "{}"}] * count)
    tasks = [reply["task"] for reply in run_operations(member, "claim", [{"queue": "tasks", "duration_ms": 3_600_000}] * count)]
    run_operations(member, "settle", [{"queue": "tasks", "number": task["number"], "claim": task["claim"]} for task in tasks])


def raise_prices(member, count):
    """Moves the first rows to the end of the index, and so leaves deleted entries before them."""
    run_operations(member, "update", [{"table": "items", "id": encode(f"{number + 1:020}"), "add": [{"field": "price", "delta": 1}]}
                                      for number in range(count)])


def measure_tables(member):
    def read_page(reverse):
        page, = run_operations(member, "query", [{"table": "items", "order_by": "price", "limit": PAGE_KEYS, "reverse": reverse}])
        assert len(page["rows"]) == PAGE_KEYS
    calls = {"first page": lambda: read_page(False), "last page": lambda: read_page(True),
             "update": lambda: raise_prices(member, 1), "task": lambda: finish_tasks(member, 1)}
    Gateway(member.endpoint).post("maintenance/defragment")  # for the same reason as in `fill`
    return {name: count_visits(member.endpoint, call, REPETITIONS) for name, call in calls.items()}


def test_pages_updates_and_claims_cost_the_same_after_many_finished_tasks_and_changed_rows(keeld):
    with Cluster(keeld, nodes=1, extra=FLAGS) as cluster:
        member, = cluster.members
        gateway = Gateway(member.endpoint)
        gateway.post("keel/tables/create", name="items", indexes=[{"fields": ["price"]}])
        gateway.post("keel/tables/create", name="tasks", queue={})
        run_operations(member, "insert", [{"table": "items", "value": "{}"}] * TXN_OPERATIONS)
        raise_prices(member, TXN_OPERATIONS)
        young, aged = measure_tables(member), {}
        for _ in range(20_000 // TXN_OPERATIONS):
            finish_tasks(member, TXN_OPERATIONS)
            raise_prices(member, TXN_OPERATIONS)
        aged["at once"] = measure_tables(member)
        assert member.stop() == 0
        cluster.start()
        aged["restarted"] = measure_tables(member)
        gateway.post("kv/compaction", revision=read_revision(member), physical=True)
        aged["compacted"] = measure_tables(member)
    print("", young, *aged.items(), sep="\n")
    assert all(count <= GROWTH_MAX * max(young[call], VISITS_MIN) for visits in aged.values() for call, count in visits.items()), (young, aged)
