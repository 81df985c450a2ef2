"""The client for asyncio."""

from __future__ import annotations

from collections.abc import Awaitable, Coroutine, Generator, Iterable, Mapping
from typing import Any, Callable, Protocol, TypeVar, overload

from ._conditions import Condition
from ._core.waiting import ASYNCIO
from ._entries import Entry
from ._keys import Key, Range, narrow, warn_if_like_prefix
from ._lease import AsyncLease, grant
from ._live.config import AsyncLiveConfig, ConfigJob, ConfigVersion
from ._live.instances import Instance
from ._live.registration import AsyncRegistration, RegistrationJob
from ._live.resolver import AsyncResolver, ResolverJob
from ._locks import AsyncLeadership, AsyncLock, AsyncObserver, acquire, find_leader
from ._operations import Add, LeaseOrId, Operation, Txn, TxnResult
from ._scan import AsyncScan
from ._settings import Duration, Path, Tls, make_settings
from ._store import Store
from ._table_calls import AsyncTableCalls
from ._transact import AsyncTransaction, get_many, transact
from ._watch import AsyncWatch

T = TypeVar("T")
L = TypeVar("L", bound="_Closable")


class _Closable(Protocol):
    async def __aexit__(self, kind: object, error: object, traceback: object) -> None: ...


class Pending(Coroutine[Any, Any, L]):
    """A lease, lock, config or the like to come. Get it with `await`, or with `async with`."""

    def __init__(self, coroutine: Coroutine[Any, Any, L]) -> None:
        self._coroutine = coroutine

    # These make it a coroutine, which asyncio.create_task accepts.
    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *exception: Any) -> Any:
        return self._coroutine.throw(*exception)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, L]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> L:
        self._held = await self._coroutine
        return self._held

    async def __aexit__(self, kind: object, error: object, traceback: object) -> None:
        await self._held.__aexit__(kind, error, traceback)


class AsyncClient(AsyncTableCalls):
    """The `Client` for asyncio, with the same arguments and behaviour.

    It belongs to no event loop, so it may be made before the loop starts. A call whose task is
    cancelled ends at once; a write that was already sent may still take effect.
    """

    def __init__(
        self,
        endpoints: str | Iterable[str] | None = None,
        *,
        tls: Tls | None = None,
        user: str | None = None,
        password: str | None = None,
        timeout: Duration = 30,
        connect_timeout: Duration = 2,
        discover: bool = True,
        etcd_locks: bool = False,
    ) -> None:
        settings = make_settings(
            endpoints, tls, user, password, timeout, connect_timeout, discover, etcd_locks
        )
        self._store = Store(settings, ASYNCIO)

    @overload
    async def get(self, key: Key, *, timeout: Duration | None = ...) -> str | None: ...
    @overload
    async def get(self, key: Key, type: type[T], *, timeout: Duration | None = ...) -> T | None: ...
    async def get(self, key: Key, type: type[Any] = str, *, timeout: Duration | None = None) -> Any:
        """Returns the value of a key as the given type, or None if the key does not exist."""
        return await self._store.get(key, type, timeout)

    @overload
    async def get_many(
        self, keys: Iterable[Key], *, timeout: Duration | None = ...
    ) -> list[str | None]: ...
    @overload
    async def get_many(
        self, keys: Iterable[Key], type: type[T], *, timeout: Duration | None = ...
    ) -> list[T | None]: ...
    async def get_many(
        self, keys: Iterable[Key], type: type[Any] = str, *, timeout: Duration | None = None
    ) -> list[Any]:
        """Returns the value or None for each key, all at one revision."""
        return await get_many(self._store, keys, type, timeout)

    @overload
    async def entry(
        self, key: Key, *, revision: int = ..., timeout: Duration | None = ...
    ) -> Entry[str] | None: ...
    @overload
    async def entry(
        self, key: Key, type: type[T], *, revision: int = ..., timeout: Duration | None = ...
    ) -> Entry[T] | None: ...
    async def entry(
        self, key: Key, type: type[Any] = str, *, revision: int = 0, timeout: Duration | None = None
    ) -> Entry[Any] | None:
        """Returns a key with its metadata, now or at an earlier revision, or None."""
        return await self._store.entry(key, type, revision, timeout)

    async def put(
        self,
        key: Key,
        value: object,
        *,
        ttl: Duration | None = None,
        lease: LeaseOrId | None = None,
        create_only: bool = False,
        timeout: Duration | None = None,
    ) -> int:
        """Writes a key, and returns the revision.

        Text is stored as UTF-8, numbers as decimal text, bytes as they are, and Protobuf messages
        in binary. Other values become JSON: dataclasses, Pydantic models, dicts and lists. A value
        that would read back changed raises `InvalidArgumentError`; see `register_codec`.

        The cluster deletes the key after `ttl`, or when `lease` ends. Without either, the key
        loses the one that it had. With `create_only`, an existing key raises `AlreadyExistsError`.
        """
        return await self._store.put(key, value, ttl, lease, create_only, timeout)

    async def delete(self, key: Key | Range, *, timeout: Duration | None = None) -> int:
        """Deletes a key, or a range such as `keel.prefix("users/")`. Returns the number of keys.

        Unlike in `scan`, a plain string is one key, and not a prefix.
        """
        warn_if_like_prefix("delete", key)
        return await self._store.delete(key, timeout)

    @overload
    def scan(
        self,
        prefix: Key | Range,
        *,
        reverse: bool = ...,
        limit: int | None = ...,
        after: Key | None = ...,
        page_size: int = ...,
        revision: int = ...,
    ) -> AsyncScan[str]: ...
    @overload
    def scan(
        self,
        prefix: Key | Range,
        type: type[T],
        *,
        reverse: bool = ...,
        limit: int | None = ...,
        after: Key | None = ...,
        page_size: int = ...,
        revision: int = ...,
    ) -> AsyncScan[T]: ...
    def scan(
        self,
        prefix: Key | Range,
        type: type[Any] = str,
        *,
        reverse: bool = False,
        limit: int | None = None,
        after: Key | None = None,
        page_size: int = 1000,
        revision: int = 0,
    ) -> AsyncScan[Any]:
        """Iterates over the entries with a prefix or in a range, sorted by key, at one revision.

        It yields at most `limit` entries. To get the next ones, pass the last key as `after`.
        """
        keys = narrow(prefix, after, reverse)
        return AsyncScan(self._store, keys, type, reverse, limit, page_size, revision)

    async def add(
        self,
        key: Key,
        delta: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        timeout: Duration | None = None,
    ) -> int:
        """Adds to a counter, and returns its new value. A missing key counts as 0.

        If the sum is outside the bounds, it raises `CounterOutOfRangeError` and changes nothing.
        """
        return await self._store.add(Add(key, delta, min=min, max=max), timeout)

    async def ttl(self, key: Key, *, timeout: Duration | None = None) -> float | None:
        """Returns the seconds until a key expires, or None if it is missing or has no TTL."""
        return await self._store.ttl(key, timeout)

    async def renew(self, key: Key, ttl: Duration, *, timeout: Duration | None = None) -> bool:
        """Gives a key a new TTL. Returns False if the key does not exist."""
        return await self._store.renew(key, ttl, timeout)

    async def txn(
        self,
        *,
        when: Iterable[Condition] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
        timeout: Duration | None = None,
    ) -> TxnResult:
        """Runs `then` if all conditions hold, and else `otherwise`, as one atomic step.

        For example: `await client.txn(when=[keel.missing("a")], then=[keel.Put("a", 1)])`.
        """
        return await self._store.txn(Txn(when, then, otherwise), timeout)

    async def transact(
        self,
        function: Callable[[AsyncTransaction], Awaitable[T]],
        *,
        timeout: Duration | None = None,
    ) -> T:
        """Runs a function as one transaction, and returns its result.

        Only calls on the function's argument belong to the transaction. A call on the client
        inside the function takes effect at once, and again in each run.

        If another client changes a key that the function has read, the function runs again, so it
        should change nothing outside the transaction. If it raises an exception, nothing is
        written. If the conflicts last until the timeout, this raises `ConflictError`.
        """
        return await transact(self._store, lambda each: function(AsyncTransaction(each)), timeout)

    @overload
    def watch(
        self, key: Key | Range, *, start: int = ..., previous: bool = ...
    ) -> AsyncWatch[str]: ...
    @overload
    def watch(
        self, key: Key | Range, type: type[T], *, start: int = ..., previous: bool = ...
    ) -> AsyncWatch[T]: ...
    def watch(
        self, key: Key | Range, type: type[Any] = str, *, start: int = 0, previous: bool = False
    ) -> AsyncWatch[Any]:
        """Watches a key, or a range such as `keel.prefix("users/")`.

        Unlike in `scan`, a plain string is one key, and not a prefix.

        The watch has all changes from now on, or from the revision `start` on. With `previous`,
        each event also has the key as it was before.
        """
        warn_if_like_prefix("watch", key)
        return AsyncWatch(self._store, key, type, start, previous)

    def lease(self, ttl: Duration = 10) -> Pending[AsyncLease]:
        """Grants a lease, and keeps it alive. If this program dies, it ends after `ttl`."""

        async def begin() -> AsyncLease:
            return AsyncLease(self._store, await grant(self._store, ttl))

        return Pending(begin())

    def lock(
        self, name: Key, *, ttl: Duration = 10, wait: Duration | None = None
    ) -> Pending[AsyncLock]:
        """Waits for a lock, which is not reentrant. If this program dies, it is free after `ttl`.

        If others hold it for longer than `wait`, this raises `WaitTimeoutError`.
        """

        async def begin() -> AsyncLock:
            return AsyncLock(self._store, await acquire(self._store, name, b"", ttl, wait))

        return Pending(begin())

    def campaign(
        self, name: Key, value: object, *, ttl: Duration = 10, wait: Duration | None = None
    ) -> Pending[AsyncLeadership]:
        """Waits until this client is elected, as `lock` does. Others then see its `value`."""

        async def begin() -> AsyncLeadership:
            return AsyncLeadership(self._store, await acquire(self._store, name, value, ttl, wait))

        return Pending(begin())

    @overload
    async def leader(self, name: Key) -> Entry[str] | None: ...
    @overload
    async def leader(self, name: Key, type: type[T]) -> Entry[T] | None: ...
    async def leader(self, name: Key, type: type[Any] = str) -> Entry[Any] | None:
        """Returns the key and the value of an election's leader, or None if nobody is elected."""
        return await find_leader(self._store, name, type)

    @overload
    def observe(self, name: Key) -> AsyncObserver[str]: ...
    @overload
    def observe(self, name: Key, type: type[T]) -> AsyncObserver[T]: ...
    def observe(self, name: Key, type: type[Any] = str) -> AsyncObserver[Any]:
        """Iterates over the leader of an election, and then over each new leader or value."""
        return AsyncObserver(self._store, name, type)

    def load_config(
        self,
        prefix: Key,
        type: type[T],
        *,
        check: Callable[[T], object] | None = None,
        on_change: Callable[[ConfigVersion[T]], object] | None = None,
        instance: str | None = None,
        labels: Mapping[str, str] | None = None,
        cache_directory: Path | None = None,
        allow_empty: bool = False,
        is_healthy: Callable[[], object] | None = None,
    ) -> Pending[AsyncLiveConfig[T]]:
        """Loads the keys under a prefix as one object, and keeps it up to date.

        If the cluster is unavailable for three seconds, or offers no acceptable version, this
        takes the version in the cache. Without one it raises `UnavailableError` or
        `ConfigRejectedError`. Later, a rejected version leaves the last good one in place.

        Both functions run in the current event loop, one at a time, and may be async. Once that
        loop is closed, and in a forked child, they run on another thread.

        Args:
            prefix: The prefix of the keys, with a final "/".
            type: A dataclass, a Pydantic model or `dict`. The key `db/port` becomes the field
                `port` of the field `db`. A `str` field gets the text as it is, and others parse it
                as JSON. Without a type, as in a plain `dict`, a value is JSON if it can be.
            check: Gets each new object, also the first. It rejects it by raising an exception,
                whose text others can read in the report, or by returning False.
            on_change: Gets each accepted version after the first. It may skip versions.
            instance: The name by which releases choose; by default KEEL_INSTANCE or the host name.
            labels: The labels by which releases choose; by default KEEL_LABELS.
            cache_directory: The place for a copy on the disk; by default KEEL_CACHE_DIRECTORY.
            allow_empty: Whether to accept a prefix without keys.
            is_healthy: Returns True or False. A release stops if its candidate makes it false.
        """

        async def begin() -> AsyncLiveConfig[T]:
            job = ConfigJob(
                self._store,
                prefix,
                type,
                check,
                on_change,
                instance,
                labels,
                cache_directory,
                allow_empty,
                is_healthy,
            )
            return AsyncLiveConfig(await job.start())

        return Pending(begin())

    def register(
        self,
        name: str,
        address: str,
        *,
        weight: int = 1,
        labels: Mapping[str, str] | None = None,
        is_healthy: Callable[[], object] | None = None,
    ) -> Pending[AsyncRegistration]:
        """Lists an address, such as "10.0.0.7:8080", as an instance of a service.

        The instance disappears about ten seconds after this process dies, and comes back by itself
        after an outage. If the cluster is unavailable now, this returns after three seconds and
        goes on in the background. The weight is from 0 to 10,000. The instance is listed only while
        `is_healthy` returns true, which is called every few seconds.
        """

        async def begin() -> AsyncRegistration:
            job = RegistrationJob(self._store, name, address, weight, labels, is_healthy)
            return AsyncRegistration(await job.start())

        return Pending(begin())

    def resolve(
        self,
        name: str,
        *,
        cache_directory: Path | None = None,
        on_change: Callable[[list[Instance]], object] | None = None,
    ) -> Pending[AsyncResolver]:
        """Returns the live list of a service's instances. Make one for each service, and keep it.

        If the cluster is unavailable for three seconds, the list comes from the cache; without one
        this raises `UnavailableError`. `on_change` gets the later lists. It and `cache_directory`
        work as in `load_config`.
        """

        async def begin() -> AsyncResolver:
            job = ResolverJob(self._store, name, cache_directory, on_change)
            return AsyncResolver(await job.start())

        return Pending(begin())

    async def aclose(self) -> None:
        """Lets the workers finish their tasks, revokes the leases, and ends all other work."""
        await self._store.close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()
