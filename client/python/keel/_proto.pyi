# generate.py has made this file from the .proto files in api/. Do not edit it.

import enum
from typing import Any, Sequence, TypeVar

_M = TypeVar("_M")

class Message:
    def __init__(self, **fields: Any) -> None: ...
    @classmethod
    def FromString(cls: type[_M], data: bytes) -> _M: ...
    def SerializeToString(self) -> bytes: ...
    def SerializePartialToString(self) -> bytes: ...
    def HasField(self, name: str) -> bool: ...

class AuthenticateRequest(Message):
    name: str
    password: str

class AuthenticateResponse(Message):
    header: ResponseHeader
    token: str

class DeleteRangeRequest(Message):
    key: bytes
    range_end: bytes
    prev_kv: bool

class DeleteRangeResponse(Message):
    header: ResponseHeader
    deleted: int
    prev_kvs: Sequence[KeyValue]

class DowngradeInfo(Message):
    enabled: bool
    targetVersion: str

class LeaseGrantRequest(Message):
    TTL: int
    ID: int

class LeaseGrantResponse(Message):
    header: ResponseHeader
    ID: int
    TTL: int
    error: str

class LeaseKeepAliveRequest(Message):
    ID: int

class LeaseKeepAliveResponse(Message):
    header: ResponseHeader
    ID: int
    TTL: int

class LeaseRevokeRequest(Message):
    ID: int

class LeaseRevokeResponse(Message):
    header: ResponseHeader

class Member(Message):
    ID: int
    name: str
    peerURLs: Sequence[str]
    clientURLs: Sequence[str]
    isLearner: bool

class MemberListRequest(Message):
    linearizable: bool

class MemberListResponse(Message):
    header: ResponseHeader
    members: Sequence[Member]

class PutResponse(Message):
    header: ResponseHeader
    prev_kv: KeyValue

class RangeRequest(Message):
    key: bytes
    range_end: bytes
    limit: int
    revision: int
    sort_order: int
    sort_target: int
    serializable: bool
    keys_only: bool
    count_only: bool
    min_mod_revision: int
    max_mod_revision: int
    min_create_revision: int
    max_create_revision: int
    skip_count: bool

class RangeResponse(Message):
    header: ResponseHeader
    kvs: Sequence[KeyValue]
    more: bool
    count: int

class ResponseHeader(Message):
    cluster_id: int
    member_id: int
    revision: int
    raft_term: int
    predecessor_id: int

class StatusRequest(Message): ...

class StatusResponse(Message):
    header: ResponseHeader
    version: str
    dbSize: int
    leader: int
    raftIndex: int
    raftTerm: int
    raftAppliedIndex: int
    errors: Sequence[str]
    dbSizeInUse: int
    isLearner: bool
    storageVersion: str
    dbSizeQuota: int
    downgradeInfo: DowngradeInfo

class WatchCancelRequest(Message):
    watch_id: int

class WatchCreateRequest(Message):
    key: bytes
    range_end: bytes
    start_revision: int
    progress_notify: bool
    filters: Sequence[int]
    prev_kv: bool
    watch_id: int
    fragment: bool

class WatchProgressRequest(Message): ...

class WatchRequest(Message):
    create_request: WatchCreateRequest
    cancel_request: WatchCancelRequest
    progress_request: WatchProgressRequest

class WatchResponse(Message):
    header: ResponseHeader
    watch_id: int
    created: bool
    canceled: bool
    compact_revision: int
    cancel_reason: str
    fragment: bool
    events: Sequence[Event]
    cancel_details: ErrorDetails

class AddRequest(Message):
    key: bytes
    delta: int
    min: int
    max: int

class AddResponse(Message):
    value: int

class AwaitTaskRequest(Message):
    queue: str
    wait_ms: int

class AwaitTaskResponse(Message):
    header: ResponseHeader
    is_due: bool

class ClaimRequest(Message):
    queue: str
    duration_ms: int

class ClaimResponse(Message):
    task: Task

class Compare(Message):
    result: int
    target: int
    key: bytes
    version: int
    create_revision: int
    mod_revision: int
    value: bytes
    lease: int
    number: int
    count: int
    range_end: bytes

class CreateTableRequest(Message):
    name: str
    indexes: Sequence[Index]
    queue: QueueSettings
    revive: bool

class DropTableRequest(Message):
    name: str
    index: Index

class EnqueueRequest(Message):
    queue: str
    body: str
    references: Sequence[Reference]
    delay_ms: int

class ErrorDetails(Message):
    kind: int
    retry: int
    effect: int
    reason: str
    explanation: str
    key: bytes
    index: str

class Index(Message):
    fields: Sequence[str]
    unique: bool
    state: int
    rows_done: int
    failure: str

class InsertRequest(Message):
    table: str
    value: str
    id: bytes
    references: Sequence[Reference]
    ttl_ms: int

class InsertResponse(Message):
    number: int

class ListTablesRequest(Message):
    name: str

class OpenRequest(Message): ...

class OpenResponse(Message):
    header: ResponseHeader
    session: int

class PutRequest(Message):
    key: bytes
    value: bytes
    lease: int
    prev_kv: bool
    ignore_value: bool
    ignore_lease: bool
    ttl_ms: int
    expires_at_ms: int
    create_only: bool

class QueryRequest(Message):
    table: str
    equal: str
    order_by: str
    at_least: str
    above: str
    at_most: str
    below: str
    reverse: bool
    limit: int
    cursor: str
    revision: int
    key: bytes
    range_end: bytes
    references: Sequence[Reference]
    fields: Sequence[str]
    count_only: bool
    digest: int
    is_row: bool

class QueryResponse(Message):
    rows: Sequence[KeyValue]
    cursor: str
    digest: int
    count: int
    pending_fields: Sequence[PendingField]

class PendingField(Message):
    row: int
    reference: Reference

class Queue(Message):
    settings: QueueSettings
    ready: int
    later: int
    dead: int
    oldest_ms: int

class QueueSettings(Message):
    max_attempts: int
    backoff_ms: int

class Reference(Message):
    field: str
    insert: int

class RequestOp(Message):
    request_range: RangeRequest
    request_put: PutRequest
    request_delete_range: DeleteRangeRequest
    request_txn: TxnRequest
    request_add: AddRequest
    request_insert: InsertRequest
    request_update: UpdateRequest
    request_query: QueryRequest
    request_enqueue: EnqueueRequest
    request_claim: ClaimRequest
    request_settle: SettleRequest

class ResponseOp(Message):
    response_range: RangeResponse
    response_put: PutResponse
    response_delete_range: DeleteRangeResponse
    response_txn: TxnResponse
    response_add: AddResponse
    response_insert: InsertResponse
    response_update: UpdateResponse
    response_query: QueryResponse
    response_claim: ClaimResponse
    response_settle: SettleResponse

class SettleRequest(Message):
    queue: str
    number: int
    claim: int
    action: int
    duration_ms: int
    error: str

class SettleResponse(Message):
    is_dead: bool

class Table(Message):
    name: str
    indexes: Sequence[Index]
    rows: int
    queue: Queue

class TablesResponse(Message):
    header: ResponseHeader
    tables: Sequence[Table]

class Task(Message):
    number: int
    body: str
    attempts: int
    claim: int
    error: str

class TxnRequest(Message):
    compare: Sequence[Compare]
    success: Sequence[RequestOp]
    failure: Sequence[RequestOp]
    mode: int

class TxnResponse(Message):
    header: ResponseHeader
    succeeded: bool
    responses: Sequence[ResponseOp]
    time_ms: int

class UpdateRequest(Message):
    table: str
    id: bytes
    expected: str
    set: str
    base: str
    remove: Sequence[str]
    add: Sequence[Add]
    references: Sequence[Reference]
    returns_row: bool

class Add(Message):
    field: str
    delta: int
    min: int
    max: int
    initial: int

class UpdateResponse(Message):
    value: str

class Event(Message):
    type: int
    kv: KeyValue
    prev_kv: KeyValue

class KeyValue(Message):
    key: bytes
    create_revision: int
    mod_revision: int
    version: int
    value: bytes
    lease: int
    expires_at_ms: int

class Kind(enum.IntEnum):
    OTHER = 0
    UNAVAILABLE = 1
    INVALID_ARGUMENT = 2
    PERMISSION_DENIED = 3
    NOT_FOUND = 4
    ALREADY_EXISTS = 5
    NOT_AS_EXPECTED = 6
    OUT_OF_RANGE = 7
    COMPACTED = 8
    LEASE_NOT_FOUND = 9
    CLAIM_LOST = 10
    CONFLICT = 11
    NO_SPACE = 12
    READ_ONLY = 13
    FENCED = 14
    UNSUPPORTED = 15
    OUTCOME_UNKNOWN = 100
    TLS = 101
    CLUSTER_CHANGED = 102
    CLOSED = 103

class Retry(enum.IntEnum):
    NEVER = 0
    LATER = 1
    AT_OTHER_MEMBER = 2
    AT_VOTER = 3
    AT_OTHER_ADDRESS = 4
    AT_OTHER_CLUSTER = 5
    AFTER_LOGIN = 6
    AFTER_EARLIER_WRITES = 7
    IN_NEW_SESSION = 8

class Effect(enum.IntEnum):
    MAYBE = 0
    NOT_BY_THIS_ATTEMPT = 1
    NONE = 2
    DONE = 3
