"""The methods of the API that the library calls, and how each one may be repeated."""

from __future__ import annotations

import dataclasses
from collections.abc import Awaitable
from typing import Any, Callable, Generic, TypeVar

from .. import _proto as pb

Reply = TypeVar("Reply", bound=pb.Message)


@dataclasses.dataclass(frozen=True)
class Method(Generic[Reply]):
    path: str
    reply: type[Reply]
    # A write runs in the client's session.
    writes: bool = False
    # An idempotent write may be repeated even in a new session.
    is_idempotent: bool = False
    # A long call is not hedged, and its latency says nothing about its member.
    is_long: bool = False
    is_stream: bool = False
    # The member may hold the call for this time on purpose.
    wait_s: float = 0


# Makes a call for the client itself, such as a login, with the usual retries.
OwnCall = Callable[[Method[Any], pb.Message], Awaitable[Any]]

RANGE = Method("/etcdserverpb.KV/Range", pb.RangeResponse)
SCAN = Method(RANGE.path, pb.RangeResponse, is_long=True)
PUT = Method("/etcdserverpb.KV/Put", pb.PutResponse, writes=True)
DELETE = Method("/etcdserverpb.KV/DeleteRange", pb.DeleteRangeResponse, writes=True)
TXN = "/keel.api.KV/Txn"

CREATE_TABLE = Method("/keel.api.Tables/Create", pb.TablesResponse, True, is_idempotent=True)
DROP_TABLE = Method("/keel.api.Tables/Drop", pb.TablesResponse, writes=True)
LIST_TABLES = Method("/keel.api.Tables/List", pb.TablesResponse, is_long=True)
AWAIT_TASK = Method("/keel.api.Tables/AwaitTask", pb.AwaitTaskResponse, is_long=True, wait_s=10)

# A repetition in a new session leaves an unused lease behind, which expires.
GRANT = Method("/etcdserverpb.Lease/LeaseGrant", pb.LeaseGrantResponse, True, is_idempotent=True)
REVOKE = Method("/etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeResponse, True, is_idempotent=True)
# With one request and one reply, it works like a unary call.
KEEP_ALIVE = Method("/etcdserverpb.Lease/LeaseKeepAlive", pb.LeaseKeepAliveResponse, is_stream=True)
WATCH = Method("/etcdserverpb.Watch/Watch", pb.WatchResponse, is_stream=True)

AUTHENTICATE = Method("/etcdserverpb.Auth/Authenticate", pb.AuthenticateResponse)
# This needs no login. Only the header of its reply is read, so any message with a header will do.
AUTH_STATUS = Method("/etcdserverpb.Auth/AuthStatus", pb.LeaseRevokeResponse)
# A repetition leaves an unused session behind. That is too much for a hedge.
OPEN_SESSION = Method("/keel.api.Session/Open", pb.OpenResponse, is_long=True)
STATUS = Method("/etcdserverpb.Maintenance/Status", pb.StatusResponse)
MEMBER_LIST = Method("/etcdserverpb.Cluster/MemberList", pb.MemberListResponse)
