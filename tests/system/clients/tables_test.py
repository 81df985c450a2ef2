"""Tables and queues that services in all languages share, while replies get lost and members die."""

import base64
import contextlib
import itertools
import json

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.clients.direct import Gateway, LossyCluster
from tests.system.clients.drivers import REPLY_TIMEOUT_S, await_reply, for_each, open_clients

SHOP = {"table": "orders", "queue": "shipping"}
CALLS_AT_ONCE = 5


def create_shop(member):
    gateway = Gateway(member.endpoint)
    gateway.post("keel/tables/create", name="orders", indexes=[{"fields": ["user"]}])
    # A busy machine may let many claims end, which must not make a dead letter.
    gateway.post("keel/tables/create", name="shipping", queue={"max_attempts": 1000, "backoff_ms": 10})
    return gateway


def read_rows(member, table):
    return {int(key.rpartition(b"/")[2]): json.loads(value) for key, value in Gateway(member.endpoint).list(table + "/").items()}


@contextlib.contextmanager
def connect(cluster, drivers):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(driver.connect(*(member.endpoint for member in cluster.members))) for driver in drivers]


def send_orders(clients, sent, ops=("insert", "order")):
    """Adds the future of each order to `sent`, by its item. The first word of an item is its request."""
    for client in clients * CALLS_AT_ONCE:
        for op in ops:
            item = f"{op} {len(sent)} of {client.driver.name}"
            sent[item] = client.send(op, user="ann", item=item, **(SHOP if op == "order" else {"table": "orders"}))


def await_numbers(sent):
    return {item: await_reply(future)["number"] for item, future in sent.items()}


def check_orders(member, numbers):
    """Each order must be stored once with the number of its reply, and with one task if it has enqueued one."""
    assert sorted(numbers.values()) == list(range(1, len(numbers) + 1))
    assert read_rows(member, "orders") == {number: {"user": "ann", "item": item} for item, number in numbers.items()}
    referred = sorted(task["body"]["order"] for task in read_rows(member, "shipping").values())
    assert referred == sorted(number for item, number in numbers.items() if item.startswith("order"))
    assert not Gateway(member.endpoint).post("keel/tables/verify", name="orders").get("problems")


@pytest.mark.cluster(make=LossyCluster)
def test_an_insert_whose_reply_is_lost_happens_once(cluster, drivers):
    member, sent = cluster.members[0], {}
    create_shop(member)
    with open_clients(cluster, drivers) as clients:
        with cluster.losing_replies():
            send_orders(list(clients.values()), sent)
            # A library may need a further connection for some of its calls, and that cannot open without replies.
            wait_for("each library has inserted", lambda: len({row["item"].split()[-1] for row in read_rows(member, "orders").values()})
                     == len(drivers))
        check_orders(member, await_numbers(sent))


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_inserts_happen_once_while_the_leader_is_killed(cluster, drivers):
    leader, sent = cluster.leader(), {}
    create_shop(leader)
    with connect(cluster, drivers) as clients:
        send_orders(clients, sent)
        await_numbers(sent)
        send_orders(clients, sent)
        leader.freeze()  # So the next orders are still unanswered when it dies.
        send_orders(clients, sent)
        leader.kill()
        send_orders(clients, sent)
        numbers = await_numbers(sent)
        check_orders(cluster.leader(), numbers)


@pytest.mark.cluster(nodes=1)
def test_services_with_narrow_types_share_a_row_and_lose_no_field(cluster, drivers):
    gateway, key = create_shop(cluster.members[0]), f"orders/{7:020}"
    row = {"user": "Zoë 李", "count": 2**53 + 1, "price": 2**63 - 1, "weight": 0.1, "note": None, "items": [{"id": -2**63}],
           "address": {"city": "Rome", "zip": "00100", "place": {"cell": 2**53 + 1}}}
    gateway.put(key, json.dumps(row))
    with connect(cluster, drivers) as clients:
        for future in [client.send("modify", table="orders", row=7) for client in clients * CALLS_AT_ONCE]:
            await_reply(future)
        row["count"] += len(clients) * CALLS_AT_ONCE
        for client in clients:
            client.modify(table="orders", row=7, city=client.driver.name)
            row["count"] += 1
            row["address"]["city"] = client.driver.name
            assert json.loads(gateway.read(key)) == row, f"the row after {client.driver.name}"


@pytest.mark.cluster(nodes=1)
def test_a_query_in_transact_is_serializable(cluster, drivers):
    """The orders of a user write different keys, so only their queries can make them conflict."""
    create_shop(cluster.members[0])
    users, most = [*(driver.name for driver in drivers), "shared"], 3
    with connect(cluster, drivers) as clients:
        sent = [client.send("order", user=user, item="cup", most=most, **SHOP)
                for client in clients * 2 * CALLS_AT_ONCE for user in (client.driver.name, "shared")]
        numbers = sorted(filter(None, (await_reply(future).get("number") for future in sent)))
    rows = read_rows(cluster.members[0], "orders")
    assert sorted(row["user"] for row in rows.values()) == sorted(users * most)
    assert numbers == list(rows)


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, f"--max-txn-read-bytes={8 << 20}"])
def test_a_query_without_a_limit_returns_all_rows_of_one_revision(cluster, drivers):
    """The rows are too large for one reply. Meanwhile each transaction replaces the first order by a new last one."""
    member, count = cluster.leader(), 500
    gateway = create_shop(member)
    insert = {"request_insert": {"table": "orders", "value": json.dumps({"user": "ann", "item": "x" * 20_000})}}
    for _ in range(count // 50):
        gateway.post("keel/txn", success=[insert] * 50)
    first = itertools.count(1)
    for driver in drivers:
        with driver.connect(member.endpoint) as client:
            reply = client.send("query", table="orders", user="ann")
            while not reply.done():
                key = base64.b64encode(b"orders/%020d" % next(first)).decode()
                gateway.post("keel/txn", success=[{"request_delete_range": {"key": key}}, insert])
            numbers = await_reply(reply)["numbers"]
            assert numbers == list(range(numbers[0], numbers[0] + count)), driver.name
    for more, driver in enumerate(drivers):
        with driver.connect(member.endpoint) as client:
            order = {"user": "ann", "item": driver.name, **SHOP}
            assert await_reply(client.send("order", most=count + more, **order))["number"] is None, "Transact sees all rows"
            assert await_reply(client.send("order", most=count + more + 1, **order))["number"], "its commit checks all pages"


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_workers_wait_for_the_index_of_their_queue(cluster, drivers):
    member = cluster.leader()
    gateway = Gateway(member.endpoint)
    gateway.post("keel/tables/create", name="orders", indexes=[{"fields": ["user"]}])
    for driver in drivers:
        gateway.put("shipping/readme", "This is no task, so the index fails.")
        gateway.post("keel/tables/create", name="shipping", queue={})
        with driver.connect(member.endpoint) as client, client.create("work", workers=1, claim_ms=30_000, **SHOP):
            client.send("insert", user="ann", item="time for a claim", table="orders").result()
            assert cluster.etcdctl("del", "shipping/readme").returncode == 0
            gateway.post("keel/tables/create", name="shipping", queue={})
            await_reply(client.send("order", user="ann", item=driver.name, **SHOP))
            wait_for("the task is finished", lambda: not read_rows(member, "shipping"), REPLY_TIMEOUT_S)
        gateway.post("keel/tables/drop", name="shipping")


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_a_task_whose_writes_are_refused_for_space_uses_no_attempt(cluster, drivers):
    member = cluster.leader()
    gateway = Gateway(member.endpoint)
    gateway.post("keel/tables/create", name="orders", indexes=[{"fields": ["user"]}])
    gateway.post("keel/tables/create", name="shipping", queue={"max_attempts": 1})

    def read_revision():
        return int(gateway.post("maintenance/status")["header"]["revision"])
    for driver in drivers:
        with driver.connect(member.endpoint) as client:
            await_reply(client.send("order", user="ann", item=driver.name, **SHOP))
            gateway.post("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE")
            before = read_revision()
            with client.create("work", workers=1, claim_ms=600_000, **SHOP):
                wait_for(f"{driver.name} claims the task again", lambda start=before: read_revision() >= start + 3, REPLY_TIMEOUT_S)
                gateway.post("maintenance/alarm", action="DEACTIVATE", alarm="NOSPACE")
                wait_for("the task is finished", lambda: not read_rows(member, "shipping"), REPLY_TIMEOUT_S)
    assert [row.get("shipped") for row in read_rows(member, "orders").values()] == [1] * len(drivers)


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_workers_finish_each_task_once_while_members_are_killed(cluster, drivers):
    def work(client):
        return client.create("work", workers=3, claim_ms=3000, **SHOP)

    def await_empty_queue():
        await_numbers(sent)
        wait_for("all tasks are finished", lambda: not read_rows(cluster.leader(), "shipping"), REPLY_TIMEOUT_S)

    sent = {}
    create_shop(cluster.leader())
    with connect(cluster, drivers) as clients:
        for client in clients:  # Each library first works alone, so that the others cannot hide its failure.
            with work(client):
                send_orders([client], sent, ["order"])
                await_empty_queue()
        loops = {client.driver: work(client) for client in clients}
        for choose in (cluster.leader, cluster.follower, cluster.leader):
            victim = choose()
            send_orders(clients * 2, sent, ["order"])
            await_reply(list(sent.values())[-CALLS_AT_ONCE * len(clients)])
            victim.kill()
            send_orders(clients, sent, ["order"])
            await_empty_queue()
            victim.start()
            cluster.wait_healthy()
        for_each(drivers, lambda driver: loops[driver].close())
    shipped = {number: row.get("shipped") for number, row in read_rows(cluster.leader(), "orders").items()}
    assert shipped == dict.fromkeys(range(1, len(sent) + 1), 1)
