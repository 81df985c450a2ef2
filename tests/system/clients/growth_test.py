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
PAGE_KEYS = 20
TXN_OPERATIONS = 128

ORDER = '{"user":"ann","item":"cup"}'
# The number of rows in the small store, which fills every page, and their value.
TABLES = {"users/": (50, "{}"), "users.email/": (50, "ann"), "logins/": (50, "ann"), "requests/": (50, "1"), "stock/": (50, "1"),
          "tasks/": (100, "pack"), "orders.user/ann/": (250, None), "orders/": (250, ORDER)}
# The console shows all of these keys, so their number does not grow.
SETTINGS = {"shop/mode": "1", "__keel/drafts/shop/": "{}", "__keel/instances/shop/@a": "{}", "__keel/schemas/values/app/": "{}",
            "services/web/a": '{"Addr":"10.0.0.1:80"}'}
# Keys under these prefixes have random names, such as the ids of leases.
SHORT_LIVED = ("__keel/locks/report/", "mutex/", "lock/", "election/", "services/web/", "__keel/instances/shop/@", "shop/")
FIRST_ROW = 1_000_000
# These come in addition to the pages of the navigation, each of which opens its first item.
CONSOLE_ROUTES = ("keys?folder=orders/", "keys?folder=orders.user/", "keys?folder=orders/&find=0", "keys?key=orders.counter")


def write(member, changes):
    """Puts these pairs of keys and values, and deletes the keys whose value is None."""
    steps = [field(2, field(3, field(1, key.encode())) if value is None else field(2, field(1, key.encode()) + field(2, value.encode())))
             for key, value in changes]
    with member.cluster.open_channel(member.endpoint) as channel:
        for first in range(0, len(steps), TXN_OPERATIONS):
            channel.unary_unary("/etcdserverpb.KV/Txn")(b"".join(steps[first:first + TXN_OPERATIONS]), timeout=120)


def fill(member, scale, deleted):
    """Writes the tables. The deleted keys lie at both ends of each table, and under the prefixes of short-lived keys."""
    choices, live, dead = random.Random(1), dict(SETTINGS), []
    run = -(-deleted // (2 * len(TABLES) + len(SHORT_LIVED) + 1))
    for prefix, (rows, value) in TABLES.items():
        end = FIRST_ROW + rows * scale
        live.update((f"{prefix}{number:020}", value or f"{number:020}") for number in range(FIRST_ROW, end))
        dead += [f"{prefix}{number:020}" for number in (*range(run), *range(3 * FIRST_ROW, 3 * FIRST_ROW + run))]
    live["orders.counter"] = live["tasks.counter"] = str(2 * FIRST_ROW)
    dead += [f"claims/{number:020}" for number in range(run)]
    dead += [f"{prefix}{choices.getrandbits(63):x}" for prefix in SHORT_LIVED for _ in range(run)]
    write(member, [*live.items(), *((key, "{}") for key in dead)])
    write(member, [(key, None) for key in dead])
    gateway = Gateway(member.endpoint)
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
    assert all(len(routes[route]) > 1 for route in (*CONSOLE_ROUTES, "keys", "releases", "services", "schemas", "leases")), routes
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
            found.update(measure_console(member, routes))
            visits.update(((moment, call), count) for call, count in found.items())
    return visits


def noise_of(case):
    return REVOKED_LEASES if case[1].endswith("lease/leases") else VISITS_MIN


@pytest.fixture(scope="module")
def small(keeld, all_drivers):
    return measure_store(keeld, [driver for driver in all_drivers if driver.is_complete])


def test_no_library_counts_the_keys_beyond_a_page(small):
    pages = {case: count for case, count in small.items() if case[1].startswith("page of")}
    assert pages and all(PAGE_KEYS <= count <= 4 * PAGE_KEYS for count in pages.values()), pages


@pytest.mark.parametrize("store", [{"scale": 100}, {"deleted": 100_000}], ids=["100_times_the_keys", "100000_deleted_keys"])
def test_no_call_costs_more_than_three_times_as_much_as_on_a_small_store(keeld, drivers, small, store):
    grown = measure_store(keeld, drivers, **store)
    assert set(grown) == set(small)
    lines = {case: f"{small[case]:9.1f} {count:9.1f}  {', '.join(case)}" for case, count in grown.items()}
    print("", *lines.values(), sep="\n")
    too_costly = [lines[case] for case, count in grown.items() if count > GROWTH_MAX * max(small[case], noise_of(case))]
    assert not too_costly, "\n".join(["visits on the small store and on this one:", *too_costly])
