"""Registers an instance of a service."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Callable

from .._errors import InvalidArgumentError
from .._keys import to_bytes
from .._store import Store
from .callbacks import Callback
from .instances import WEIGHT_MAX, Instance, encode_instance, to_service_prefix
from .job import PATIENCE_S, REFUSALS, AsyncHandle, BlockingHandle, Job, log
from .kept_key import KeptKey, Values
from .releases import check_labels


class RegistrationJob(Job):
    def __init__(
        self,
        store: Store,
        name: str,
        address: str,
        weight: int,
        labels: Mapping[str, str] | None,
        is_healthy: Callable[[], object] | None,
    ) -> None:
        self._prefix = to_service_prefix(name)
        if not isinstance(address, str) or not address:
            raise InvalidArgumentError(
                f'invalid address {address!r}: want a text such as "10.0.0.7:8080"'
            )
        if not isinstance(weight, int) or isinstance(weight, bool) or not 0 <= weight <= WEIGHT_MAX:
            raise InvalidArgumentError(
                f"invalid weight {weight!r}: want an integer from 0 to {WEIGHT_MAX}"
            )
        key = self._prefix + to_bytes(address)
        instance = Instance(address, weight, {} if labels is None else check_labels(labels))
        super().__init__(store, f"{address} as an instance of {name!r}")
        self.runs_in_children = self.is_from_loader
        self._health = Callback(self, "is_healthy", is_healthy)
        self._name, self._value = key, encode_instance(instance)

    async def run(self) -> None:
        self._key = KeptKey(self, lambda _: self._name, Values(self._value), self._health)
        self.refreshed.set()
        wait_s = 0 if self.is_outage_known else PATIENCE_S
        self.engine.thread.loop.call_later(wait_s, self._go_on_in_background, wait_s)
        try:
            await self._key.run("register")
        except REFUSALS as error:
            raise self.explain_refusal(error, "register", "readwrite", self._prefix) from None

    def _go_on_in_background(self, waited_s: float) -> None:
        if not self.ready.is_set and not self._key.is_ending:
            if waited_s:
                self.remember_outage()
            log.warning("cannot register %s yet, and will keep trying", self.subject)
            self.ready.set()


class Registration(BlockingHandle[RegistrationJob]):
    """Keeps an instance listed until it or its client is closed, or the process ends.

    After a `fork` it stays with the parent. Closing it in the child does nothing.
    """


class AsyncRegistration(AsyncHandle[RegistrationJob]):
    """The `Registration` of an `AsyncClient`. A busy event loop does not make it expire."""
