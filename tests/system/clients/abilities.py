"""Scenarios for each ability of a library, on a healthy member.

A scenario gets a client, a prefix for its keys, and the member's gateway. abilities_test.py runs them."""

from concurrent.futures import ThreadPoolExecutor

from tests.support.adaptive_timeout import wait_for
from tests.system.clients.direct import encode
from tests.system.clients.drivers import await_reply, fails

SCENARIOS = []
LOCKS = "__keel/locks/"
HOUR_MS = 3_600_000
LONG_TTL_S = 600
USER = {"name": "Zoë \"Z\" 李", "age": 2**53 + 1, "tags": ["a", "<b>"]}
TYPED_VALUES = {"text": "grüß 世界 🙂", "int": -2**63, "bytes": {"hex": "ff00fe"}, "json": USER, "proto": 300}


def scenario(function):
    SCENARIOS.append(function)
    return function


def step(op, key=None, value=None, **fields):
    return {"op": op, **{name: each for name, each in (("key", key), ("value", value)) if each is not None}, **fields}


def values_of(reply):
    return [result.get("value") for result in reply["results"]]


def to_hex(prefix, rest):
    return {"hex": prefix.encode().hex() + rest}


@scenario
def keys_are_put_read_and_deleted(client, at, gateway):
    assert client.read(at + "a") is None
    first, second = (client.put(key=at + "a", value=value)["revision"] for value in ("1", "zwölf"))
    kv = client.get(key=at + "a")["kv"]
    assert [kv[name] for name in ("key", "value", "create_revision", "mod_revision", "version")] == [at + "a", "zwölf", first, second, 2]
    assert gateway.read(at + "a") == "zwölf".encode()
    client.put(key=at + "b/empty", value="")
    assert client.read(at + "b/empty") == "", "an empty value"
    client.put(key=at + "b/2", value="x" * 1_000_000)
    assert len(client.read(at + "b/2")) == 1_000_000
    assert [client.delete(prefix=at + "b/")["deleted"], *(client.delete(key=at + "a")["deleted"] for _ in range(2))] == [2, 1, 0]


@scenario
def keys_and_values_may_be_any_bytes(client, at, _):
    for rest in ("ff00", "ffff"):
        client.put(key=to_hex(at, rest), value={"hex": "00" + rest})
    client.put(key=at[:-1] + "0", value="the first key after the prefix")
    assert client.read(to_hex(at, "ff00")) == {"hex": "00ff00"}
    assert [kv["key"] for kv in client.list(prefix=to_hex(at, "ff"), page_size=1)["kvs"]] == [to_hex(at, "ff00"), to_hex(at, "ffff")]


@scenario
def writes_with_large_replies_do_not_block_their_session(client, at, _):
    client.put(key=at + "large", value="x" * 50_000)
    steps = [step("add", at + "n", delta=1), step("get", at + "large")]
    with ThreadPoolExecutor(64) as pool:
        numbers = pool.map(lambda _: values_of(client.txn(then=steps))[0], range(192))
        assert sorted(numbers) == list(range(1, 193))


@scenario
def bad_requests_are_refused(client, at, _):
    with fails("invalid_argument"):
        client.put(key="", value="v")
    with fails("invalid_argument"):
        client.txn(then=[step("put", at + "a", "1"), step("put", at + "a", "2")])
    with fails("lease_not_found"):
        client.put(key=at + "a", value="v", lease=12345)
    assert client.read(at + "a") is None


@scenario
def pages_run_in_both_directions(client, at, _):
    keys = [at + name for name in ("a", "a\0", "a/1", "b", "c", "d", "e")]
    revision = client.txn(then=[step("put", key, "v") for key in (*keys, at[:-1], at[:-1] + "0")])["revision"]

    def list_keys(**options):
        return [kv["key"] for kv in client.list(prefix=at, **options)["kvs"]]

    for size in (1, 3, 7):
        assert list_keys(page_size=size) == keys
        assert list_keys(page_size=size, descending=True) == keys[::-1]
    assert list_keys(page_size=2, limit=3, after=keys[0]) == keys[1:4]
    assert list_keys(page_size=2, limit=3, after=keys[5], descending=True) == keys[4:1:-1]
    assert list_keys(after=keys[-1]) == []
    assert client.list(prefix=at)["revision"] >= revision, "a list has the revision of its reads"


@scenario
def pages_show_one_revision(client, at, _):
    def write(value):
        return client.send("txn", then=[step("put", f"{at}{number}", value) for number in range(10)])

    await_reply(write("first"))
    listing = client.send("list", prefix=at, page_size=1)
    rounds = 0
    while not listing.done():
        await_reply(write(str(rounds := rounds + 1)))
    assert len({kv["value"] for kv in listing.result()["kvs"]}) == 1, "different values in one list"


@scenario
def transactions_take_the_branch_of_their_conditions(client, at, _):
    key = at + "k"
    revision = client.put(key=key, value="m")["revision"]
    for target, relation, to, holds in (("value", "=", "m", True), ("value", "!=", "m", False), ("value", "<", "z", True),
                                        ("version", ">", 1, False), ("version", "<", 2, True),
                                        ("create_revision", "=", 0, False), ("mod_revision", "=", revision, True)):
        reply = client.txn(if_=[{"key": key, "target": target, "is": relation, "to": to}],
                           then=[step("get", key)], else_=[step("get", at + "missing"), step("get", key)])
        assert (reply["succeeded"], values_of(reply)) == (holds, ["m"] if holds else [None, "m"]), f"{target} {relation} {to}"
    reply = client.txn(then=[step("delete", key), step("put", at + "new", "v")])
    assert (client.read(key), client.get(key=at + "new")["kv"]["mod_revision"]) == (None, reply["revision"])


@scenario
def transact_sees_its_own_writes(client, at, _):
    client.txn(then=[step("put", at + name, name) for name in "abc"])
    reply = client.transact(steps=[step("delete", at + "a"), step("put", at + "d", "d"), step("append", at + "b", "!"),
                                   step("get", at + "a"), step("get", at + "b"), step("list", prefix=at, limit=2),
                                   step("list", prefix=at, descending=True)])
    assert values_of(reply)[3:5] == [None, "b!"]
    assert [result["values"] for result in reply["results"][5:]] == [["b!", "c"], ["d", "c", "b!"]]
    assert [kv["value"] for kv in client.list(prefix=at)["kvs"]] == ["b!", "c", "d"]


@scenario
def transact_runs_again_after_a_conflict(client, at, _):
    done = step("put", at + "done", "v")
    client.put(key=at + "rows/1", value="1")
    for read, changed, runs in ((step("get", at + "rows/1"), "rows/1", 2), (step("get", at + "missing"), "missing", 2),
                                (step("list", prefix=at + "rows/"), "rows/2", 2), (step("get", at + "rows/1"), "unread", 1)):
        reply = client.transact(steps=[read, step("interfere", at + changed, "new", runs=1), done])
        assert reply["runs"] == runs, f"runs of {read} beside a put of {changed}"
    reply = client.transact(steps=[step("get", at + "rows/1"), step("interfere", at + "late", "v", runs=1), step("get", at + "late")])
    assert reply["runs"] > 1 or values_of(reply)[2] is None, "all reads of a run see one revision"


@scenario
def transact_writes_nothing_if_its_function_fails(client, at, _):
    with fails("other"):
        client.transact(steps=[step("put", at + "a", "v"), step("fail")])
    assert client.read(at + "a") is None


@scenario
def endless_conflicts_end_at_the_timeout(client, at, gateway):
    def count_runs(timeout_ms):
        key = f"{at}{timeout_ms}"
        with client.driver.open(gateway.endpoint, timeout_ms=timeout_ms) as hurried:
            # The timeout usually strikes in a pause, but it may also cut off a read or the commit.
            with fails("conflict", "unavailable", "outcome_unknown"):
                hurried.transact(steps=[step("get", key), step("interfere", key, "v", runs=10**9), step("put", at + "b", "v")])
        assert client.read(at + "b") is None
        return client.get(key=key)["kv"]["version"] if client.read(key) else 0

    # On a busy machine, the first run alone can use up the short timeout.
    assert count_runs(5000) > 1 or count_runs(30_000) > 1, "the function has run again"


@scenario
def transact_adds_to_counters(client, at, _):
    assert values_of(client.transact(steps=[step("add", at + "n", delta=5)])) == [5]
    with fails("out_of_range", saying="(value 5, delta -6, min 0)"):
        client.transact(steps=[step("put", at + "a", "v"), step("add", at + "n", delta=-6, min=0)])
    for delta, bound in ((-6, "min 0"), (2, "max 6")):  # after a read, the library computes the sum
        with fails("out_of_range", saying=f"(value 5, delta {delta}, {bound})"):
            client.transact(steps=[step("get", at + "n"), step("add", at + "n", delta=delta, min=0, max=6)])
    assert (client.read(at + "n"), client.read(at + "a")) == ("5", None)
    take = step("add", at + "n", delta=-2, min=0)
    assert values_of(client.transact(steps=[take, take])) == [3, 1]
    with fails("out_of_range"):  # each addition has its own bounds
        client.transact(steps=[take, step("add", at + "n", delta=10)])
    assert values_of(client.transact(steps=[step("add", at + "n", delta=1), step("get", at + "n"), take])) == [2, "2", 0]


@scenario
def typed_values_are_stored_in_the_common_formats(client, at, gateway):
    for kind, value in TYPED_VALUES.items():
        assert client.get_typed(key=at + kind, type=kind).get("value") is None
        client.put_typed(key=at + kind, type=kind, value=value)
        assert client.get_typed(key=at + kind, type=kind)["value"] == value
    assert ([gateway.read(at + kind) for kind in ("text", "int", "bytes", "proto")]
            == [TYPED_VALUES["text"].encode(), b"-9223372036854775808", b"\xff\x00\xfe", b"\x08\xac\x02"])
    for kind in ("int", "json"):
        with fails("other", "invalid_argument"):
            client.get_typed(key=at + "text", type=kind)


@scenario
def watches_deliver_every_change_in_order(client, at, _):
    first = client.put(key=at + "a", value="1")["revision"]
    with client.create("watch", prefix=at, previous=True) as new, client.create("watch", key=at + "a", start=first) as old:
        client.txn(then=[step("put", at + "a", "2"), step("put", at + "b", "3")])
        client.delete(key=at + "a")
        last = client.put(key=at + "a", value="4")["revision"]
        assert ([(event["type"], event["kv"]["key"][-1], (event.get("previous") or {}).get("value")) for event in new.await_revision(last)]
                == [("put", "a", "1"), ("put", "b", None), ("delete", "a", "2"), ("put", "a", None)])
        assert [event["kv"].get("value", "") for event in old.await_revision(last)] == ["1", "2", "", "4"]


@scenario
def a_lease_is_renewed_until_it_is_revoked(client, at, gateway):
    with client.create("lease", ttl_s=9) as handle:
        lease = handle.await_reply()["lease"]
        client.put(key=at + "a", value="v", lease=lease)
        assert client.get(key=at + "a")["kv"]["lease"] == lease
        wait_for("the lease runs down", lambda: gateway.seconds_left(lease) < 8)
        wait_for("the lease is renewed", lambda: gateway.seconds_left(lease) >= 8)
        assert handle.is_alive(), "the lease is alive"
    assert client.read(at + "a") is None


@scenario
def a_lost_lock_fails_its_fencing_check(client, at, gateway):
    with client.create("lock", lock=at + "lock", ttl_s=9) as lock:
        write = {"if_": [{"held": lock.name}], "then": [step("put", at + "a", "v")]}
        assert client.txn(**write)["succeeded"] and lock.is_alive(), "the lock is held"
        key = lock.await_reply()["key"]
        lease = client.get(key=key)["kv"]["lease"]
        assert key == f"{LOCKS}{at}lock/@/{lease:x}"
        gateway.revoke(lease)
        assert client.txn(**write)["succeeded"] is False
        wait_for("the library reports the loss", lambda: not lock.is_alive())


@scenario
def a_lock_has_one_holder_and_a_fair_queue(client, at, _):
    def enqueue(length):
        handle = client.begin("lock", lock=at + "lock", ttl_s=LONG_TTL_S)
        wait_for("the request is in the queue", lambda: len(client.list(prefix=LOCKS + at)["kvs"]) == length)
        return handle

    first = enqueue(1)
    first.await_reply()
    assert client.lock(name=at, lock=at + "lock", ttl_s=LONG_TTL_S, wait_ms=200).get("key") is None
    wait_for("the request that gave up has left the queue", lambda: len(client.list(prefix=LOCKS + at)["kvs"]) == 1)
    second, third = enqueue(2), enqueue(3)
    for holder, waiting in ((first, [second, third]), (second, [third]), (third, [])):
        holder.await_reply()
        assert not any(each.future.done() for each in waiting), "the others wait"
        holder.close()
    assert client.list(prefix=LOCKS + at)["kvs"] == []


@scenario
def a_lock_collides_neither_with_data_nor_with_other_names(client, at, _):
    client.put(key=at + "a/1", value="data")
    assert client.leader(election=at + "a").get("value") is None
    locks = []
    for name, escaped in (("a/@/b", "a/%40/b"), ("a/@", "a/%40"), ("a/%40", "a/%2540"), ("a/李", "a/李"), ("a/", "a/"), ("a", "a")):
        locks.append(client.create("lock", lock=at + name, ttl_s=LONG_TTL_S))
        assert locks[-1].await_reply()["key"].rpartition("/")[0] == f"{LOCKS}{at}{escaped}/@"
    assert client.delete(prefix=at)["deleted"] == 1
    for lock in locks:
        assert client.txn(if_=[{"held": lock.name}], then=[step("get", at)])["succeeded"], "the lock is held"
        lock.close()


@scenario
def a_holder_notices_that_its_key_is_gone(client, at, _):
    for op, fields in (("lock", {"lock": at}), ("campaign", {"election": at, "value": "v"})):
        first = client.create(op, ttl_s=LONG_TTL_S, **fields)
        client.delete(key=first.await_reply()["key"])
        with client.create(op, ttl_s=LONG_TTL_S, **fields) as second:
            wait_for("the library reports the loss", lambda: not first.is_alive())
            first.close()
            # During this wait, the second holder begins to watch its key.
            assert client.lock(name=at, lock=at, ttl_s=LONG_TTL_S, wait_ms=300).get("key") is None
            assert second.is_alive(), "the second holder is alive"
            client.delete(key=second.await_reply()["key"])
            wait_for("the watch reports the loss", lambda: not second.is_alive())


@scenario
def an_option_shares_locks_with_the_clients_of_etcd(client, at, gateway):
    name = at + "a@b"
    with client.driver.open(gateway.endpoint, etcd_locks=True) as sharing:
        lease = gateway.post("lease/grant", TTL=LONG_TTL_S)["ID"]
        gateway.post("election/campaign", name=encode(name), value=encode("etcd"), lease=lease)
        assert sharing.leader(election=name)["value"] == "etcd"
        assert sharing.lock(name=at, lock=name, ttl_s=LONG_TTL_S, wait_ms=200).get("key") is None
        gateway.revoke(lease)
        with sharing.create("campaign", election=name, value="keel", ttl_s=LONG_TTL_S):
            assert gateway.post("election/leader", name=encode(name))["kv"]["value"] == encode("keel")


@scenario
def an_election_has_one_leader_at_a_time(client, at, _):
    name = at + "election"
    assert client.leader(election=name).get("value") is None
    with client.create("observe", election=name) as observer:
        def await_leader(value):
            wait_for(f"the observer sees {value}", lambda: observer.messages and observer.messages[-1]["leader"] == value)
            assert client.leader(election=name)["value"] == value

        ann = client.create("campaign", election=name, value="ann", ttl_s=LONG_TTL_S)
        bob = client.begin("campaign", election=name, value="bob", ttl_s=LONG_TTL_S)
        await_leader("ann")
        client.driver.call("proclaim", name=ann.name, value="ann again")
        await_leader("ann again")
        assert client.txn(if_=[{"held": ann.name}], then=[step("get", name)])["succeeded"] and not bob.future.done(), "only ann leads"
        ann.close()
        bob.await_reply()
        await_leader("bob")
        bob.close()


@scenario
def a_closed_client_refuses_calls(client, at, gateway):
    if client.driver.name == "cpp":  # its destructor closes a client, so there is nothing left to call
        return
    with client.driver.open(gateway.endpoint) as closed:
        closed.put(key=at + "a", value="v")
    with fails("closed"):
        closed.get(key=at + "a")


@scenario
def counters_stay_within_their_bounds(client, at, _):
    key = at + "n"
    replies = [client.send("add", key=key, delta=1) for _ in range(20)]
    assert sorted(await_reply(each)["value"] for each in replies) == list(range(1, 21))
    assert client.add(key=key, delta=-20, min=0, max=0)["value"] == 0
    for delta, bound in ((-1, "min"), (1, "max")):
        with fails("out_of_range", saying=f"(value 0, delta {delta}, {bound} 0)"):
            client.add(key=key, delta=delta, **{bound: 0})
    assert client.add(key=key, delta=2**63 - 1)["value"] == 2**63 - 1
    with fails("out_of_range"):
        client.add(key=key, delta=1)


@scenario
def a_transaction_adds_and_puts_in_one_call(client, at, _):
    reply = client.txn(then=[step("add", at + "n", delta=42), step("put", at + "order", "tea")])
    assert (values_of(reply)[0], client.read(at + "order")) == (42, "tea")
    client.put(key=at + "once", value="first", create_only=True)
    with fails("already_exists"):
        client.put(key=at + "once", value="second", create_only=True)


@scenario
def keys_expire_unless_they_are_renewed(client, at, _):
    def ttl_ms(name):
        return client.ttl(key=at + name).get("ttl_ms")

    client.put(key=at + "short", value="v", ttl_ms=50)
    client.put(key=at + "long", value="v", ttl_ms=HOUR_MS)
    client.txn(then=[step("put", at + "txn", "v", ttl_ms=HOUR_MS)])
    client.transact(steps=[step("put", at + "transact", "v", ttl_ms=HOUR_MS)])
    client.transact(steps=[step("append", at + "long", "!"), step("put", at + "txn", "a blind write")])
    for name in ("long", "txn", "transact"):
        assert 0 < (ttl_ms(name) or 0) <= HOUR_MS + 1000, f"the key {name} has its TTL"
    assert client.renew(key=at + "long", ttl_ms=3 * HOUR_MS)["renewed"] and ttl_ms("long") > 2 * HOUR_MS, "the key is renewed"
    kv = client.get(key=at + "long")["kv"]
    assert kv["value"] == "v!" and kv["expires_at_ms"] > 0, f"{kv} has its value and a deadline"
    client.put(key=at + "long", value="for ever")
    wait_for("the key expires", lambda: client.read(at + "short") is None)
    assert (ttl_ms("long"), ttl_ms("short"), client.renew(key=at + "short", ttl_ms=HOUR_MS)["renewed"]) == (None, None, False)
