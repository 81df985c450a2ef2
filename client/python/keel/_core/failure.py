"""Decides from a status whether a request was executed, and which error to raise."""

from __future__ import annotations

import enum
import json
import re

from .. import _errors as errors
from .._keys import decode_key
from .._settings import Address


class Outcome(enum.Enum):
    REFUSED = enum.auto()  # another attempt would get the same answer
    NOT_SENT = enum.auto()
    NOT_DONE = enum.auto()  # the member could not serve the request at this moment
    UNKNOWN = enum.auto()
    NEEDS_LOGIN = enum.auto()
    SESSION_FULL = enum.auto()  # the session accepts the write when all earlier ones have ended
    SESSION_GONE = enum.auto()  # it has ended, or a clone of this process uses it
    REPLY_LOST = enum.auto()  # the write was executed, but the cluster has not kept its reply


OTHER_CLUSTER = "etcdserver: this member belongs to another cluster"

_OUTCOME_BY_BEGINNING = {
    OTHER_CLUSTER: Outcome.NOT_SENT,
    "etcdserver: no leader": Outcome.NOT_DONE,
    "etcdserver: leader changed": Outcome.NOT_DONE,
    "etcdserver: not leader": Outcome.NOT_DONE,
    "etcdserver: too many requests": Outcome.NOT_DONE,
    "etcdserver: too many unacknowledged answers": Outcome.SESSION_FULL,
    "etcdserver: rpc not supported for learner": Outcome.NOT_DONE,
    "etcdserver: this member is new or has crashed": Outcome.NOT_DONE,
    "etcdserver: this restored cluster takes no writes until a second member": Outcome.NOT_DONE,
    "etcdserver: invalid auth token": Outcome.NEEDS_LOGIN,
    "etcdserver: revision of auth store is old": Outcome.NEEDS_LOGIN,
    "etcdserver: user name is empty": Outcome.NEEDS_LOGIN,
    "etcdserver: session not found": Outcome.SESSION_GONE,
    "etcdserver: another call has used this sequence number": Outcome.SESSION_GONE,
    "etcdserver: the answer was acknowledged and is gone": Outcome.SESSION_GONE,
    "etcdserver: carried out before; the answer is not kept": Outcome.REPLY_LOST,
}
_UNKNOWN_CODES = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELED", "UNKNOWN", "INTERNAL")
_ENTRY_CODES = ("PERMISSION_DENIED", "UNAUTHENTICATED", "RESOURCE_EXHAUSTED", "UNIMPLEMENTED")

_TOO_LARGE = ": write less at once, or raise the server's --max-request-bytes (1.5 MiB by default)"
_TOO_MANY = ": split the transaction, or raise the server's --max-txn-ops (128 by default)"
_ERROR_BY_WORDS: dict[str, tuple[type[errors.KeelError], str]] = {
    "the counter would": (errors.CounterOutOfRangeError, ""),
    "no such table or queue": (errors.NotFoundError, ""),
    "the row does not exist": (errors.NotFoundError, ""),
    "the row does not have the expected value": (errors.NotAsExpectedError, ""),
    "the claim of the task has ended": (errors.ClaimLostError, ""),
    "no complete index fits": (errors.InvalidArgumentError, ""),
    "has been compacted": (errors.CompactedError, ""),
    "future revision": (errors.InvalidArgumentError, ""),
    "lease not found": (errors.LeaseNotFoundError, ""),
    "TTL": (errors.InvalidArgumentError, ""),
    "not a decimal": (errors.InvalidArgumentError, ""),
    "authentication failed": (errors.LoginError, ""),
    "too many wrong passwords": (errors.LoginError, ""),
    "user name is empty": (errors.LoginError, ": the cluster requires a user and a password"),
    "larger than max": (errors.InvalidArgumentError, _TOO_LARGE),
    "request is too large": (errors.InvalidArgumentError, _TOO_LARGE),
    "at most 2,000 reads and writes": (errors.InvalidArgumentError, ": split the transaction"),
    "too many operations": (errors.InvalidArgumentError, _TOO_MANY),
}
_ERROR_BY_CODE: dict[str, type[errors.KeelError]] = {
    "INVALID_ARGUMENT": errors.InvalidArgumentError,
    "PERMISSION_DENIED": errors.PermissionDeniedError,
    "UNAUTHENTICATED": errors.LoginError,
    "UNAVAILABLE": errors.UnavailableError,
    "UNIMPLEMENTED": errors.UnsupportedError,
}


class Failure:
    """The failure of one attempt. `code` is the name of its status in the Connect protocol.

    A `diagnosis` names the mistake in the client's settings that explains it.
    """

    def __init__(
        self,
        code: str,
        message: str,
        outcome: Outcome | None = None,
        diagnosis: errors.KeelError | None = None,
    ) -> None:
        self.code, self.message, self.diagnosis = code, message, diagnosis
        self.outcome = outcome or self._classify()

    def _classify(self) -> Outcome:
        for beginning, outcome in _OUTCOME_BY_BEGINNING.items():
            if self.message.startswith(beginning):
                return outcome
        return Outcome.UNKNOWN if self.code in _UNKNOWN_CODES else Outcome.REFUSED

    @property
    def is_from_server(self) -> bool:
        return self.message.startswith("etcdserver:")

    @property
    def is_answer(self) -> bool:
        """Whether a working member has refused the request."""
        return self.outcome in (Outcome.REFUSED, Outcome.NEEDS_LOGIN)

    @property
    def is_refusal_at_entry(self) -> bool:
        """Whether the member may have refused the request without a look at the session."""
        return self.code in _ENTRY_CODES

    @property
    def is_internal(self) -> bool:
        """Whether this may be a lasting error of the server."""
        return self.code in ("UNKNOWN", "INTERNAL")

    def to_error(self) -> errors.KeelError:
        # The server's own words come before any details, and before the key.
        words = re.split(r' \(|"', self.message)[0]
        if self.code == "ALREADY_EXISTS":
            quoted = self.message.rpartition(': key "')[2][:-1]
            key = decode_key(quoted.encode().decode("unicode_escape").encode("latin-1"))
            return errors.AlreadyExistsError(key, self.message if "unique index" in words else "")
        for part, (kind, advice) in _ERROR_BY_WORDS.items():
            if part in words:
                return kind(self.message + advice)
        return _ERROR_BY_CODE.get(self.code, errors.KeelError)(self.message or self.code)

    def __str__(self) -> str:
        return self.message or self.code


def explain_response(address: Address, status: int, body: bytes) -> Failure:
    """Reads a response that has no reply. It may come from a proxy, or from another server."""
    text = body.decode(errors="replace").strip()
    try:
        error = json.loads(text)
        return Failure(error["code"].upper(), str(error.get("message", "")))
    except (ValueError, LookupError, TypeError, AttributeError):
        text = f"HTTP status {status}: {text[:300]}"
    diagnosis: errors.KeelError
    if status == 413:
        return Failure("RESOURCE_EXHAUSTED", "the request is too large for Keel or for a proxy")
    if status == 400 and re.search("TLS|HTTPS", text):
        diagnosis = errors.TlsError(
            f"the server {address} requires TLS: give the client its CA certificate"
        )
    elif status in (404, 405, 415):
        diagnosis = errors.UnsupportedError(
            "the server is not Keel: if it is etcd, use etcd's own client; if it is a proxy, "
            "let it forward the services keel.api.* and etcdserverpb.* over HTTP/1.1 "
            f"({address}: {text})"
        )
    else:
        return Failure("UNAVAILABLE", text if status > 403 else f"this is not Keel ({text})")
    return Failure("UNAVAILABLE", str(diagnosis), Outcome.NOT_SENT, diagnosis)
