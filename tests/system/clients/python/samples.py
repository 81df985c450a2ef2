"""The samples of ../values_test.py in Python's types."""

import dataclasses
import datetime as dt
import enum
import math
from decimal import Decimal
from typing import Optional
from uuid import UUID

Colour = enum.Enum("Colour", {"RED": "RED", "GREEN": "GREEN"})
FIELDS = {
    "text": (str, '"é" <😀>'),
    "flag": (bool, True),
    "integer": (int, 2**53 + 1),
    "big": (int, 2**64 - 1),
    "real": (float, 0.1),
    "decimal": (Decimal, Decimal("12345678901234567890.10")),
    "bytes": (bytes, b"\xff\0\xfe"),
    "colour": (Colour, Colour.GREEN),
    "time": (dt.datetime, dt.datetime.fromisoformat("2024-05-06T07:08:09.123456+02:00")),
    "utc": (dt.datetime, dt.datetime(2024, 5, 6, 7, 8, tzinfo=dt.timezone.utc)),
    "date": (dt.date, dt.date(2024, 5, 6)),
    "duration": (dt.timedelta, dt.timedelta(seconds=90.5)),
    "uuid": (UUID, UUID("123e4567-e89b-12d3-a456-426614174000")),
    "list": (list[str], ["a", "b"]),
    "empty": (list[str], []),
    "map": (dict[int, Colour], {7: Colour.GREEN}),
    "nothing": (Optional[int], None),
}
Record = dataclasses.make_dataclass("Record", [(name, FIELDS[name][0]) for name in FIELDS])
RECORD = Record(*(value for _, value in FIELDS.values()))
SAMPLES = {
    **FIELDS,
    "record": (Record, RECORD),
    "now": (dt.datetime, dt.datetime.now().astimezone()),
    "local_now": (dt.datetime, dt.datetime.now()),
    "nested_local_now": (Record, dataclasses.replace(RECORD, time=dt.datetime.now())),
    "nan": (float, math.nan),
    "nested_nan": (list, [math.nan]),
    "nested_broken_text": (list, ["\ud800"]),
}
