"""Follows the instances of a service, and keeps them while the cluster is in trouble."""

from __future__ import annotations

import math
import time
from typing import Any, Callable

from .. import _keys
from .._core.waiting import ASYNCIO, Signal
from .._core.watches import Subscription
from .._errors import CompactedError, KeelError, NoInstanceError, reword
from .._settings import Path
from .._store import Store
from .cache import Cache
from .callbacks import Callback
from .instances import Instance, Picker, decode_instance, to_service_prefix
from .job import REFUSALS, AsyncHandle, BlockingHandle, Handle, Job, log, pause_after

_PROBE_INTERVAL_S = 3.0
_PROBE_TIMEOUT_S = 2.0
_STALE_AFTER_S = 6.0
# After an outage, the instances get this long to register again.
_GRACE_S = 15.0


class ResolverJob(Job):
    def __init__(
        self,
        store: Store,
        name: str,
        cache_directory: Path | None,
        on_change: Callable[[Any], object] | None,
    ) -> None:
        self._prefix = to_service_prefix(name)
        super().__init__(store, f"the service {name!r}")
        self._cache = Cache(cache_directory, "service", self._prefix)
        self._on_change = Callback(self, "on_change", on_change)
        self._registered: dict[bytes, Instance | None] = {}  # the keys that the cluster has
        self._revision = 0  # that of `_registered`, or 0 if the keys must be listed again
        self._confirmed_at = -math.inf
        self._grace_ends_at: float | None = None
        self._announced: list[Instance] = []
        self._changed = Signal()
        self.instances: list[Instance] = []  # replaced as a whole, so any thread may read it
        self.picker = Picker([])

    @property
    def is_stale(self) -> bool:
        return self.is_closed or time.monotonic() > self._confirmed_at + _STALE_AFTER_S

    def reset_in_child(self) -> None:
        super().reset_in_child()
        # Another thread of the parent may have held the picker's lock.
        self.picker, self._changed, self._revision = Picker(self.instances), Signal(), 0
        if self.is_from_loader:  # Its pause was no outage.
            self._confirmed_at = time.monotonic()

    async def run(self) -> None:
        if not self.ready.is_set:
            await self._load()
            self._announced = self.instances
            self.ready.set()
        self.spawn(self.repeat(self._announce, "announce"))
        await self.repeat(self._follow, "resolve")

    async def _load(self) -> None:
        saved = await self._cache.load()
        try:
            await self.read_at_start(self._prefix, self._list, has_cache=saved is not None)
        except REFUSALS as error:
            raise self.explain_refusal(error, "resolve", "read", self._prefix) from None
        except KeelError as error:
            if saved is None:
                miss = self._cache.explain_miss()
                raise reword(error, f"cannot resolve {self.subject}: {error}; and {miss}") from None
            log.warning("the list of %s comes from the cache: %s", self.subject, error)
            self._set_instances([Instance(*fields) for fields in saved])

    async def _announce(self) -> None:
        """Runs as a task of its own, so that a slow callback does not hold up the list."""
        self._changed.is_set = False
        if self.instances == self._announced:
            await ASYNCIO.wait(self._changed)
        else:
            self._announced = self.instances
            await self._on_change.notify(list(self.instances))

    async def _list(self) -> None:
        cluster_id = self.cluster_id
        try:
            values, revision = await self.read_range(_keys.prefix(self._prefix))
        except KeelError:
            self._confirmed_at = -math.inf
            raise
        self._registered = {key: decode_instance(value) for key, value in values.items()}
        now = time.monotonic()
        if (self.is_stale or self.cluster_id != cluster_id) and self.ready.is_set:
            self._grace_ends_at = now + _GRACE_S
        await self._publish()
        self._revision, self._confirmed_at = revision, now
        self.refreshed.set()

    async def _follow(self) -> None:
        """Applies the changes of the keys, until they must be listed again."""
        if not self._revision:
            await self._list()
        revision, self._revision = self._revision, 0
        changed = Signal()
        with self.watch(_keys.prefix(self._prefix), revision, changed) as watch:
            while not self.is_stale and watch.error is None and not watch.is_paused:
                now, probe_at = time.monotonic(), self._confirmed_at + _PROBE_INTERVAL_S
                if now >= probe_at:
                    revision = await self._probe(max(revision, watch.delivered_revision))
                    continue
                await ASYNCIO.wait(changed, min(probe_at, self._grace_ends_at or math.inf) - now)
                changed.is_set = False
                if self._apply_events(watch) or self._has_grace_ended() or self._cache.has_failed:
                    await self._publish()
            error = watch.error
        if isinstance(error, CompactedError):  # A quick restore may show only as that.
            self._confirmed_at = -math.inf
        await pause_after(error)

    def _has_grace_ended(self) -> bool:
        return self._grace_ends_at is not None and time.monotonic() >= self._grace_ends_at

    async def _probe(self, known_revision: int) -> int:
        """Asks whether the cluster still works, and returns its revision."""
        cluster_id = self.cluster_id
        try:
            revision = await self.read_revision(self._prefix, _PROBE_TIMEOUT_S)
        except KeelError:
            revision = 0
        # A lower revision or another id means a restore, which is an outage too.
        is_sound = (
            revision >= known_revision and self.cluster_id == cluster_id and not self.is_stale
        )
        self._confirmed_at = time.monotonic() if is_sound else -math.inf
        return revision

    def _apply_events(self, watch: Subscription) -> bool:
        events = list(iter(watch.take, None))
        for event in events:
            if event.type:
                self._registered.pop(event.kv.key, None)
            else:
                self._registered[event.kv.key] = decode_instance(event.kv.value)
        return bool(events)

    async def _publish(self) -> None:
        if self._has_grace_ended():
            self._grace_ends_at = None
        keeps_all = self.is_stale or self._grace_ends_at is not None
        by_address = {each.address: each for each in self.instances if keeps_all}
        # If several keys have the same address, the first one counts.
        for key in sorted(self._registered, reverse=True):
            if (instance := self._registered[key]) is not None:
                by_address[instance.address] = instance
        instances = [by_address[address] for address in sorted(by_address)]
        await self._cache.save([[each.address, each.weight, each.labels] for each in instances])
        if instances != self.instances:
            self._set_instances(instances)

    def _set_instances(self, instances: list[Instance]) -> None:
        self.picker.update(instances)
        self.instances = instances
        self._changed.set()


class _Resolver(Handle[ResolverJob]):
    def instances(self) -> list[Instance]:
        """Returns the instances at once, sorted by address."""
        return list(self._job.instances)

    def pick(self) -> Instance:
        """Returns an instance. Each gets its share by weight, evenly spread.

        If no instance has a weight above 0, this raises `NoInstanceError`.
        """
        return self._require(self._job.picker.pick())

    def pick_round_robin(self) -> Instance:
        """Returns the instances in turn, except those with weight 0. It raises as `pick` does."""
        return self._require(self._job.picker.pick_round_robin())

    @property
    def is_stale(self) -> bool:
        """Whether the list may be old, because the cluster does not answer or this is closed."""
        return self._job.is_stale

    def _require(self, instance: Instance | None) -> Instance:
        if instance is None:
            problem = "only instances with weight 0" if self._job.instances else "no instance"
            raise NoInstanceError(f"{self._job.subject} has {problem}: see `keelctl services`")
        return instance


class Resolver(_Resolver, BlockingHandle[ResolverJob]):
    """The live list of a service's instances. Any thread may use it.

    During an outage of the cluster, and for 15 seconds afterwards, no instance leaves the list.
    After a `fork` it goes on in both processes, and each runs the callback.
    """


class AsyncResolver(_Resolver, AsyncHandle[ResolverJob]):
    """The `Resolver` of an `AsyncClient`. Only closing it needs `await`."""
