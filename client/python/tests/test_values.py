"""Tests the parts that need no server: values, keys, settings and the shape of the interface."""

import collections
import dataclasses
import datetime
import enum
import inspect
import os
import pickle
import re
import threading
import uuid
from collections.abc import Sequence
from decimal import Decimal
from fractions import Fraction
from typing import Any, Final, Generic, Literal, NewType, Optional, TypeVar, Union
from unittest import mock

import pytest

import keel
from keel._codec import decode, decode_objects, encode
from keel._core.hedging import Hedging, Latency
from keel._core.methods import RANGE
from keel._core.session import Session
from keel._settings import Address


class Colour(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Item:
    name: str
    colour: Colour = Colour.RED


@dataclasses.dataclass
class Basket:
    items: list[Item]
    counts: dict[int, float] = dataclasses.field(default_factory=dict)
    paid: Optional[datetime.datetime] = None


def test_values_are_stored_as_libkeel_stores_them():
    for value, data in [
        ("tée", "tée".encode()),
        (b"\xff", b"\xff"),
        (-12, b"-12"),
        (2.0, b"2"),
        (0.1, b"0.1"),
        (True, b"true"),
        ({"b": [1], "a": "é"}, '{"a":"é","b":[1]}'.encode()),
        (Item("cup"), b'{"colour":"red","name":"cup"}'),
    ]:
        assert encode(value) == data
        assert decode(b"k", data, type(value)) == value


def test_nested_dataclasses_come_back_with_their_types():
    basket = Basket([Item("cup")], {3: 1.5}, datetime.datetime.now().astimezone())
    assert decode(b"k", encode(basket), Basket) == basket


def test_times_and_bytes_in_json_are_read_and_written_as_in_go():
    for fraction, microseconds in ("123456789", 123456), ("5", 500000):
        time = decode(b"k", f'"2024-05-06T07:08:09.{fraction}Z"'.encode(), datetime.datetime)
        assert time.microsecond == microseconds
    assert encode([b"\xff\0"]) == b'["/wA="]'
    assert decode(b"k", b'["/wA=",null]', list[bytes]) == [b"\xff\0", b""]
    with pytest.raises(keel.DecodeError):
        decode(b"k", b'["?"]', list[bytes])


def test_a_reader_ignores_unknown_fields_and_keeps_defaults():
    assert decode(b"k", b'{"items":null,"new":1}', Basket) == Basket([])


def test_a_value_of_another_type_names_its_key():
    for data, kind in (b"1_0", int), (b"\xff", str), (b'{"name":1}', Item), (b"[]", Item):
        with pytest.raises(keel.DecodeError, match="'users/ann'"):
            decode(b"users/ann", data, kind)


def test_a_value_without_a_stored_form_is_refused():
    for value in None, object(), {"a": float("nan")}, "\ud800":
        with pytest.raises(keel.InvalidArgumentError):
            encode(value)


def test_a_prefix_ends_after_its_last_key():
    assert keel.prefix(b"a\xff").end == b"b"
    assert b"\xff\xff\xff" in keel.prefix(b"\xff")
    assert b"\0" in keel.prefix("")


def test_a_condition_cannot_be_mistaken_for_its_result():
    with pytest.raises(keel.InvalidArgumentError):
        bool(keel.value("a") == 1)


def record(name, **fields):
    return dataclasses.make_dataclass(name, fields.items())


def box(hint, value):
    return record("Box", value=hint)(value)


Charge, Refund = record("Charge", cents=int), record("Refund", cents=int)
T = TypeVar("T")


@dataclasses.dataclass
class Page(Generic[T]):
    items: list[T]


@dataclasses.dataclass
class Chain(Generic[T]):
    item: T
    rest: "Optional[Chain[T]]" = None


class Charges(Page[Charge]):
    pass


@dataclasses.dataclass
class Left:
    child: "Union[Left, Right, None]"
    kind: Literal["left"] = "left"


@dataclasses.dataclass
class Right(Left):
    kind: Literal["right"] = "right"


def assert_survives(hint, value):
    assert repr(decode(b"k", encode(value), hint)) == repr(value)
    boxed = box(hint, value)
    assert repr(decode(b"k", encode(boxed), type(boxed))) == repr(boxed)


def test_values_survive_alone_and_as_fields():
    Level = enum.IntEnum("Level", "LOW")
    Digit = enum.Enum("Digit", {"ONE": "1", "HALF": 0.1})
    Point = collections.namedtuple("Point", "x y")
    Name = type("Name", (str,), {})
    for hint, value in [
        (Digit, Digit.ONE),
        (Digit, Digit.HALF),
        (Literal[Colour.RED], Colour.RED),
        (Name, Name('"a"')),
        (Point, Point(1, 0.1)),
        (Optional[str], "null"),
        (Union[None, str], "null"),
        (Union[None, int, str], '"a"'),
        (Union[str, int], 5),
        (Union[None, bytes], b"abcd"),
        (Union[bytes, str], b"abcd"),
        (Final[list[Charge]], [Charge(1)]),
        (Page[Charge], Page[Charge]([Charge(1)])),
        (Page[Page[Decimal]], Page([Page([Decimal(1)])])),
        (Chain[Decimal], Chain(Decimal(1), Chain(Decimal(2)))),
        (Charges, Charges([Charge(1)])),
        (Union[float, int], 2**53 + 1),
        (NewType("Id", uuid.UUID), uuid.uuid4()),
        (dict[Level, set[Colour]], {Level.LOW: {Colour.RED}}),
        (dict, {"a": [0.1, None]}),
        (collections.Counter[str], collections.Counter("aab")),
        (bytearray, bytearray(b"\xff")),
        (datetime.timedelta, datetime.timedelta(microseconds=-1)),
        (list[Item], [Item("cup")]),
    ]:
        assert_survives(hint, value)


def test_an_equal_value_of_a_related_type_is_accepted():
    for hint, value in (float, 1), (Decimal, 0), (dict, collections.defaultdict(int, a=1)):
        boxed = box(hint, value)
        assert decode(b"k", encode(boxed), type(boxed)) == boxed


def test_a_field_is_stored_as_its_declared_type():
    assert encode(box(Decimal, 0)) == b'{"value":"0"}'
    assert encode([box(Optional[list[Decimal]], [0])]) == b'[{"value":["0"]}]'
    assert encode(box(Optional[Sequence[Sequence[int]]], ((1,),))) == b'{"value":[[1]]}'


def test_an_attribute_is_left_out_only_if_it_is_rebuilt_or_transient():
    @dataclasses.dataclass
    class Job:
        n: int = 0

        def __post_init__(self):
            self.log, self.lock = [], threading.Lock()

    job = Job(1)
    assert encode(job) == b'{"n":1}'
    job.log.append(5)
    with pytest.raises(keel.InvalidArgumentError, match="Job.log would be lost"):
        encode(job)
    Job.__keel_transient__ = ("log", "n")
    assert encode(job) == b"{}"


def test_a_recursive_union_reads_each_level_once():
    tree = None
    for _ in range(20):
        tree = Left(Right(tree))
    assert_survives(Left, tree)


def test_a_field_that_the_constructor_does_not_take_survives():
    Cart = dataclasses.make_dataclass(
        "Cart", [("n", int, dataclasses.field(init=False, default=0))]
    )
    cart = Cart()
    cart.n = 5
    assert_survives(Cart, cart)


def test_a_union_is_read_by_its_fields_and_never_by_a_guess():
    Explained = record("Explained", cents=int, reason=str)
    assert_survives(Union[Charge, Explained], Explained(5, "broken"))
    assert_survives(Union[list[Charge], list[Explained]], [Explained(5, "broken")])
    In, Out = record("In", kind=Literal["in"]), record("Out", kind=Literal["out"])
    assert_survives(Union[In, Out], Out("out"))
    with pytest.raises(keel.DecodeError, match="both Charge and Refund"):
        decode(b"k", encode(Refund(5)), Union[Charge, Refund])


def test_a_value_that_would_change_is_refused():
    doubling = {"__post_init__": lambda self: setattr(self, "cents", self.cents * 2)}
    page = type("Page", (list,), {})()
    charge = Charge(5)
    page.cursor = charge.note = 7
    for value, reason in [
        (box(Union[Charge, Refund], Refund(5)), "both Charge and Refund"),
        ([Charge(5), Refund(5)], "fits both"),
        (box(Charge, type("Fee", (Charge,), {})(5)), "Box.value .* as Charge, not Fee"),
        (box(Any, Charge(5)), "as dict, not Charge"),
        (box(dict, {1: "a"}), "another value"),
        (box(float, 2**53 + 1), "as float, not int"),
        (box(int, keel.Number()), "not known before the commit"),
        ({"a": Charge(5), "b": Refund(5)}, "fits both"),
        (box(Sequence[Any], [(1,)]), "as list, not tuple"),
        (box(list[int], None), "as list"),
        (
            dataclasses.make_dataclass("Twice", [("cents", int)], namespace=doubling)(1),
            "Twice.cents",
        ),
        (charge, "Charge.note would be lost"),
        (page, "another value"),
        ({1: "a", "1": "b"}, "keys"),
        ({None: 1}, "key"),
        (collections.OrderedDict(b=1, a=2), "order"),
        (datetime.datetime.now(), "timezone.utc"),
        (float("inf"), "float"),
    ]:
        for each in value, {"nested": [value]}:
            with pytest.raises(keel.InvalidArgumentError, match=reason):
                encode(each)


def test_a_decimal_keeps_the_digits_of_a_json_number():
    digits = "0.12345678901234567890"
    assert str(decode(b"k", f"[{digits}]".encode(), list[Decimal])[0]) == digits


def test_a_codec_stores_what_would_be_refused(forget_codecs):
    with pytest.raises(keel.InvalidArgumentError, match="register_codec"):
        encode(Fraction(1, 3))
    keel.register_codec(Fraction, str, encode=str, decode=Fraction)
    keel.register_codec(Basket, bytes, encode=pickle.dumps, decode=pickle.loads)
    assert encode(Fraction(1, 3)) == b"1/3"
    assert_survives(list[Fraction], [Fraction(1, 3)])
    assert_survives(Basket, Basket([], paid=datetime.datetime.now()))
    with pytest.raises(keel.DecodeError):
        decode(b"k", b"1/0", Fraction)


def test_a_codec_also_applies_to_a_type_that_was_read_before(forget_codecs):
    Share = record("Share", part=Fraction)
    assert decode_objects([b'{"part":"1/3"}'], Share) is None
    keel.register_codec(Fraction, str, encode=str, decode=Fraction)
    assert decode_objects([b'{"part":"1/3"}'], Share) == [Share(Fraction(1, 3))]


def test_unions_that_are_equal_keep_the_order_of_their_options():
    assert decode(b"k", b'["1"]', list[Union[str, Decimal]]) == ["1"]
    assert decode(b"k", b'["1"]', list[Union[Decimal, str]]) == [Decimal(1)]


def test_a_type_can_be_read_once_the_classes_that_it_names_are_defined(monkeypatch):
    Early = record("Early", item="Later")
    Early.__module__ = __name__
    with pytest.raises(keel.DecodeError, match="Later"):
        decode(b"k", b'{"item":{"name":"cup"}}', Early)
    monkeypatch.setitem(globals(), "Later", Item)
    assert decode(b"k", b'{"item":{"name":"cup"}}', Early) == Early(Item("cup"))


def test_the_rows_of_a_page_never_run_into_each_other():
    assert decode_objects([b'{"a":1.5}', b"{}"], dict) == [{"a": 1.5}, {}]
    for values in [b'{"a":[1', b"2]},{},{}"], [b"{},{}"], [b"{}", b"null"], [b"{}", b""], [b"\xff"]:
        assert decode_objects(values, dict) is None
    assert decode_objects([b"{}]"], dict) is None


def test_endpoints_have_a_default_port_and_scheme():
    assert Address.parse("db", True) == ("db", 2379, True)
    assert str(Address.parse("http://[::1]:5/", True)) == "[::1]:5"


def test_invalid_settings_fail_in_the_constructor():
    for endpoints in "", [], "a:99999", "a:b", "ftp://a", "a/b", [7]:
        with pytest.raises(keel.InvalidArgumentError):
            keel.Client(endpoints)
    for options in {"timeout": 0}, {"user": "ann"}, {"tls": keel.Tls(cert="a")}, {"tls": True}:
        with pytest.raises(keel.InvalidArgumentError):
            keel.Client("a", **options)
    with pytest.raises(keel.TlsError, match="absent.pem"):
        keel.Client("a", tls=keel.Tls("absent.pem"))


def test_an_invalid_endpoint_does_not_show_its_password():
    for endpoints in "https://bob:secret@h:1", "bob:secret,secret@h:1", [":secret@h:1"]:
        with pytest.raises(keel.InvalidArgumentError, match="@h:1") as caught:
            keel.Client(endpoints)
        assert not re.search("bob|secret", str(caught.value))


def test_only_a_client_without_endpoints_reads_the_variables():
    variables = {"KEELCTL_ENDPOINTS": "", "ETCDCTL_ENDPOINTS": "a,b", "KEELCTL_USER": "u:p:q"}
    with mock.patch.dict(os.environ, variables, clear=True):
        settings = keel.Client()._store.settings
        assert [seed.host for seed in settings.seeds] == ["a", "b"]
        assert (settings.user, settings.password) == ("u", "p:q")
        assert keel.Client("c")._store.settings.user == ""


def test_a_session_acknowledges_nothing_beyond_a_running_write():
    session = Session(7)
    writes = [threading.Event() for _ in range(1001)]  # any objects that allow weak references
    assert [session.take(write) for write in writes] == [*range(1, 1001), 0]
    for write in writes[1:1000]:
        session.release(write)
    assert dict(session.describe(1, 0))["keel-acknowledged"] == "0"
    assert session.take(writes[-1]) == 0
    session.release(writes[0])
    sequence = session.take(writes[-1])
    assert dict(session.describe(sequence, 0))["keel-acknowledged"] == "1000"


def test_calls_that_waited_for_one_election_hardly_raise_the_delay():
    latency = Latency(0.05)
    for _ in range(100):
        latency.sample(sent_at=0, now=3)
    assert latency.delay_s < 0.1


def test_hedges_are_limited_to_a_tenth_of_the_replies():
    hedging = Hedging()
    assert len(list(iter(hedging.take_token, False))) == 10
    for _ in range(25):
        hedging.note_reply(RANGE, 0, 0)
    assert len(list(iter(hedging.take_token, False))) == 2


def test_both_clients_have_the_same_methods_and_defaults():
    def describe(kind):
        return {
            name: [(each.name, each.default) for each in inspect.signature(f).parameters.values()]
            for name, f in vars(kind).items()
            if name == "__init__" or not (name.startswith("_") or name.endswith("close"))
        }

    assert describe(keel.Client) == describe(keel.AsyncClient)
    assert describe(keel.Transaction) == describe(keel.AsyncTransaction)


def test_everything_public_has_a_docstring():
    for name in keel.__all__:
        thing = getattr(keel, name)
        assert thing.__doc__, name
        for method, function in inspect.getmembers(thing, inspect.isfunction):
            assert method.startswith("_") or inspect.getdoc(function), (name, method)
