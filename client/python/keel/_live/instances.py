"""The instances of a service: their keys and values, and the choice among them."""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Mapping
from typing import Optional

from .._codec import decode
from .._errors import DecodeError, InvalidArgumentError
from .._keys import to_bytes
from .releases import to_json

WEIGHT_MAX = 10_000


@dataclasses.dataclass(frozen=True)
class Instance:
    """One instance of a service.

    Attributes:
        address: The address that it has registered, such as "10.0.0.7:8080".
        weight: Its share of the picks. With 0 it is listed, but never picked.
        labels: The labels that it has registered.
    """

    address: str
    weight: int = 1
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict, hash=False)


# The fields have the names that etcd's package naming/endpoints uses.
@dataclasses.dataclass
class _Stored:
    Addr: str
    Weight: Optional[int] = None
    Labels: dict[str, str] = dataclasses.field(default_factory=dict)


def to_service_prefix(name: str) -> bytes:
    if not isinstance(name, str) or not name or "/" in name:
        raise InvalidArgumentError(
            f'invalid service name {name!r}: want a text without /, such as "orders"'
        )
    return to_bytes(f"services/{name}/")


def encode_instance(instance: Instance) -> bytes:
    fields = {"Op": 0, "Addr": instance.address, "Metadata": None}
    return to_json({**fields, "Weight": instance.weight, "Labels": instance.labels})


def decode_instance(value: bytes) -> Instance | None:
    try:
        stored = decode(b"", value, _Stored)
    except DecodeError:
        return None
    weight = 1 if stored.Weight is None else min(stored.Weight, WEIGHT_MAX)
    return Instance(stored.Addr, weight, stored.Labels) if stored.Addr and weight >= 0 else None


class Picker:
    """Picks from a list that may change. Any thread may use it."""

    def __init__(self, instances: list[Instance]) -> None:
        self._lock = threading.Lock()
        self._instances: list[Instance] = []
        self._credits: list[int] = []
        self._first = self._weighted_picks = self._turns = 0
        self.update(instances)

    def update(self, instances: list[Instance]) -> None:
        usable = [each for each in instances if each.weight]
        with self._lock:
            if [each.weight for each in usable] != [each.weight for each in self._instances]:
                self._credits = [0] * len(usable)
                # If each new list began at its start, frequent changes would favour that instance.
                self._first = self._weighted_picks % max(1, len(usable))
            self._instances = usable

    def pick(self) -> Instance | None:
        """Each instance earns its weight as credit, and the richest one pays for the pick."""
        with self._lock:
            instances, credits = self._instances, self._credits
            if not instances:
                return None
            total = 0
            for index, instance in enumerate(instances):
                credits[index] += instance.weight
                total += instance.weight
            most = max(credits)
            best = credits.index(most, self._first if most in credits[self._first :] else 0)
            credits[best] -= total
            self._weighted_picks += 1
            return instances[best]

    def pick_round_robin(self) -> Instance | None:
        with self._lock:
            if not self._instances:
                return None
            self._turns += 1
            return self._instances[(self._turns - 1) % len(self._instances)]
