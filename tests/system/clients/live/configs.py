"""Scenarios of live config without faults. Each gets a client, a prefix of its own and a gateway, like those in abilities.py."""

import socket

from tests.support.adaptive_timeout import wait_for
from tests.system.clients.drivers import CallError, fails
from tests.system.clients.live.handles import BAD_LIMIT, LiveConfig, await_equal, raw_of
from tests.system.clients.live.layout import LEASE_TTL_S, Prefix, as_bytes, version_of

ONE, TWO, THREE = ({"name": "shop", "limit": str(limit)} for limit in (1, 2, 3))
BAD = {"name": "shop", "limit": str(BAD_LIMIT)}
REASON = "the limit is not allowed"


def with_config(gateway, prefix, config=ONE):
    keys = Prefix(gateway, prefix)
    keys.apply(config)
    return keys


def refusal_of(client, keys, **options):
    """Loading must fail because nothing on offer is acceptable. Returns the message."""
    try:
        LiveConfig(client, keys, **options)
    except CallError as error:
        assert error.kind not in ("unavailable", "denied"), f"the error blames the config: {error}"
        return error.message
    raise AssertionError("the config has loaded")


def await_report(keys, running, rejected=None):
    """Waits until the only report under the prefix names these configs, and returns its key and its value."""
    reports = {}

    def versions():
        reports.clear()
        reports.update(keys.reports())
        return [(report["version"], (report.get("rejected") or {}).get("version")) for report in reports.values()]

    await_equal(versions, [(version_of(running), rejected and version_of(rejected))], "the versions in the reports")
    return reports.popitem()


def the_field_decides_how_a_value_is_read(client, prefix, gateway):
    config = {"name": "1.10", "limit": str(2**63 - 1), "tags": '["a", "ü"]', "db/host": "007", "db/port": "5432",
              "unknown": "{", "unknown/too": "1", "db/unknown": "x"}
    keys = with_config(gateway, prefix, config)
    with LiveConfig(client, keys) as live:
        value = {"name": "1.10", "limit": 2**63 - 1, "tags": ["a", "ü"], "db": {"host": "007", "port": 5432}}
        assert (live.first["value"], live.lines("checked"), live.lines("config")) == (value, [value], []), "value, checks and callbacks"
        for text in ("true", "null", '"quoted"', '{"a": 1}', " two\nlines ", "", "日本語 😀"):
            config = {"name": text, "db": '{"host": "db1", "port": 1}'}
            keys.apply(config)
            assert live.await_running(config) == {"name": text, "limit": 0, "tags": [], "db": {"host": "db1", "port": 1}}
        config = {"Name": "a", "LIMIT": "x", "db": '{"Host": "db1", "port": 1}'}
        keys.apply(config)
        assert live.await_running(config) == {"name": "", "limit": 0, "tags": [], "db": {"host": "", "port": 1}}, "names in another case"


def a_version_is_the_hash_of_names_and_values(client, prefix, gateway):
    keys = with_config(gateway, prefix + "shop/", {"db/port": "5432", "mode": "fast"})
    gateway.commit({prefix + outside: "no part of the config" for outside in ("shop", "shop/", "shop0", "shop2/limit")})
    with LiveConfig(client, keys) as live:
        assert live.first["version"] == "992e9552af6b", "the example of the design"
        # The order of these names differs between bytes, signed bytes and UTF-16.
        config = {"z": b"\xff\x00\xfe", b"\xff\x80": "", b"\x00": "zero", "\uffff": "ü", "😀": "x" * 1000, "a//b": "", "c/": "1"}
        keys.apply(config)
        live.await_running(config)
        live.await_callbacks(config)
        assert raw_of(live.lines("config")[0]) == as_bytes(config)


def a_value_that_does_not_fit_is_rejected_and_stays_secret(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    misfits = [("limit", "s3cret"), ("limit", "7654.5"), ("limit", "7654 3"), ("limit", ""), ("limit", "true"), ("limit", "null"),
               ("db/port", '"s3cret"'), ("tags", '{"a": "s3cret"}'), ("tags", '["s3cret"'), ("tags", '"s3cret"'), ("tags", "[7654]"),
               ("db", "s3cret"), ("db", "null"), ("db", '{"port": null}'), ("tags", "null"), ("tags", "[null]"), ("name/x", "s3cret")]
    if client.driver.name != "cpp":  # its strings hold any bytes
        misfits.append(("name", b"s3cret\xff"))
    with LiveConfig(client, keys) as live:
        for name, value in misfits:
            keys.apply({**TWO, name: value})
            reason = live.await_rejected({**TWO, name: value})
            assert name.removesuffix("/x") in reason and "s3cret" not in reason and "7654" not in reason, f"{reason!r} names {name}, but not the value {value!r}"
        both = {**TWO, "db": '{"host": "s3cret"}', "db/port": "7654"}
        keys.apply(both)
        assert prefix + "db" in live.await_rejected(both)
        live.await_running(ONE)
        assert (len(live.lines("checked")), live.lines("config")) == (1, []), "checks and callbacks"


def a_rejected_version_leaves_the_last_good_one(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with LiveConfig(client, keys) as live:
        keys.apply(BAD)
        assert REASON in live.await_rejected(BAD)
        assert REASON in await_report(keys, ONE, BAD)[1]["rejected"]["reason"]
        keys.apply({})
        live.await_rejected({})
        live.await_running(ONE)
        keys.apply(ONE)
        live.await_rejected(None)
        await_report(keys, ONE)
        keys.apply(TWO)
        live.await_callbacks(TWO)


def loading_fails_without_an_acceptable_version(client, prefix, gateway):
    keys = Prefix(gateway, prefix)
    assert prefix in refusal_of(client, keys)
    with LiveConfig(client, keys, allow_empty=True) as live:
        assert live.first["version"] == version_of({})
        keys.apply(ONE)
        live.await_callbacks(ONE)
    keys.apply(BAD)
    assert REASON in refusal_of(client, keys)
    keys.apply({"db/port": "many"})
    assert "db/port" in refusal_of(client, keys)
    with fails("invalid_argument"):
        LiveConfig(client, Prefix(gateway, prefix.rstrip("/")))
    await_equal(keys.reports, {}, "the reports of instances that have not loaded")


def the_loop_survives_its_check_and_its_callback(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    crashes, closes = {"name": "callback crashes"}, {"name": "callback closes"}
    with LiveConfig(client, keys) as live:
        keys.apply({"name": "check crashes"})
        live.await_rejected({"name": "check crashes"})
        keys.apply(crashes)
        live.await_callbacks(crashes)
        await_report(keys, crashes)
        keys.apply(closes)
        wait_for("the callback has closed its config", lambda: live.lines("closed"))
        await_equal(keys.reports, {}, "the reports")
        live.await_callbacks(crashes, closes)


def an_instance_reports_what_it_runs(client, prefix, gateway):
    def lease_of(key):
        return int(gateway.find(key)["lease"])

    keys = with_config(gateway, prefix)
    with LiveConfig(client, keys, instance='web "ü"', labels={"zone": "a"}, reason="语" * 1000) as live:
        key, report = await_report(keys, ONE)
        assert (report["prefix"], report["instance"], report["labels"]["zone"]) == (prefix, 'web "ü"', "a")
        assert key == f"__keel/instances/{prefix}@{lease_of(key):x}"
        assert gateway.post("lease/timetolive", ID=str(lease_of(key)))["grantedTTL"] == str(LEASE_TTL_S)
        keys.apply(BAD)
        reason = await_report(keys, ONE, BAD)[1]["rejected"]["reason"]
        assert "语" * 100 in reason and len(reason.encode()) <= 1000, f"the reason is cut to 1,000 bytes: {len(reason.encode())}"
        gateway.revoke(lease_of(key))
        key, _ = await_report(keys, ONE, BAD)
        assert key == f"__keel/instances/{prefix}@{lease_of(key):x}", "the key with the new lease"
        assert live.count_checks(BAD_LIMIT) == 1
    await_equal(keys.reports, {}, "the reports after closing")
    with LiveConfig(client, keys, reject=0):
        assert await_report(keys, BAD)[1]["instance"] == socket.gethostname()


SCENARIOS = [an_instance_reports_what_it_runs, the_field_decides_how_a_value_is_read, a_version_is_the_hash_of_names_and_values,
             a_value_that_does_not_fit_is_rejected_and_stays_secret, a_rejected_version_leaves_the_last_good_one,
             loading_fails_without_an_acceptable_version, the_loop_survives_its_check_and_its_callback]
