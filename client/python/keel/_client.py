"""The blocking client."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Callable, TypeVar, overload

from ._conditions import Condition
from ._core.waiting import BLOCKING, run_blocking
from ._entries import Entry
from ._keys import Key, Range, narrow, warn_if_like_prefix
from ._lease import Lease, grant
from ._live.config import ConfigJob, ConfigVersion, LiveConfig
from ._live.instances import Instance
from ._live.registration import Registration, RegistrationJob
from ._live.resolver import Resolver, ResolverJob
from ._locks import Leadership, Lock, Observer, acquire, find_leader
from ._operations import Add, LeaseOrId, Operation, Txn, TxnResult
from ._scan import Scan
from ._settings import Duration, Path, Tls, make_settings
from ._store import Store
from ._table_calls import TableCalls
from ._transact import Transaction, get_many, refuse_coroutine, transact
from ._watch import Watch
from ._workspace import Workspace

T = TypeVar("T")


class Client(TableCalls):
    """A client of one cluster. Make one, and share it among all threads.

    It connects when it is first used. It finds all members from any one, sends calls to the leader,
    and repeats them until their timeout; the cluster executes each write once. After a `fork`, it
    works in both processes, and so do its configs and resolvers. Its watches, leases, locks and
    registrations stay with the parent.

    All times are seconds, or a `timedelta`.

    Args:
        endpoints: Addresses of members, as a list or separated by commas. Without them, the client
            reads KEELCTL_ENDPOINTS, and also keelctl's variables for TLS, user and password.
        tls: The certificates. With them, endpoints without a scheme use TLS.
        user: The user to log in as. The client logs in again when its token expires.
        password: The password of the user.
        timeout: The time for each call with all its retries.
        connect_timeout: A client that has never reached its cluster gives up after this time.
        discover: Whether to use the addresses that the members advertise.
        etcd_locks: Whether to keep locks and elections at NAME/LEASE instead of under
            __keel/locks/, to share them with etcd's clients. No data may then begin with NAME/.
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
        self._store = Store(settings, BLOCKING)

    @overload
    def get(self, key: Key, *, timeout: Duration | None = ...) -> str | None: ...
    @overload
    def get(self, key: Key, type: type[T], *, timeout: Duration | None = ...) -> T | None: ...
    def get(self, key: Key, type: type[Any] = str, *, timeout: Duration | None = None) -> Any:
        """Returns the value of a key as the given type, or None if the key does not exist."""
        return run_blocking(self._store.get(key, type, timeout))

    @overload
    def get_many(
        self, keys: Iterable[Key], *, timeout: Duration | None = ...
    ) -> list[str | None]: ...
    @overload
    def get_many(
        self, keys: Iterable[Key], type: type[T], *, timeout: Duration | None = ...
    ) -> list[T | None]: ...
    def get_many(
        self, keys: Iterable[Key], type: type[Any] = str, *, timeout: Duration | None = None
    ) -> list[Any]:
        """Returns the value or None for each key, all at one revision."""
        return run_blocking(get_many(self._store, keys, type, timeout))

    @overload
    def entry(
        self, key: Key, *, revision: int = ..., timeout: Duration | None = ...
    ) -> Entry[str] | None: ...
    @overload
    def entry(
        self, key: Key, type: type[T], *, revision: int = ..., timeout: Duration | None = ...
    ) -> Entry[T] | None: ...
    def entry(
        self, key: Key, type: type[Any] = str, *, revision: int = 0, timeout: Duration | None = None
    ) -> Entry[Any] | None:
        """Returns a key with its metadata, now or at an earlier revision, or None."""
        return run_blocking(self._store.entry(key, type, revision, timeout))

    def put(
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
        return run_blocking(self._store.put(key, value, ttl, lease, create_only, timeout))

    def delete(self, key: Key | Range, *, timeout: Duration | None = None) -> int:
        """Deletes a key, or a range such as `keel.prefix("users/")`. Returns the number of keys.

        Unlike in `scan`, a plain string is one key, and not a prefix.
        """
        warn_if_like_prefix("delete", key)
        return run_blocking(self._store.delete(key, timeout))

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
    ) -> Scan[str]: ...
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
    ) -> Scan[T]: ...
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
    ) -> Scan[Any]:
        """Iterates over the entries with a prefix or in a range, sorted by key, at one revision.

        It yields at most `limit` entries. To get the next ones, pass the last key as `after`.
        """
        keys = narrow(prefix, after, reverse)
        return Scan(self._store, keys, type, reverse, limit, page_size, revision)

    def add(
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
        return run_blocking(self._store.add(Add(key, delta, min=min, max=max), timeout))

    def ttl(self, key: Key, *, timeout: Duration | None = None) -> float | None:
        """Returns the seconds until a key expires, or None if it is missing or has no TTL."""
        return run_blocking(self._store.ttl(key, timeout))

    def renew(self, key: Key, ttl: Duration, *, timeout: Duration | None = None) -> bool:
        """Gives a key a new TTL. Returns False if the key does not exist."""
        return run_blocking(self._store.renew(key, ttl, timeout))

    def txn(
        self,
        *,
        when: Iterable[Condition] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
        timeout: Duration | None = None,
    ) -> TxnResult:
        """Runs `then` if all conditions hold, and else `otherwise`, as one atomic step.

        For example: `client.txn(when=[keel.value("stock") == 10], then=[keel.Put("stock", 9)])`.
        """
        return run_blocking(self._store.txn(Txn(when, then, otherwise), timeout))

    def transact(
        self, function: Callable[[Transaction], T], *, timeout: Duration | None = None
    ) -> T:
        """Runs a function as one transaction, and returns its result.

        Only calls on the function's argument belong to the transaction. A call on the client
        inside the function takes effect at once, and again in each run.

        If another client changes a key that the function has read, the function runs again, so it
        should change nothing outside the transaction. If it raises an exception, nothing is
        written. If the conflicts last until the timeout, this raises `ConflictError`.
        """

        async def run(workspace: Workspace) -> T:
            return refuse_coroutine(function(Transaction(workspace)))

        return run_blocking(transact(self._store, run, timeout))

    @overload
    def watch(self, key: Key | Range, *, start: int = ..., previous: bool = ...) -> Watch[str]: ...
    @overload
    def watch(
        self, key: Key | Range, type: type[T], *, start: int = ..., previous: bool = ...
    ) -> Watch[T]: ...
    def watch(
        self, key: Key | Range, type: type[Any] = str, *, start: int = 0, previous: bool = False
    ) -> Watch[Any]:
        """Watches a key, or a range such as `keel.prefix("users/")`.

        Unlike in `scan`, a plain string is one key, and not a prefix.

        The watch has all changes from now on, or from the revision `start` on. With `previous`,
        each event also has the key as it was before.
        """
        warn_if_like_prefix("watch", key)
        watch = Watch(self._store, key, type, start, previous)
        run_blocking(watch._open())
        return watch

    def lease(self, ttl: Duration = 10) -> Lease:
        """Grants a lease, and keeps it alive. If this program dies, it ends after `ttl`."""
        return Lease(self._store, run_blocking(grant(self._store, ttl)))

    def lock(self, name: Key, *, ttl: Duration = 10, wait: Duration | None = None) -> Lock:
        """Waits for a lock, which is not reentrant. If this program dies, it is free after `ttl`.

        If others hold it for longer than `wait`, this raises `WaitTimeoutError`.
        """
        return Lock(self._store, run_blocking(acquire(self._store, name, b"", ttl, wait)))

    def campaign(
        self, name: Key, value: object, *, ttl: Duration = 10, wait: Duration | None = None
    ) -> Leadership:
        """Waits until this client is elected, as `lock` does. Others then see its `value`."""
        return Leadership(self._store, run_blocking(acquire(self._store, name, value, ttl, wait)))

    @overload
    def leader(self, name: Key) -> Entry[str] | None: ...
    @overload
    def leader(self, name: Key, type: type[T]) -> Entry[T] | None: ...
    def leader(self, name: Key, type: type[Any] = str) -> Entry[Any] | None:
        """Returns the key and the value of an election's leader, or None if nobody is elected."""
        return run_blocking(find_leader(self._store, name, type))

    @overload
    def observe(self, name: Key) -> Observer[str]: ...
    @overload
    def observe(self, name: Key, type: type[T]) -> Observer[T]: ...
    def observe(self, name: Key, type: type[Any] = str) -> Observer[Any]:
        """Iterates over the leader of an election, and then over each new leader or value."""
        return Observer(self._store, name, type)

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
    ) -> LiveConfig[T]:
        """Loads the keys under a prefix as one object, and keeps it up to date.

        If the cluster is unavailable for three seconds, or offers no acceptable version, this
        takes the version in the cache. Without one it raises `UnavailableError` or
        `ConfigRejectedError`. Later, a rejected version leaves the last good one in place.

        Both functions run on a thread of the library, one at a time, and may use the client.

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
        return LiveConfig(run_blocking(job.start()))

    def register(
        self,
        name: str,
        address: str,
        *,
        weight: int = 1,
        labels: Mapping[str, str] | None = None,
        is_healthy: Callable[[], object] | None = None,
    ) -> Registration:
        """Lists an address, such as "10.0.0.7:8080", as an instance of a service.

        The instance disappears about ten seconds after this process dies, and comes back by itself
        after an outage. If the cluster is unavailable now, this returns after three seconds and
        goes on in the background. The weight is from 0 to 10,000. The instance is listed only while
        `is_healthy` returns true, which is called every few seconds.
        """
        job = RegistrationJob(self._store, name, address, weight, labels, is_healthy)
        return Registration(run_blocking(job.start()))

    def resolve(
        self,
        name: str,
        *,
        cache_directory: Path | None = None,
        on_change: Callable[[list[Instance]], object] | None = None,
    ) -> Resolver:
        """Returns the live list of a service's instances. Make one for each service, and keep it.

        If the cluster is unavailable for three seconds, the list comes from the cache; without one
        this raises `UnavailableError`. `on_change` gets the later lists. It and `cache_directory`
        work as in `load_config`.
        """
        job = ResolverJob(self._store, name, cache_directory, on_change)
        return Resolver(run_blocking(job.start()))

    def close(self) -> None:
        """Lets the workers finish their tasks, revokes the leases, and ends all other work."""
        run_blocking(self._store.close())

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
