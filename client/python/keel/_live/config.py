"""A config that follows the cluster, takes part in releases, and reports what it runs."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import random
import time
import types
from collections.abc import Mapping
from typing import Any, Callable, Generic, NamedTuple, TypeVar

from .. import _keys
from .._core.waiting import ASYNCIO, Signal
from .._core.watches import Subscription
from .._errors import (
    ConfigRejectedError,
    InvalidArgumentError,
    KeelError,
    LoginError,
    PermissionDeniedError,
    reword,
)
from .._keys import Key, Range, decode_key, to_bytes
from .._settings import Path
from .._store import Store
from . import tree
from .cache import Cache
from .callbacks import Callback, try_in_thread
from .job import (
    REFUSALS,
    AsyncHandle,
    BlockingHandle,
    Handle,
    Job,
    choose_reread_s,
    log,
    pause_after,
)
from .kept_key import KeptKey, Values
from .releases import Identity, name_version, to_json

T = TypeVar("T")

_REASON_BYTES_MAX = 1000
# A pause in this range spreads the reads of many instances, and merges a burst of changes.
_READ_PAUSE_S = (0.01, 0.05)


@dataclasses.dataclass(frozen=True)
class ConfigVersion(Generic[T]):
    """All keys of a config at one revision. Threads share it, so do not change its value.

    Attributes:
        value: The keys as an object of the requested type.
        version: The name of these contents, as keelctl and the console show it.
        is_candidate: Whether it comes from a release that has not been promoted yet.
        from_cache: Whether it comes from the disk, and the cluster has not confirmed it yet.
        raw: The stored values by their names without the prefix. Bytes of a name that are not
            UTF-8 become surrogates, as in `Entry.key`.
    """

    value: T
    version: str
    is_candidate: bool
    from_cache: bool
    raw: Mapping[str, bytes] = dataclasses.field(repr=False)


@dataclasses.dataclass(frozen=True)
class Rejection:
    """A version of a config that this instance has refused, and the reason."""

    version: str
    reason: str


class _Offer(NamedTuple):
    values: dict[bytes, bytes]
    version: str
    is_candidate: bool
    from_cache: bool = False


class _Reading(NamedTuple):
    offers: list[_Offer]  # the preferred one first
    revision: int
    watched: list[bytes | Range]
    is_chosen: bool  # by a release


def _to_cache(offer: _Offer | None) -> dict[str, str] | None:
    if offer is None:
        return None
    return {decode_key(name): decode_key(value) for name, value in offer.values.items()}


def _from_cache(texts: dict[str, str] | None, is_candidate: bool) -> _Offer | None:
    if texts is None:
        return None
    values = {to_bytes(name): to_bytes(value) for name, value in texts.items()}
    return _Offer(values, name_version(values), is_candidate, from_cache=True)


def _explain(error: BaseException) -> str:
    try:
        text = str(error)
    except Exception:
        text = ""
    # Programs refuse with these. Any other kind is a crash, whose text alone may say little.
    if text and isinstance(error, (ValueError, AssertionError)):
        return text
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


class ConfigJob(Job):
    def __init__(
        self,
        store: Store,
        prefix: Key,
        type: Any,
        check: Callable[[Any], object] | None,
        on_change: Callable[[Any], object] | None,
        instance: str | None,
        labels: Mapping[str, str] | None,
        cache_directory: Path | None,
        allow_empty: bool,
        is_healthy: Callable[[], object] | None,
    ) -> None:
        self._prefix = to_bytes(prefix)
        if not self._prefix.endswith(b"/"):
            raise InvalidArgumentError(f'invalid prefix {prefix!r}: want a final /, as in "app/"')
        # A config that contains its own reports would change with each of them.
        if self._prefix.startswith(b"__keel/"):
            raise InvalidArgumentError(f"invalid prefix {prefix!r}: Keel itself uses __keel/")
        tree.check_type(type)
        super().__init__(store, f"the config {decode_key(self._prefix)!r}")
        self._type, self._allows_empty = type, allow_empty
        self._check = Callback(self, "check", check)
        self._on_change = Callback(self, "on_change", on_change)
        self._health = Callback(self, "is_healthy", is_healthy)
        self._identity = Identity(self._prefix, instance, labels)
        self._cache = Cache(cache_directory, "config", self._prefix)
        self._verdicts: dict[str, ConfigVersion[Any] | Rejection] = {}
        self._release_key = b"__keel/releases/" + self._prefix
        # The accepted candidate while it is on offer, and the last accepted promoted version.
        self._candidate: _Offer | None = None
        self._promoted: _Offer | None = None
        self._has_warned_of_release = False
        self._announced = ""  # the newest version that the program knows of
        self.current: ConfigVersion[Any]
        self.rejected: Rejection | None = None

    async def run(self) -> None:
        reading = None if self.ready.is_set else await self._load()
        self.ready.set()
        start = b"__keel/instances/%b@" % self._prefix
        report = KeptKey(
            self, lambda lease: start + b"%x" % lease, self._make_report(), self._health
        )
        self.spawn(report.run("report the version of"))

        async def follow() -> None:
            nonlocal reading
            first, reading = reading, None
            await self._follow(first or await self._update(report), report)

        await self.repeat(follow, "read")

    async def _follow(self, reading: _Reading, report: KeptKey) -> None:
        """Reads again after each change that concerns this instance, for up to a minute.

        The watches stay open meanwhile, or thousands of instances would open theirs at once.
        """
        changed, watched = Signal(), reading.watched
        ends_at = time.monotonic() + choose_reread_s()
        with contextlib.ExitStack() as stack:
            watches = [
                stack.enter_context(self.watch(keys, reading.revision, changed)) for keys in watched
            ]
            while reading.watched == watched and (left_s := ends_at - time.monotonic()) > 0:
                await ASYNCIO.wait(changed, left_s)
                await asyncio.sleep(random.uniform(*_READ_PAUSE_S))
                changed.is_set = False
                if any(each.error or each.is_paused for each in watches):
                    break
                if self._is_outdated(reading, watches):
                    reading = await self._update(report)
            errors = [each.error for each in watches]
        for error in errors:
            await pause_after(error)

    def _is_outdated(self, reading: _Reading, watches: list[Subscription]) -> bool:
        """Takes all events. A release that passes this instance by calls for no read."""
        changes = [event.kv for watch in watches for event in iter(watch.take, None)]
        return any(
            kv.key != self._release_key
            or reading.is_chosen
            or self._identity.find_candidate(kv.value)
            for kv in changes
            if kv.mod_revision > reading.revision
        )

    async def _update(self, report: KeptKey) -> _Reading:
        reading = await self._read()
        await self._take_first_acceptable(reading.offers)
        self.refreshed.set()
        if self.current.version != self._announced:
            self._announced = self.current.version
            await self._on_change.notify(self.current)
        report.set_values(self._make_report())
        return reading

    async def _load(self) -> _Reading | None:
        """Finds the first version, in the cluster or else in the cache."""
        saved = await self._cache.load() or {}
        self._candidate = _from_cache(saved.get("candidate"), is_candidate=True)
        self._promoted = _from_cache(saved.get("promoted"), is_candidate=False)
        reading = None
        try:
            has_cache = bool(self._candidate or self._promoted)
            reading = await self.read_at_start(self._prefix, self._read, has_cache)
        except REFUSALS as error:
            raise self.explain_refusal(error, "load", "read", self._prefix) from None
        except KeelError as error:
            await self._take_cached(error)
        if reading is not None and not await self._take_first_acceptable(reading.offers):
            rejections = [each for each in self._verdicts.values() if isinstance(each, Rejection)]
            reasons = [f"version {each.version} is rejected: {each.reason}" for each in rejections]
            await self._take_cached(ConfigRejectedError("; ".join(reasons)))
        self._announced = self.current.version
        return reading

    async def _take_cached(self, cause: KeelError) -> None:
        miss = self._cache.explain_miss()
        for offer in filter(None, (self._candidate, self._promoted)):
            verdict = await self._judge(offer)
            if isinstance(verdict, ConfigVersion):
                log.warning("%s starts from its cache: %s", self.subject, cause)
                self._make_current(offer, verdict)
                return
            miss = f"the cached version {verdict.version} is rejected: {verdict.reason}"
        raise reword(cause, f"cannot load {self.subject}: {cause}; and {miss}") from None

    async def _read(self) -> _Reading:
        keys, release_key = _keys.prefix(self._prefix), self._release_key
        offers, revision, version = [], 0, None
        watched: list[bytes | Range] = [keys]
        try:
            release, revision = await self.read_key(release_key)
            watched.append(release_key)
            if release is not None and (version := self._identity.find_candidate(release.value)):
                values, _ = await self._read_values(b"__keel/candidates/" + self._prefix, revision)
                if name_version(values) == version:
                    offers.append(_Offer(values, version, is_candidate=True))
            denial = None
        except LoginError:
            raise
        except PermissionDeniedError as error:
            denial = error
        values, revision = await self._read_values(self._prefix, revision)
        if denial is not None and not self._has_warned_of_release:
            self._has_warned_of_release = True
            log.warning(
                "%s takes no part in releases: let its user read %s and %s (%s)",
                self.subject,
                decode_key(release_key),
                decode_key(b"__keel/candidates/" + self._prefix),
                denial,
            )
        offers.append(_Offer(values, name_version(values), is_candidate=False))
        return _Reading(offers, revision, watched, is_chosen=bool(version))

    async def _read_values(self, prefix: bytes, revision: int) -> tuple[dict[bytes, bytes], int]:
        found, revision = await self.read_range(_keys.prefix(prefix), revision)
        found.pop(prefix, None)
        return {key[len(prefix) :]: value for key, value in found.items()}, revision

    async def _take_first_acceptable(self, offers: list[_Offer]) -> bool:
        """Returns whether there is one."""
        running = self.current if self.ready.is_set else None
        kept = {each.version for each in (*offers, running, self._promoted) if each is not None}
        self._verdicts = {name: each for name, each in self._verdicts.items() if name in kept}
        accepted = rejected = None
        for offer in offers:
            verdict = await self._judge(offer)
            if isinstance(verdict, ConfigVersion):
                accepted = offer
                break
            rejected = rejected or verdict
        self._candidate = accepted if accepted and accepted.is_candidate else None
        if accepted and not accepted.is_candidate:
            self._promoted = accepted
        await self._cache.save(
            {"candidate": _to_cache(self._candidate), "promoted": _to_cache(self._promoted)}
        )
        # At the start, `_take_cached` falls back to the promoted version, with a warning.
        if best := accepted or (self._promoted if running else None):
            if isinstance(verdict := await self._judge(best), ConfigVersion):
                self._make_current(best, verdict)
        self.rejected = rejected
        return accepted is not None

    def _make_current(self, offer: _Offer, verdict: ConfigVersion[Any]) -> None:
        self.current = dataclasses.replace(
            verdict, is_candidate=offer.is_candidate, from_cache=offer.from_cache
        )

    async def _judge(self, offer: _Offer) -> ConfigVersion[Any] | Rejection:
        if offer.version not in self._verdicts:
            value, reason = await self._build_and_check(offer.values)
            verdict: ConfigVersion[Any] | Rejection
            if reason:
                short = reason.encode(errors="replace")[:_REASON_BYTES_MAX].decode(errors="ignore")
                verdict = Rejection(offer.version, short)
                log.warning("%s rejects version %s: %s", self.subject, offer.version, short)
            else:
                raw = {decode_key(name): each for name, each in offer.values.items()}
                verdict = ConfigVersion(
                    value, offer.version, offer.is_candidate, False, types.MappingProxyType(raw)
                )
            self._verdicts[offer.version] = verdict
        return self._verdicts[offer.version]

    async def _build_and_check(self, values: dict[bytes, bytes]) -> tuple[Any, str]:
        """Returns the object, or the reason for a rejection."""
        if not values and not self._allows_empty:
            return None, "there are no keys under the prefix; pass allow_empty to accept that"
        value, error = await try_in_thread(lambda: tree.build(self._prefix, values, self._type))
        if error is None:
            result, error = await self._check.call(value)
            if self.is_closed:  # The check may not have run.
                raise asyncio.CancelledError
            if result is False:
                return None, "the check has returned False"
        return value, "" if error is None else _explain(error)

    def _make_report(self) -> Values:
        report: dict[str, object] = {
            "prefix": decode_key(self._prefix),
            "instance": self._identity.name,
            "labels": self._identity.labels,
            "version": self.current.version,
        }
        if self.rejected is not None:
            report["rejected"] = dataclasses.asdict(self.rejected)
        return Values(to_json(report), to_json({**report, "unhealthy": True}))


class _LiveConfig(Handle[ConfigJob], Generic[T]):
    def current(self) -> ConfigVersion[T]:
        """Returns the newest accepted version at once, also during an outage and after closing.

        Call it once for each piece of work, so that all its values come from one version.
        """
        return self._job.current

    @property
    def rejected(self) -> Rejection | None:
        """The version that the cluster offers and this instance has refused, if there is one."""
        return self._job.rejected


class LiveConfig(_LiveConfig[T], BlockingHandle[ConfigJob]):
    """A config that stays up to date until it or its client is closed. Any thread may use it.

    After a `fork` it goes on in both processes, and each runs the callbacks and has its own report.
    """


class AsyncLiveConfig(_LiveConfig[T], AsyncHandle[ConfigJob]):
    """The `LiveConfig` of an `AsyncClient`."""
