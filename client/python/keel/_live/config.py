"""A config that follows the cluster, takes part in releases, and reports what it runs."""

from __future__ import annotations

import asyncio
import dataclasses
import types
from collections.abc import Mapping
from typing import Any, Callable, Generic, NamedTuple, TypeVar

from .. import _keys
from .._errors import (
    ConfigRejectedError,
    InvalidArgumentError,
    KeelError,
    LoginError,
    PermissionDeniedError,
)
from .._keys import Key, Range, decode_key, to_bytes
from .._settings import Path
from .._store import Store
from . import tree
from .cache import Cache
from .callbacks import Callback, try_in_thread
from .job import REFUSALS, AsyncHandle, BlockingHandle, Handle, Job, log
from .kept_key import KeptKey
from .releases import Identity, name_version, to_json

T = TypeVar("T")

_REASON_BYTES_MAX = 1000
# Keys that change all the time are read at most this often.
_READ_GAP_S = 0.02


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


class _Reading(NamedTuple):
    offers: list[_Offer]  # the preferred one first
    revision: int
    watched: list[bytes | Range]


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
    ) -> None:
        self._prefix = to_bytes(prefix)
        if not self._prefix.endswith(b"/"):
            raise InvalidArgumentError(f'invalid prefix {prefix!r}: want a final /, as in "shop/"')
        tree.check_type(type)
        super().__init__(store, f"the config {decode_key(self._prefix)!r}")
        self._type, self._allows_empty = type, allow_empty
        self._check = Callback(self, "check", check)
        self._on_change = Callback(self, "on_change", on_change)
        self._identity = Identity(self._prefix, instance, labels)
        self._cache = Cache(cache_directory, "config", self._prefix)
        self._verdicts: dict[str, ConfigVersion[Any] | Rejection] = {}
        self._has_warned_of_release = False
        self._announced = ""  # the newest version that the program knows of
        self.current: ConfigVersion[Any]
        self.rejected: Rejection | None = None

    async def run(self) -> None:
        reading = None if self.ready.is_set else await self._load()
        self.ready.set()
        reports = b"__keel/instances/" + self._prefix
        report = KeptKey(self, lambda lease: b"%b@%x" % (reports, lease), self._make_report())
        self.spawn(report.run("report the version of"))

        async def follow() -> None:
            nonlocal reading
            previous, reading = reading, None
            if previous is not None:
                await asyncio.sleep(_READ_GAP_S)
                await self.wait_for_change(previous.watched, previous.revision)
            newest = await self._read()
            await self._take_first_acceptable(newest.offers)
            if self.current.version != self._announced:
                self._announced = self.current.version
                await self._on_change.notify(self.current)
            report.set_value(self._make_report())
            reading = newest

        await self.repeat(follow, "read")

    async def _load(self) -> _Reading | None:
        """Finds the first version, in the cluster or else in the cache."""
        reading = None
        try:
            reading = await self.read_at_start(self._prefix, self._read, self._cache)
        except REFUSALS as error:
            raise type(error)(f"cannot load {self.subject}: {error}") from None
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
        if (saved := await self._cache.load()) is not None:
            values = {to_bytes(name): to_bytes(value) for name, value in saved["values"].items()}
            verdict = await self._judge(_Offer(values, name_version(values), saved["is_candidate"]))
            if isinstance(verdict, ConfigVersion):
                log.warning("%s starts from its cache: %s", self.subject, cause)
                self.current = dataclasses.replace(verdict, from_cache=True)
                return
            miss = f"the cached version {verdict.version} is rejected: {verdict.reason}"
        raise type(cause)(f"cannot load {self.subject}: {cause}; and {miss}") from None

    async def _read(self) -> _Reading:
        keys, release_key = _keys.prefix(self._prefix), b"__keel/releases/" + self._prefix
        offers, revision = [], 0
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
        return _Reading(offers, revision, watched)

    async def _read_values(self, prefix: bytes, revision: int) -> tuple[dict[bytes, bytes], int]:
        found, revision = await self.read_range(_keys.prefix(prefix), revision)
        found.pop(prefix, None)
        return {key[len(prefix) :]: value for key, value in found.items()}, revision

    async def _take_first_acceptable(self, offers: list[_Offer]) -> bool:
        """Returns whether there is one."""
        running = self.current if self.ready.is_set else None
        kept = {offer.version for offer in offers} | {running and running.version}
        self._verdicts = {name: each for name, each in self._verdicts.items() if name in kept}
        rejected = None
        for offer in offers:
            verdict = await self._judge(offer)
            if isinstance(verdict, Rejection):
                rejected = rejected or verdict
                continue
            state = offer.version, offer.is_candidate
            if running is None or (running.version, running.is_candidate) != state:
                texts = {name: decode_key(value) for name, value in verdict.raw.items()}
                await self._cache.save({"values": texts, "is_candidate": offer.is_candidate})
            self.current = dataclasses.replace(verdict, is_candidate=offer.is_candidate)
            self.rejected = rejected
            return True
        self.rejected = rejected
        return False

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

    def _make_report(self) -> bytes:
        report: dict[str, object] = {
            "prefix": decode_key(self._prefix),
            "instance": self._identity.name,
            "labels": self._identity.labels,
            "version": self.current.version,
        }
        if self.rejected is not None:
            report["rejected"] = dataclasses.asdict(self.rejected)
        return to_json(report)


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
