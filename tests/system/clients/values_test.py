"""Tests docs/reference/values.md with every writer against every reader.

Each driver has the record of values.json in the types of its language. A sample is that record, or one of its fields alone."""

import contextlib
import json
import pathlib

import pytest

from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import (
    fails,
    for_each,
)

RECORD = json.loads(pathlib.Path(__file__).with_name("values.json").read_bytes())
# None of the readers may round these, wrap them around, or replace them by a default.
MISFITS = [("integer", 1.5), ("integer", 1e30), ("integer", True), ("integer", ""), ("colour", "BLUE"), ("colour", 1), ("flag", 2),
           ("duration", 1.5), ("map", {"x": "GREEN"}), ("list", "a")]


def check_writer(writer, readers, gateway):
    key = writer.driver.name
    for sample, value in {"record": RECORD, **RECORD}.items():
        if value is None:
            continue
        writer.put_sample(key=key, sample=sample)
        stored = gateway.read(key)
        if sample == "record":
            document = json.loads(stored)
            assert {**document, "empty": document["empty"] or []} == RECORD
        else:
            text = value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))
            assert stored == (b"\xff\0\xfe" if sample == "bytes" else text.encode()), sample
        for reader in readers:
            assert reader.get_sample(key=key, sample=sample)["is_equal"], f"{reader.driver.name} reads the sample {sample}"
    writer.put_sample(key=key, sample="now")
    for reader in readers:
        assert not reader.get_sample(key=key, sample="time")["is_equal"], f"{reader.driver.name} reads the current time"


def check_refusals(client, gateway):
    key = "refused/" + client.driver.name
    has_local_time = client.driver.language.name in ("python", "java")
    for sample in ["nothing", "nan", "nested_nan", "nested_broken_text"] + ["local_now", "nested_local_now"] * has_local_time:
        with fails("invalid_argument", saying="time zone" if "now" in sample else ""):
            client.put_sample(key=key, sample=sample)
    assert gateway.read(key) is None
    for field, value in MISFITS:
        for sample, stored in ("record", {**RECORD, field: value}), (field, value):
            gateway.put(key, stored if isinstance(stored, str) else json.dumps(stored))
            with fails("invalid_argument", "other", saying=key):
                client.get_sample(key=key, sample=sample)
                assert False, f"{value!r} in {field} makes the sample {sample} unreadable"


@pytest.mark.cluster(nodes=1)
def test_every_language_reads_the_values_of_every_other(cluster, drivers):
    gateway = Gateway(cluster.members[0].endpoint)
    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.open(gateway.endpoint)) for driver in drivers}
        for_each(drivers, lambda driver: check_writer(clients[driver], clients.values(), gateway))
        for_each(drivers, lambda driver: check_refusals(clients[driver], gateway))
