"""Tests that the usual call, on a warm connection to the leader, keeps the rules of all others."""

import asyncio
import contextlib
import gc
import itertools
import sys
from unittest import mock

import pytest

import keel
from keel._core import transport
from keel._core.hedging import Hedging
from tests.support.cluster import Cluster
from tests.support.proxy import Proxy

ROW = {"user": "ann"}
people = keel.Table("people", indexes=["user"])


def store_a_row(client):
    client.create(people)
    client.insert(people, ROW, id=1)
    assert client.get_row(people, 1) == ROW


def read_in_all_ways(client):
    selection = people.where(user="ann")
    return client.get_row(people, 1), client.query(selection), client.count(selection)


def test_a_read_of_a_table_is_one_call_without_a_transaction(client):
    store_a_row(client)
    store = client._store
    with mock.patch("keel._transact.Workspace", None):
        with mock.patch.object(store, "call", wraps=store.call) as call:
            assert read_in_all_ways(client) == (ROW, [keel.Row(1, ROW)], 1)
    assert call.call_count == 3


def test_a_read_outside_of_its_transaction_refuses_a_reference(client):
    def insert(txn):
        for reference in txn.insert(people, ROW), txn.insert(people, ROW, id="ann"):
            with pytest.raises(keel.InvalidArgumentError, match="another transaction"):
                client.get_row(people, reference)
            for read in client.query, client.count:
                with pytest.raises(keel.InvalidArgumentError, match="another transaction"):
                    read(people.where(user=reference))

    client.create(people)
    client.transact(insert)


def test_a_page_tells_numbers_from_ids_that_look_like_them(client):
    client.create(people)
    for ids in [1, 2**63 - 1], ["9" * 20], ["x" * 20], ["=7"]:
        for each in ids:
            client.insert(people, ROW, id=each)
        assert [row.id for row in client.query(people)] == ids
        for each in ids:
            client.delete_row(people, each)


@pytest.mark.parametrize("writes", [False, True])
def test_a_call_leaves_a_leader_that_has_fallen_silent(keeld, monkeypatch, writes):
    # Neither a hedge nor the rule for dead connections may help.
    monkeypatch.setattr(Hedging, "take_token", lambda _: False)
    monkeypatch.setattr("keel._core.call.STALL_S", 1000)
    with Cluster(keeld, 3) as cluster:
        with keel.Client(cluster.members[0].endpoint, timeout=120, connect_timeout=120) as client:
            store_a_row(client)
            leader = cluster.leader()
            leader.freeze()
            try:
                assert not writes or client.insert(people, ROW) == 2
                assert client.count(people) == 1 + writes
            finally:
                leader.kill()


def test_an_insert_whose_reply_is_lost_takes_effect_once(member, client):
    def note_insert(data):
        if b"bob" in data:
            attempts.append(data)

    def lose_the_first_reply(data):
        if len(attempts) == 1:
            raise ConnectionResetError

    attempts = []
    with Proxy(member.endpoint, note_insert, lose_the_first_reply) as proxy:
        with keel.Client(proxy.endpoint, discover=False) as other:
            store_a_row(other)
            number = other.insert(people, {"user": "bob"})
    assert len(attempts) > 1
    assert [row.id for row in client.query(people.where(user="bob"))] == [number]


def test_a_call_logs_in_again_when_its_token_is_refused(keeld):
    with Cluster(keeld, 1, extra=["--bcrypt-cost=4"]) as cluster:
        for command in "user add root:pw", "user grant-role root root", "auth enable":
            cluster.etcdctl(*command.split())
        with keel.Client(cluster.members[0].endpoint, user="root", password="pw") as client:
            store_a_row(client)
            login = client._store.engine.cluster.login
            for call, result in (
                (lambda: client.get_row(people, 1), ROW),
                (lambda: client.add("n"), 1),
            ):
                old = login.metadata
                # A new password ends the tokens of its user.
                command = "--user=root:pw user passwd root --interactive=false"
                cluster.etcdctl(*command.split(), stdin="pw\n").check_returncode()
                assert call() == result
                assert login.metadata != old


@pytest.mark.parametrize("piece_bytes", [1, 73, 74, 75, 76, 77])
def test_a_reply_may_arrive_in_pieces(member, client, piece_bytes):
    def receive_a_piece(exchange):
        if not (data := rests.pop(exchange, b"")):
            data = yield from receive(exchange)
        rests[exchange] = data[piece_bytes:]
        return data[:piece_bytes]

    async def read():
        async with keel.AsyncClient(member.endpoint) as other:
            return await other.get_row(people, 1)

    store_a_row(client)
    receive, rests = transport.Exchange._receive, {}
    with mock.patch.object(transport.Exchange, "_receive", receive_a_piece):
        assert client.get_row(people, 1) == asyncio.run(read()) == ROW


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_an_interrupt_at_any_step_of_a_call_leaves_no_reply_for_the_next_one(client):
    def trace(frame, event, argument):
        nonlocal events_left
        # An exception from here stands for a signal at the start or the end of a function.
        if event in ("call", "return") and "_core" in frame.f_code.co_filename:
            events_left -= 1
            if events_left == 0:
                raise KeyboardInterrupt
        return trace

    client.put("b", "of the next call")
    cluster = client._store.engine.cluster
    for events in itertools.count(1):
        events_left = events
        with contextlib.suppress(KeyboardInterrupt):
            sys.settrace(trace)
            try:
                client.put("a", events)
            finally:
                sys.settrace(None)
        assert client.get("b") == "of the next call"
        if events_left > 0:
            break
    assert events > 50 and client.get("a", int) == events
    gc.collect()
    client.put("a", 0)
    assert cluster.session._acknowledged == cluster.session._last and not cluster.slots._holders
