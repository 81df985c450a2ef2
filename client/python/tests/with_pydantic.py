"""Tests Pydantic's models. The lint runs this, because Debian 12 lacks Pydantic 2."""

import datetime
import decimal
import json
import re
import threading
import uuid
from typing import Annotated, Any, Literal, Optional, Union

import pydantic
import pytest
import typing_extensions
from test_config_types import Database, Mode, build

import keel
from keel._codec import decode, encode
from keel._live.tree import MisfitError
from tests.support.settings import ROOT


class Model(pydantic.BaseModel):
    release: str
    password: pydantic.SecretStr
    size: Annotated[int, pydantic.Field(alias="max-size", gt=0, strict=True)]
    db: Optional[Database] = None
    modes: list[Mode] = []


VALUES = {"release": "1.10", "password": "123", "max-size": "5", "other": b"\xff"}


def test_a_model_gets_texts_and_numbers_by_its_fields():
    model = build(Model, {**VALUES, "db/host": "1", "modes": "[7]"})
    assert (
        model.release,
        model.password.get_secret_value(),
        model.size,
        model.db,
        model.modes,
    ) == ("1.10", "123", 5, Database("1"), [Mode.SEVEN])


def test_an_error_names_the_key_but_not_the_value():
    with pytest.raises(MisfitError, match='"shop/db/port"') as caught:
        build(Model, {**VALUES, "db/port": "hunter2"})
    assert "hunter2" not in str(caught.value)


def box(hint, value, field=..., **config):
    return pydantic.create_model("Box", value=(hint, field), __config__=config)(value=value)


class Charge(pydantic.BaseModel):
    cents: int


class Fee(Charge):
    reason: str


class Refund(pydantic.BaseModel):
    cents: int


class Count(pydantic.BaseModel):
    kind: Literal["count"] = "count"
    limit: int


class Wait(pydantic.BaseModel):
    kind: Literal["wait"] = "wait"
    limit: datetime.timedelta


def test_a_model_that_would_change_is_refused():
    for model in [
        box(pydantic.SecretStr, "hunter2"),
        box(int, 500, pydantic.Field(0, exclude=True)),
        box(int, 500, pydantic.Field(0, serialization_alias="other")),
        box(Union[Charge, Refund], Refund(cents=5)),
        box(Charge, Fee(cents=5, reason="hunter2")),
        box(Annotated[int, pydantic.AfterValidator(lambda n: n * 100)], 5),
        box(Any, uuid.uuid4()),
        box(datetime.datetime, datetime.datetime.now()),
    ]:
        for each in model, {"nested": [model]}:
            with pytest.raises(keel.InvalidArgumentError, match="Box.value") as caught:
                encode(each)
            assert not re.search("hunter2|register_codec", str(caught.value))
    with pytest.raises(keel.InvalidArgumentError):
        encode(box(Optional[float], float("nan")))


def test_no_error_in_the_chain_shows_the_input():
    @pydantic.dataclasses.dataclass
    class Login:
        password: str
        release: int

    renamed = box(str, "hunter2", pydantic.Field(serialization_alias="other"))
    for call, reason in [
        (lambda: decode(b"k", b'{"password":"hunter2"}', Model), "release: Field required"),
        (lambda: decode(b"k", b'{"password":"hunter2"}', Login), "release: Field required"),
        (lambda: encode(renamed), "value: Field required.*serializer"),
        (lambda: encode(box(bytes, b"\xff")), "ser_json_bytes"),
    ]:
        with pytest.raises(Exception, match=reason) as caught:
            call()
        error = caught.value
        while error:
            assert "hunter2" not in str(error)
            error = error.__cause__ or error.__context__


def test_locks_plain_defaults_and_transient_fields_are_accepted():
    class Site(pydantic.BaseModel):
        __keel_transient__ = ("cache",)
        url: pydantic.HttpUrl = "http://a"
        price: decimal.Decimal = 0
        cache: str = pydantic.Field("", alias="Cache")
        _lock = pydantic.PrivateAttr(default_factory=threading.Lock)
        _visits = 0

    site = Site(Cache="a")
    assert encode(site) == b'{"price":"0","url":"http://a/"}'
    site._visits = 1
    with pytest.raises(keel.InvalidArgumentError, match="_visits would be lost"):
        encode(site)


def test_models_survive_in_the_common_format():
    reveal = pydantic.PlainSerializer(lambda each: each.get_secret_value(), when_used="json")
    second = datetime.timedelta(seconds=1)
    for model, stored in [
        (box(Annotated[pydantic.SecretStr, reveal], "a"), "a"),
        (box(pydantic.HttpUrl, "http://a/"), "http://a/"),
        (box(bytes, b"abc"), "YWJj"),
        (box(pydantic.Base64Bytes, b"/wA="), "/wA="),
        (box(Optional[list[datetime.timedelta]], [second], strict=True), [10**9]),
        (box(Union[Count, Wait], Wait(limit=second)), {"kind": "wait", "limit": 10**9}),
        (box(pydantic.RootModel[datetime.timedelta], second), 10**9),
        (box(Database, Database("a", 1)), {"host": "a", "port": 1}),
        (box(int, 5, alias_generator=str.upper, populate_by_name=True), 5),
    ]:
        assert list(json.loads(encode(model)).values()) == [stored]
        assert decode(b"k", encode(model), type(model)) == model


def test_a_model_reads_and_writes_the_record_of_the_other_languages():
    class Record(
        pydantic.BaseModel, extra="allow", ser_json_bytes="base64", val_json_bytes="base64"
    ):
        bytes: bytes
        time: datetime.datetime
        duration: datetime.timedelta
        decimal: decimal.Decimal
        empty: list[str]

    stored = (ROOT / "tests/system/clients/values.json").read_bytes()
    record = decode(b"k", stored.replace(b"[]", b"null"), Record)
    assert (record.bytes, record.duration.total_seconds()) == (b"\xff\0\xfe", 90.5)
    assert json.loads(encode(record)) == json.loads(stored)


def test_an_index_knows_a_decimal_by_its_stored_name():
    class Priced(pydantic.BaseModel):
        total: Annotated[decimal.Decimal, pydantic.Field(alias="grandTotal")]
        cents: Annotated[int, pydantic.Field(alias="total")]

    keel.Table("a", Priced, indexes=["total"])
    with pytest.raises(keel.InvalidArgumentError, match="cents"):
        keel.Table("a", Priced, indexes=["grandTotal"])


def test_a_table_checks_and_selects_the_fields_of_a_model(client):
    class Line(pydantic.BaseModel):
        order: Annotated[int, pydantic.Field(alias="orderId")]
        count: pydantic.PositiveInt = 1
        wait: datetime.timedelta = datetime.timedelta(0)

    def write(txn):
        first = txn.insert(lines, Line(orderId=0))
        second = txn.insert(lines, {"orderId": first})
        assert txn.modify(lines, second, lambda line: setattr(line, "count", 2)).order is first

    lines = keel.Table("lines", Line, indexes=["count"])
    client.create(lines)
    client.transact(write)
    for change in {"order": 1}, {"orderId": "1"}, {"count": 0}, {"wait": "soon"}:
        with pytest.raises(keel.InvalidArgumentError, match="field"):
            client.update(lines, 1, set=change)
    client.update(lines, 2, set={"wait": datetime.timedelta(seconds=2)})
    page = client.query(lines.select("orderId", "wait").where().order_by("count", above=0))
    assert [vars(row.value) for row in page] == [
        {"order": order, "wait": datetime.timedelta(seconds=2 * order)} for order in (0, 1)
    ]


def test_a_table_may_be_declared_before_its_model_is_complete(client):
    class Basket(pydantic.BaseModel):
        model_config = pydantic.ConfigDict(alias_generator=str.upper)
        user: str
        items: list["Item"] = []

    baskets = keel.Table("baskets", Basket, indexes=["USER"])

    class Item(pydantic.BaseModel):
        count: int

    Basket.model_rebuild()
    client.create(baskets)
    number = client.insert(baskets, Basket(USER="ann"))
    client.update(baskets, number, set={"ITEMS": [Item(count=1)]})
    assert client.get_row(baskets, number).items == [Item(count=1)]


class Account(pydantic.BaseModel):
    email: str = "a@b"
    price: decimal.Decimal = decimal.Decimal(0)
    cents: Optional[Annotated[int, pydantic.PlainSerializer(str)]] = None
    visits: int = 0

    @pydantic.field_validator("email")
    @classmethod
    def lower(cls, email):
        return email.lower()

    @pydantic.field_validator("price", mode="before")
    @classmethod
    def from_cents(cls, price):
        return decimal.Decimal(price) / 100 if isinstance(price, int) else price

    @pydantic.field_serializer("price")
    def to_cents(self, price):
        return int(price * 100)


class CheckedAccount(Account):
    @pydantic.model_validator(mode="after")
    def check(self):
        return self


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_no_query_bypasses_the_serializer_of_an_alias_or_a_config():
    alias = typing_extensions.TypeAliasType("alias", Annotated[int, pydantic.PlainSerializer(str)])

    class Price(pydantic.BaseModel):
        model_config = pydantic.ConfigDict(json_encoders={float: str})
        cents: alias
        total: float

    prices = keel.Table("prices", Price, indexes=["cents", "total"])
    for values in ({"cents": 1}, {"total": 1.5}):
        with pytest.raises(keel.InvalidArgumentError, match="modify on the full table"):
            prices.where(**values)


def test_no_call_bypasses_a_validator_or_a_serializer(client):
    accounts = keel.Table("accounts", Account, indexes=["email", "cents"])
    checked = keel.Table("accounts", CheckedAccount)
    client.create(accounts)
    number = client.insert(accounts, Account(email="Ann@x", price=decimal.Decimal("19.9")))
    for call in (
        lambda: accounts.select("price"),
        lambda: accounts.where(cents=1),
        lambda: accounts.where().order_by("cents", above=1),
        lambda: client.insert(accounts, {"email": "ANN@x"}),
        lambda: client.update(accounts, number, set={"email": "ANN@x"}),
        lambda: client.update(accounts, number, expect={"price": decimal.Decimal("19.9")}),
        lambda: client.update(checked, number, add={"visits": 1}),
        lambda: client.update(checked, number, remove="visits"),
    ):
        with pytest.raises(keel.InvalidArgumentError, match="modify on the full table"):
            call()
    client.update(accounts, number, add={"visits": 1})
    assert client.get_row(accounts.select("visits", "cents"), number).visits == 1
    client.modify(accounts, number, lambda row: setattr(row, "price", row.price + 1))
    (row,) = client.query(accounts.where(email="ann@x"))
    assert row.value.price == decimal.Decimal("20.9")


def test_an_update_refuses_a_value_that_reads_back_changed(client):
    class User(pydantic.BaseModel, str_to_lower=True):
        email: str = ""
        tags: list[str] = []
        score: Annotated[float, pydantic.AfterValidator(abs)] = 0

    users = keel.Table("users", User)
    client.create(users)
    number = client.insert(users, User())
    for change in {"email": "Ann@x"}, {"tags": ["A"]}, {"score": -1}:
        with pytest.raises(keel.InvalidArgumentError, match="read back changed"):
            client.update(users, number, set=change)
    client.update(users, number, set={"email": "ann@x", "tags": ["a"], "score": 1})
