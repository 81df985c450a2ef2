"""Scenarios of staged releases, whose keys the test writes itself.

To show that an instance has seen a release and ignores it, a scenario changes the promoted keys afterwards, and waits for those."""

import contextlib
import itertools
import json

from tests.system.clients.live.configs import BAD, ONE, REASON, THREE, TWO, await_report, with_config
from tests.system.clients.live.handles import BAD_LIMIT, LiveConfig
from tests.system.clients.live.layout import Prefix, name_in_bucket, version_of

CANDIDATE = {"name": "candidate", "db/port": "1", b"\xff": b"\xfe"}
EVERYONE = {"percent": 100}
LIMITS = itertools.count(100)


def check_choice(keys, instances, *chosen):
    promoted = {"limit": str(next(LIMITS))}
    keys.apply(promoted)
    for name, live in instances.items():
        try:
            live.await_running(CANDIDATE if name in chosen else promoted, is_candidate=name in chosen)
        except AssertionError as error:
            raise AssertionError(f"the choice of the instance {name}: {error}") from error


def a_percentage_chooses_the_lowest_buckets(client, prefix, gateway):
    assert name_in_bucket("shop/", 45) == "web-1", "the example of the design"
    keys = with_config(gateway, prefix)
    with contextlib.ExitStack() as stack:
        def load(bucket):
            return stack.enter_context(LiveConfig(client, keys, instance=name_in_bucket(prefix, bucket, "wéb")))

        instances = {bucket: load(bucket) for bucket in (0, 9, 10, 99)}
        keys.start(CANDIDATE, {"percent": 0})
        check_choice(keys, instances)
        keys.widen({"percent": 10})
        check_choice(keys, instances, 0, 9)
        restarted = load(9).first
        assert (restarted["version"], restarted["is_candidate"]) == (version_of(CANDIDATE), True), "the first version after a restart"
        keys.widen({"percent": 99})
        check_choice(keys, instances, 0, 9, 10)
        keys.widen(EVERYONE)
        check_choice(keys, instances, 0, 9, 10, 99)
        keys.abort()
        check_choice(keys, instances)


def a_target_needs_all_its_labels_and_its_percentage(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    labels = {10: {"zone": "a", "tier": "web", "more": "x"}, 20: {"zone": "a"}, 30: {"zone": "b", "tier": "web"},
              60: {"zone": "a", "tier": "web"}, 70: {}}
    with contextlib.ExitStack() as stack:
        instances = {bucket: stack.enter_context(LiveConfig(client, keys, instance=name_in_bucket(prefix, bucket), labels=each))
                     for bucket, each in labels.items()}
        keys.start(CANDIDATE, {"percent": 50, "labels": {"zone": "a", "tier": "web"}, "unknown": [1]}, unknown={"a": 1})
        check_choice(keys, instances, 10)
        keys.widen({"percent": 100, "labels": {"instance": name_in_bucket(prefix, 70)}})
        check_choice(keys, instances, 10, 70)


def an_abort_calls_the_program_and_a_promotion_does_not(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with LiveConfig(client, keys) as live:
        keys.start(CANDIDATE, EVERYONE)
        assert live.await_running(CANDIDATE, is_candidate=True)["limit"] == 0, "a key that the candidate lacks"
        await_report(keys, CANDIDATE)
        keys.abort()
        live.await_callbacks(CANDIDATE, ONE)
        keys.start(TWO, EVERYONE)
        live.await_running(TWO, is_candidate=True)
        keys.promote()
        live.await_running(TWO)
        keys.apply(THREE)
        live.await_callbacks(CANDIDATE, ONE, TWO, THREE)
        assert [each["is_candidate"] for each in live.lines("config")] == [True, False, True, False]
        assert live.count_checks(2) == 1, "the checks of the promoted candidate"


def damaged_and_foreign_releases_are_ignored(client, prefix, gateway):
    keys = with_config(gateway, prefix + "shop/")
    with LiveConfig(client, keys) as live:
        instances = {"only": live}
        keys.start(CANDIDATE, EVERYONE, version=version_of(TWO))
        check_choice(keys, instances)
        version = version_of(CANDIDATE)
        wrong_types = [{"version": version, "targets": targets} for targets in
                       (None, 7, [None], [{"percent": "all"}], [{"percent": -1}], [{"percent": 100, "labels": ["a"]}])]
        for garbage in ("", "{", "null", "[]", "7", "{}", b"\xff", "[" * 100_000, *map(json.dumps, wrong_types)):
            gateway.put(keys.release_key, garbage)
            check_choice(keys, instances)
        keys.abort()
        around = Prefix(gateway, prefix)
        around.start({"shop/limit": "5"}, EVERYONE)
        check_choice(keys, instances)
        around.abort()
        Prefix(gateway, keys.prefix + "db/").start({"port": "5"}, EVERYONE)
        check_choice(keys, instances)
        assert [each for each in live.lines("config") if each["is_candidate"]] == []
        keys.start(CANDIDATE, EVERYONE)
        check_choice(keys, instances, "only")


def a_rejected_candidate_leaves_the_promoted_keys(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    keys.start(BAD, EVERYONE)
    with LiveConfig(client, keys) as live:
        assert (live.first["version"], live.first["is_candidate"]) == (version_of(ONE), False)
        assert REASON in live.await_rejected(BAD)
        await_report(keys, ONE, BAD)
        keys.apply(TWO)
        await_report(keys, TWO, BAD)
        keys.apply({"limit": "many"})
        keys.widen({"percent": 1})
        await_report(keys, TWO, BAD)
        keys.apply(THREE)
        await_report(keys, THREE, BAD)
        assert live.count_checks(BAD_LIMIT) == 1, "the checks of the candidate"
        keys.abort()
        await_report(keys, THREE)
        live.await_callbacks(TWO, THREE)


def a_candidate_replaces_promoted_keys_that_are_bad(client, prefix, gateway):
    keys = with_config(gateway, prefix, BAD)
    keys.start(CANDIDATE, EVERYONE)
    with LiveConfig(client, keys) as live:
        await_report(keys, CANDIDATE)
        keys.abort()
        await_report(keys, CANDIDATE, BAD)
        assert (live.current()["version"], live.lines("config")) == (version_of(CANDIDATE), [])


def an_abort_leads_to_the_last_good_promoted_version(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with LiveConfig(client, keys) as live:
        keys.start(CANDIDATE, EVERYONE)
        live.await_running(CANDIDATE, is_candidate=True)
        keys.apply(BAD)
        keys.abort()
        live.await_running(ONE)
        await_report(keys, ONE, BAD)
        live.await_callbacks(CANDIDATE, ONE)


SCENARIOS = [a_percentage_chooses_the_lowest_buckets, a_target_needs_all_its_labels_and_its_percentage,
             an_abort_calls_the_program_and_a_promotion_does_not, damaged_and_foreign_releases_are_ignored,
             a_rejected_candidate_leaves_the_promoted_keys, a_candidate_replaces_promoted_keys_that_are_bad,
             an_abort_leads_to_the_last_good_promoted_version]
