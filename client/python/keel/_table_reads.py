"""The reads of a table that take one call. A call sees one revision, so they need no `transact`."""

from __future__ import annotations

from typing import Any, TypeVar

from . import _proto as pb
from ._operations import txn_method
from ._settings import Duration
from ._steps import describe_get_row, describe_query, to_limit
from ._store import Store
from ._tables import Id, Page, Query, Table, to_query
from ._transact import transact
from ._workspace import PREVIEW, explain_foreign_reference

T = TypeVar("T")

_GET, _SEARCH = txn_method(writes=False), txn_method(writes=False, is_long=True)


def _make_request(query: dict[str, Any]) -> pb.TxnRequest:
    # Protobuf would copy a message into its parent, but it reads a dict in place.
    return pb.TxnRequest(mode=PREVIEW, success=[{"request_query": query}])


async def _search(
    store: Store, rows: Query[Any], timeout: Duration | None, **options: object
) -> pb.QueryResponse:
    if rows._references:
        raise explain_foreign_reference()
    reply = await store.call(_SEARCH, _make_request(describe_query(rows, options)), timeout)
    return reply.responses[0].response_query


async def get_row(store: Store, table: Table[T], id: Id, timeout: Duration | None) -> T | None:
    key, pending = table._locate(id)
    if pending:
        raise explain_foreign_reference()
    reply = await store.call(_GET, _make_request(describe_get_row(table, key)), timeout)
    rows = reply.responses[0].response_query.rows
    return table._read_value(key, rows[0].value) if rows else None


async def query(
    store: Store,
    rows: Table[T] | Query[T],
    reverse: bool,
    limit: int | None,
    cursor: str | None,
    timeout: Duration | None,
) -> Page[T]:
    rows = to_query(rows)
    result = await _search(
        store, rows, timeout, reverse=reverse, limit=to_limit(limit), cursor=cursor
    )
    if limit is None and result.cursor:
        # The rows fill several replies, which must have one revision, so the read starts again.
        return await transact(store, lambda each: each.query(rows, reverse, None, cursor), timeout)
    page = Page(rows._table._read_rows(result, ()))
    page.cursor = result.cursor or None
    return page


async def count(store: Store, rows: Table[Any] | Query[Any], timeout: Duration | None) -> int:
    return (await _search(store, to_query(rows), timeout, count_only=True, fields=())).count
