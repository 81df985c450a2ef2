"""Scenarios of service discovery without faults of the cluster."""

import collections
import itertools
import json

from tests.support.adaptive_timeout import wait_for
from tests.system.clients.drivers import fails
from tests.system.clients.live.handles import Resolver, addresses_of, await_equal
from tests.system.clients.live.layout import LEASE_TTL_S, service_value

A, B, C, D = "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80", "10.0.0.4:80"


def service_of(prefix):
    return prefix.replace("/", ".")


def announce(gateway, service, address, **fields):
    """Writes an instance as a program without a library would. It has no lease."""
    return gateway.put(f"services/{service}/{address}", service_value(address, **fields))


def a_registration_has_the_layout_of_etcd(client, prefix, gateway):
    service = service_of(prefix)
    with Resolver(client, service) as resolver:
        assert (resolver.reply["instances"], resolver.pick(1), resolver.pick(1, round_robin=True)) == ([], [None], [None])
        with client.create("register", service=service, address=B, weight=7, labels={"zone": 'a "ü"'}):
            with client.create("register", service=service, address=A):
                await_equal(resolver.instances, [{"address": A, "weight": 1, "labels": {}},
                                                 {"address": B, "weight": 7, "labels": {"zone": 'a "ü"'}}], "the instances")
            key = f"services/{service}/{B}"
            assert json.loads(gateway.read(key)) == json.loads(service_value(B, Weight=7, Labels={"zone": 'a "ü"'}))
            lease = gateway.find(key)["lease"]
            assert gateway.post("lease/timetolive", ID=lease)["grantedTTL"] == str(LEASE_TTL_S)
            resolver.await_addresses(B)
        assert (gateway.find(key), gateway.seconds_left(lease)) == (None, -1), "the key and the lease after closing"
        await_equal(lambda: resolver.lines("instances")[-1:], [[]], "the last callback")
        assert resolver.pick(1) == [None]
        wait_for("the list is fresh", lambda: not resolver.is_stale())


def wrong_names_and_weights_are_refused(client, prefix, _):
    for wrong in ({"service": ""}, {"service": "a/b"}, {"address": ""}, {"weight": -1}, {"weight": 10_001}):
        with fails("invalid_argument"):
            client.create("register", **{"service": service_of(prefix), "address": A, **wrong})
    for service in ("", "a/b"):
        with fails("invalid_argument"):
            Resolver(client, service)


def picks_follow_the_weights_smoothly(client, prefix, gateway):
    service = service_of(prefix)
    for address, weight in ((A, 5), (B, 3), (C, 2)):
        announce(gateway, service, address, Weight=weight)
    with client.create("register", service=service, address=D, weight=0), Resolver(client, service) as resolver:
        picks = resolver.pick(100)
        for start in range(90):
            assert collections.Counter(picks[start:start + 10]) == {A: 5, B: 3, C: 2}, "ten picks in a row"
        assert max(len(list(run)) for _, run in itertools.groupby(picks)) <= 2, f"the picks are spread: {picks[:20]}"
        resolver.await_addresses(A, B, C, D)
        picks = resolver.pick(30, round_robin=True)
        assert (sorted(picks[:3]), picks) == ([A, B, C], picks[:3] * 10), "round robin"
        gateway.commit({f"services/{service}/{address}": service_value(address, Weight=0) for address in (A, B, C)})
        await_equal(lambda: [each["weight"] for each in resolver.instances()], [0] * 4, "the weights")
        assert resolver.pick(1) + resolver.pick(1, round_robin=True) == [None, None]


def a_resolver_skips_garbage_and_lists_each_address_once(client, prefix, gateway):
    service = service_of(prefix)
    garbage = ["", "{", "null", "[]", "7", "{}", b"\xff", "[" * 100_000, '{"Addr": 7}', '{"Addr": ""}',
               service_value(D, Weight="heavy"), service_value(D, Labels=["a"]), service_value(D, Labels={"zone": None}), json.dumps({"addr": D})]
    gateway.commit({f"services/{service}/old-{number}": value for number, value in enumerate(garbage)})
    gateway.commit({f"services/{service}/1": service_value(B, Metadata={"a": 1}, Unknown=[1], weight=0, Op="x"), f"services/{service}/2": service_value(A),
                    f"services/{service}/3": service_value(A)})
    announce(gateway, service + "2", D)
    with Resolver(client, service) as resolver:
        assert resolver.reply["instances"] == [{"address": address, "weight": 1, "labels": {}} for address in (A, B)]
        assert sorted(resolver.pick(2)) == [A, B]
        gateway.commit({f"services/{service}/new-{number}": value for number, value in enumerate(garbage)})
        gateway.commit({f"services/{service}/2": None, f"services/{service}/1": "{"})
        announce(gateway, service, C)
        resolver.await_addresses(A, C)
        assert all(A in addresses_of(each) for each in resolver.lines("instances")), "an address stays while one of its keys does"


def a_registration_comes_back(client, prefix, gateway):
    service = service_of(prefix)
    key = f"services/{service}/{A}"
    with client.create("register", service=service, address=A, weight=2), Resolver(client, service) as resolver:
        for remove in (lambda kv: gateway.commit({key: None}), lambda kv: gateway.revoke(kv["lease"])) * 2:
            remove(wait_for("the key exists", lambda: gateway.find(key)))
        assert wait_for("the key is back", lambda: gateway.find(key)).get("lease"), "it has a lease"
        await_equal(resolver.instances, [{"address": A, "weight": 2, "labels": {}}], "the instances")
    assert gateway.find(key) is None


def a_successor_keeps_the_address(client, prefix, gateway):
    service = service_of(prefix)
    key = f"services/{service}/{A}"
    with client.create("register", service=service, address=A) as old:
        # If the cluster is slow, a registration returns before it has written its key.
        wait_for("the first one has the key", lambda: gateway.find(key))
        with client.create("register", service=service, address=A, weight=2):
            wait_for("the successor has the key", lambda: json.loads(gateway.read(key) or "{}").get("Weight") == 2)
            before = gateway.find(key)
            old.close()
            assert gateway.find(key)["create_revision"] == before["create_revision"]
            with client.create("register", service=service, address=A, weight=3):
                wait_for("a third one has the key", lambda: json.loads(gateway.read(key) or "{}").get("Weight") == 3)
            wait_for("the successor takes the key back", lambda: json.loads(gateway.read(key) or "{}").get("Weight") == 2)


SCENARIOS = [a_registration_comes_back, a_registration_has_the_layout_of_etcd, wrong_names_and_weights_are_refused,
             picks_follow_the_weights_smoothly, a_resolver_skips_garbage_and_lists_each_address_once, a_successor_keeps_the_address]
