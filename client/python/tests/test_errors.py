"""Tests that common mistakes and outages get errors that explain them."""

import pickle
from typing import Any, NewType, Optional
from unittest import mock

import pytest

import keel
from keel import _proto as pb
from keel._core.failure import ERROR_BY_KIND, Failure
from keel._core.methods import OPEN_SESSION
from keel._core.sender import Sender
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster


def test_a_scan_refuses_to_continue_after_a_key_outside_its_prefix(client):
    for after, reverse in ("3", False), ("z", False), ("3", True), ("z", True):
        with pytest.raises(keel.InvalidArgumentError, match="whole key"):
            client.scan("p/", after=after, reverse=reverse)
    with pytest.raises(keel.InvalidArgumentError, match="whole key"):
        client.transact(lambda txn: txn.scan("p/", after="3"))


def test_a_value_in_the_place_of_a_type_is_refused(client):
    for read in (
        *(client.get, client.entry, client.scan, client.watch),
        lambda *arguments: client.transact(lambda txn: txn.get(*arguments)),
        lambda *arguments: client.transact(lambda txn: txn.scan(*arguments)),
    ):
        for default in 0, "", None, {}:
            with pytest.raises(keel.InvalidArgumentError):
                read("missing", default)
    for hint in Any, list[int], Optional[int], NewType("Id", int):
        assert client.get("missing", hint) is None


def test_an_existing_key_is_named_in_the_same_way_by_all_calls(client):
    key = 'TTL "\u00e9" \\n\n\udcff'
    client.put(key, 1)
    for create in (
        lambda: client.put(key, 2, create_only=True),
        lambda: client.transact(lambda txn: txn.put(key, 2, create_only=True)),
        lambda: client.txn(then=[keel.Put(key, 2, create_only=True)]),
    ):
        with pytest.raises(keel.AlreadyExistsError) as caught:
            create()
        error = pickle.loads(pickle.dumps(caught.value))
        assert (error.reason, error.key, error.index) == ("KeyExists", key, "")
        assert str(error) == str(caught.value) and "the key already exists" in str(error)


def test_every_kind_has_a_class_of_its_own():
    assert len({ERROR_BY_KIND[kind] for kind in pb.Kind}) == len(pb.Kind)


def test_details_of_a_later_server_end_a_write_with_an_unknown_outcome():
    failure = Failure("aborted", "new", pb.ErrorDetails(kind=99, retry=99, effect=99))
    assert (failure.retry, failure.effect) == (pb.Retry.NEVER, pb.Effect.MAYBE)
    assert type(failure.to_error()) is keel.KeelError


def test_a_call_that_times_out_has_the_kind_of_the_last_refusal(member):
    details = pb.ErrorDetails(
        kind=pb.Kind.NO_SPACE, retry=pb.Retry.LATER, effect=pb.Effect.NOT_BY_THIS_ATTEMPT
    )
    refusal = Failure("resource_exhausted", "a disk is nearly full", details)
    send = Sender.send

    def refuse_writes(sender, to, method, *more):
        if method.writes or method is OPEN_SESSION:
            return mock.Mock(is_done=True, failure=refusal)
        return send(sender, to, method, *more)

    with keel.Client(member.endpoint) as old, keel.Client(member.endpoint) as without_session:
        old.put("a", 1)
        without_session.get("a")
        with mock.patch.object(Sender, "send", refuse_writes):
            for client in old, without_session:
                with pytest.raises(keel.NoSpaceError, match="nearly full"):
                    client.put("a", 2, timeout=1)


def test_a_request_that_is_too_large_names_the_limit(client):
    with pytest.raises(keel.InvalidArgumentError, match="--max-txn-ops .128"):
        client.txn(then=[keel.Put(str(each), 1) for each in range(129)])
    with pytest.raises(keel.InvalidArgumentError, match="--max-request-bytes .1.5 MiB"):
        client.put("a", bytes(1_600_000))


def test_a_timeout_names_the_members_that_have_no_leader(keeld):
    with Cluster(keeld, 2) as cluster, keel.Client(cluster.members[0].endpoint) as client:
        last, other = cluster.members
        client.put("a", 1)
        other.kill()

        def is_named():
            with pytest.raises((keel.OutcomeUnknownError, keel.UnavailableError)) as caught:
                client.put("a", 2, timeout=1)
            return str(caught.value).endswith(f"have no leader: {last.endpoint}")

        wait_for("the error names the member", is_named)
