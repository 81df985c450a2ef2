"""The client for Keel, a replicated key-value store with etcd's API.

    import keel

    with keel.Client("127.0.0.1:2379") as client:
        client.put("greeting", "hello")
        print(client.get("greeting"))

`Client` blocks, and `AsyncClient` has the same methods for asyncio. All errors are subclasses of
`KeelError`. The logger "keel" reports trouble with live config, services and tasks at WARNING,
silent members at INFO, and failed attempts at DEBUG.
"""

from ._async_client import AsyncClient, Pending
from ._client import Client
from ._codec import register_codec
from ._conditions import (
    Condition,
    Operand,
    count,
    create_revision,
    exists,
    missing,
    mod_revision,
    number,
    value,
    version,
)
from ._entries import Entry, Event
from ._errors import (
    AlreadyExistsError,
    ClaimLostError,
    ClosedError,
    ClusterChangedError,
    CompactedError,
    ConfigRejectedError,
    ConflictError,
    CounterOutOfRangeError,
    DecodeError,
    FencedError,
    InvalidArgumentError,
    KeelError,
    LeaseNotFoundError,
    LoginError,
    NoInstanceError,
    NoSpaceError,
    NotAsExpectedError,
    NotFoundError,
    OutcomeUnknownError,
    PermissionDeniedError,
    ReadOnlyError,
    TlsError,
    UnavailableError,
    UnsupportedError,
    WaitTimeoutError,
)
from ._keys import Range, pad, prefix
from ._lease import AsyncLease, Lease
from ._live.config import AsyncLiveConfig, ConfigVersion, LiveConfig, Rejection
from ._live.instances import Instance
from ._live.registration import AsyncRegistration, Registration
from ._live.resolver import AsyncResolver, Resolver
from ._locks import AsyncLeadership, AsyncLock, AsyncObserver, Leadership, Lock, Observer
from ._number import Number, Reference
from ._operations import Add, Delete, Get, Operation, Put, TxnResult
from ._scan import AsyncScan, Scan
from ._settings import Tls
from ._tables import Page, Query, Queue, Row, RowRead, Table, Task, UpdatedRow
from ._transact import AsyncTransaction, Transaction
from ._watch import AsyncWatch, Watch
from ._worker import AsyncWorkers, Workers

__version__ = "0.1.0"

__all__ = [
    "Add",
    "AlreadyExistsError",
    "AsyncClient",
    "AsyncLeadership",
    "AsyncLease",
    "AsyncLiveConfig",
    "AsyncLock",
    "AsyncObserver",
    "AsyncRegistration",
    "AsyncResolver",
    "AsyncScan",
    "AsyncTransaction",
    "AsyncWatch",
    "AsyncWorkers",
    "ClaimLostError",
    "Client",
    "ClosedError",
    "ClusterChangedError",
    "CompactedError",
    "Condition",
    "ConfigRejectedError",
    "ConfigVersion",
    "ConflictError",
    "CounterOutOfRangeError",
    "DecodeError",
    "Delete",
    "Entry",
    "Event",
    "FencedError",
    "Get",
    "Instance",
    "InvalidArgumentError",
    "KeelError",
    "Leadership",
    "Lease",
    "LeaseNotFoundError",
    "LiveConfig",
    "Lock",
    "LoginError",
    "NoInstanceError",
    "NoSpaceError",
    "NotAsExpectedError",
    "NotFoundError",
    "Number",
    "Observer",
    "Operand",
    "Operation",
    "OutcomeUnknownError",
    "Page",
    "Pending",
    "PermissionDeniedError",
    "Put",
    "Query",
    "Queue",
    "Range",
    "ReadOnlyError",
    "Reference",
    "Registration",
    "Rejection",
    "Resolver",
    "Row",
    "RowRead",
    "Scan",
    "Table",
    "Task",
    "Tls",
    "TlsError",
    "Transaction",
    "TxnResult",
    "UnavailableError",
    "UnsupportedError",
    "UpdatedRow",
    "WaitTimeoutError",
    "Watch",
    "Workers",
    "count",
    "create_revision",
    "exists",
    "missing",
    "mod_revision",
    "number",
    "pad",
    "prefix",
    "register_codec",
    "value",
    "version",
]

# Tracebacks then show keel.ConflictError, and not the private module.
for _name in __all__:
    if _name.endswith("Error"):
        globals()[_name].__module__ = __name__
