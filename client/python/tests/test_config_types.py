"""Tests the parts of live config and services that need no server."""

import asyncio
import collections
import dataclasses
import decimal
import enum
import os
import pathlib
import tempfile
from typing import Any, Literal, Optional, TypedDict, Union
from unittest import mock

import pytest

import keel
from keel._live import tree
from keel._live.cache import Cache
from keel._live.instances import Picker, decode_instance
from keel._live.releases import Identity, name_version


class Mode(enum.Enum):
    FAST = "fast"
    SEVEN = 7


@dataclasses.dataclass
class Database:
    host: str = "localhost"
    port: int = 0


@dataclasses.dataclass
class Shop:
    name: str
    db: Database
    replica: Optional[Database]


class Named(TypedDict):
    name: str


def build(hint, values):
    encoded = {k.encode(): v if isinstance(v, bytes) else v.encode() for k, v in values.items()}
    return tree.build(b"shop/", encoded, hint)


def build_field(hint, value):
    return build(dataclasses.make_dataclass("One", [("a", hint)]), {"a": value}).a


def assert_misfit(text, function, *arguments):
    with pytest.raises(tree.MisfitError) as caught:
        function(*arguments)
    assert text in str(caught.value)
    assert "hunter2" not in str(caught.value)


def test_a_typed_dict_in_one_value_is_checked():
    assert build_field(Named, '{"name": "a", "new": 1}') == {"name": "a", "new": 1}
    for value in '{"name": 1}', '{"other": "hunter2"}':
        assert_misfit("must be Named in JSON", build_field, Named, value)


def test_the_type_of_a_field_decides_how_its_value_is_read():
    for hint, text, value in [
        *[(str, text, text) for text in ("1.10", "007", "true", "null", '"a"', "")],
        (int, "-5", -5),
        (float, "5", 5.0),
        (bool, "true", True),
        (bytes, b"\xff", b"\xff"),
        (Optional[int], "null", None),
        (Optional[str], "1.10", "1.10"),
        (Union[str, int], "5", 5),
        (Union[int, str], "007", "007"),
        (Mode, "fast", Mode.FAST),
        (Mode, "7", Mode.SEVEN),
        (Literal["1", 2], "1", "1"),
        (Literal["1", 2], "2", 2),
        (decimal.Decimal, "1.10", decimal.Decimal("1.10")),
        (list[Mode], '["fast"]', [Mode.FAST]),
        (list[Database], '[{"port": 1, "new": 2}]', [Database(port=1)]),
        (Database, '{"host": "a"}', Database("a")),
        *[(Any, text, text) for text in ("007", "NaN", "1e999")],
        (Any, b"\xff", b"\xff"),
    ]:
        assert repr(build_field(hint, text)) == repr(value)


def test_a_misfit_names_the_key_and_never_the_value():
    for hint, text in [
        *[(hint, "hunter2") for hint in (int, bool, Mode, Literal["a"], Database, list[str])],
        *[(int, text) for text in ("", "1.5", "true", '"5"', "007", "null")],
        *[(hint, "null") for hint in (list[str], dict[str, int], Database)],
        (list[list[int]], "[null]"),
        (float, "NaN"),
        (str, b"hunter2\xff"),
        (Union[int, bool], "hunter2"),
        (list[Mode], '["hunter2"]'),
        (list[Literal["a"]], '["hunter2"]'),
        (dict[int, int], '{"hunter2": 1}'),
        (list, "[" * 100_000),
        (pathlib.Path, "hunter2"),
    ]:
        assert_misfit('"shop/a"', build_field, hint, text)


def test_names_become_nested_objects():
    values = {"name": "a", "db/port": "1", "other": "1", "other/x": b"\xff"}
    assert build(Shop, values) == Shop("a", Database(port=1), None)
    assert build(Shop, {"name": "", "replica/port": "2"}).replica.port == 2
    assert build(dict[int, Database], {"1/host": "2"}) == {1: Database("2")}
    assert build(Named, {"name": "1.10"}) == {"name": "1.10"}
    assert build(dict, {"a": "1", "c/d": "[true]", "c/": ""}) == {
        "a": 1,
        "c": {"d": [True], "": ""},
    }


def test_a_wrong_shape_is_a_misfit():
    for text, hint, values in [
        ('"shop/name" is missing', Shop, {"db/port": "1"}),
        ('"shop/name" is missing', Named, {}),
        ('"shop/name" must be str', Shop, {"name/x": "1"}),
        ('"shop/replica/port" must be int', Shop, {"name": "", "replica/port": "x"}),
        ('"shop/db" has both', Shop, {"name": "", "db": "1", "db/port": "1"}),
        ('"shop/name" has both', Shop, {"name": "", "name/x": "1"}),
        ('"shop/a" has both', dict, {"a": "{}", "a/b": "1"}),
        ("too many levels", dict, {"a/" * 5000: "1"}),
    ]:
        assert_misfit(text, build, hint, values)


def test_the_examples_of_the_design_hold():
    assert name_version({b"mode": b"fast", b"db/port": b"5432"}) == "992e9552af6b"
    assert Identity(b"shop/", "web-1", {}).bucket == 45


def test_a_target_needs_its_labels_and_its_percent():
    identity = Identity(b"shop/", "web-1", {"zone": "a", "instance": "other"})
    for targets, is_chosen in [
        ('{"percent": 45}', False),
        ('{"percent": 45}, {"percent": 46, "labels": null}', True),
        ('{"percent": 100, "labels": {"zone": "a", "instance": "web-1"}}', True),
        ('{"percent": 100, "labels": {"zone": "a", "tier": ""}}', False),
        ('{"labels": {"zone": "a"}}', False),
        ('{"percent": "100"}', False),
        ("{", False),
    ]:
        release = f'{{"version": "v", "new": 1, "targets": [{targets}]}}'.encode()
        assert identity.find_candidate(release) == ("v" if is_chosen else None), targets


def test_wrong_arguments_fail_before_any_call():
    async def check(_):
        pass

    with keel.Client("127.0.0.1:1") as client:
        for call in [
            lambda: client.load_config("", dict),
            lambda: client.load_config("a/", int),
            lambda: client.load_config("a/", Database()),
            lambda: client.load_config("a/", dict, check=check),
            lambda: client.load_config("a/", dict, labels={"a": 1}),
            lambda: client.load_config("__keel/instances/", dict, allow_empty=True),
            lambda: client.register("a/b", "x:1"),
            lambda: client.register("a", ""),
            lambda: client.register("a", "x:1", weight=10_001),
            lambda: client.resolve("", on_change=print),
            lambda: client.resolve("a", on_change=1),
        ]:
            with pytest.raises(keel.InvalidArgumentError):
                call()
        with mock.patch.dict(os.environ, KEEL_LABELS="zone"):
            with pytest.raises(keel.InvalidArgumentError):
                client.load_config("a/", dict)


def test_values_of_other_writers_are_read_or_skipped():
    for value, instance in [
        (b'{"Op": 0, "Addr": "a", "Metadata": [1]}', keel.Instance("a")),
        (b'{"Addr": "a", "Weight": 99999, "Labels": null}', keel.Instance("a", 10_000)),
        *[(each, None) for each in (b"{}", b"[]", b"\xff", b'{"Addr": 1}', b"[" * 100_000)],
    ]:
        assert decode_instance(value) == instance


def test_picks_are_smooth():
    picker = Picker([keel.Instance(*each) for each in zip("abcd", (5, 1, 1, 0))])
    assert "".join(picker.pick().address for _ in range(14)) == "aabacaa" * 2
    assert "".join(picker.pick_round_robin().address for _ in range(4)) == "abca"


def test_a_list_that_changes_often_starves_nobody():
    picker, counts = Picker([]), collections.Counter()
    for turn in range(120):
        picker.update([keel.Instance(each) for each in "abcd"[: 3 + turn // 2 % 2]])
        counts[picker.pick().address] += 1
    assert min(counts[each] for each in "abc") >= 10, counts


def test_only_an_intact_private_file_is_read(count_warnings):
    def replace_by_pipe(path):
        path.unlink()
        os.mkfifo(path, 0o600)

    for spoil in [
        lambda path: path.write_bytes(path.read_bytes().replace(b"[1]", b"[2]")),
        lambda path: path.write_bytes(b""),
        lambda path: path.chmod(0o620),
        replace_by_pipe,
    ]:
        with tempfile.TemporaryDirectory() as parent:
            directory = pathlib.Path(parent, "cache")
            cache = Cache(directory, "config", b"../a/")
            asyncio.run(cache.save([1]))
            (path,) = directory.iterdir()
            modes = [each.stat().st_mode & 0o777 for each in (directory, path)]
            assert (modes, asyncio.run(cache.load())) == ([0o700, 0o600], [1])
            spoil(path)
            before = count_warnings()
            assert asyncio.run(cache.load()) is None
            assert count_warnings() > before
