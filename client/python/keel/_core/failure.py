"""The failure of one attempt. A member's details say what follows from it, and never its words."""

from __future__ import annotations

import base64
import json
from http import HTTPStatus
from typing import Any

from .. import _errors as errors
from .. import _proto as pb
from .._keys import decode_key
from .._proto import Effect, Kind, Retry
from .._settings import Address

ERROR_BY_KIND: dict[int, type[errors.KeelError]] = {
    Kind.OTHER: errors.KeelError,
    Kind.UNAVAILABLE: errors.UnavailableError,
    Kind.INVALID_ARGUMENT: errors.InvalidArgumentError,
    Kind.PERMISSION_DENIED: errors.PermissionDeniedError,
    Kind.NOT_FOUND: errors.NotFoundError,
    Kind.ALREADY_EXISTS: errors.AlreadyExistsError,
    Kind.NOT_AS_EXPECTED: errors.NotAsExpectedError,
    Kind.OUT_OF_RANGE: errors.CounterOutOfRangeError,
    Kind.COMPACTED: errors.CompactedError,
    Kind.LEASE_NOT_FOUND: errors.LeaseNotFoundError,
    Kind.CLAIM_LOST: errors.ClaimLostError,
    Kind.CONFLICT: errors.ConflictError,
    Kind.NO_SPACE: errors.NoSpaceError,
    Kind.READ_ONLY: errors.ReadOnlyError,
    Kind.FENCED: errors.FencedError,
    Kind.UNSUPPORTED: errors.UnsupportedError,
    Kind.OUTCOME_UNKNOWN: errors.OutcomeUnknownError,
    Kind.TLS: errors.TlsError,
    Kind.CLUSTER_CHANGED: errors.ClusterChangedError,
    Kind.CLOSED: errors.ClosedError,
}
# If a failure has no details, as when a proxy sends it, its code chooses the exception.
_ERROR_BY_CODE: dict[str, type[errors.KeelError]] = {
    "permission_denied": errors.PermissionDeniedError,
    "unauthenticated": errors.LoginError,
    "unimplemented": errors.UnsupportedError,
}
_CODE_BY_HTTP_STATUS = {
    401: "unauthenticated",
    403: "permission_denied",
    **dict.fromkeys((404, 405, 415), "unimplemented"),
    **dict.fromkeys((429, 502, 503, 504), "unavailable"),
}


class Failure:
    """`code` is that of the Connect protocol. Only a member sends `details`.

    A `diagnosis` names the mistake in the client's settings that explains the failure.
    """

    def __init__(
        self,
        code: str,
        message: str,
        details: pb.ErrorDetails | None = None,
        diagnosis: errors.KeelError | None = None,
    ) -> None:
        self.message, self.details, self.diagnosis = message or code, details, diagnosis
        if details is None:
            self.retry, self.effect = Retry.AT_OTHER_MEMBER, Effect.MAYBE
            self.may_last = code not in ("unavailable", "deadline_exceeded", "canceled")
            self.error_type = _ERROR_BY_CODE.get(code, errors.UnavailableError)
            return
        self.retry = Retry(details.retry) if details.retry in list(Retry) else Retry.NEVER
        self.effect = Effect(details.effect) if details.effect in list(Effect) else Effect.MAYBE
        self.may_last = code in ("unknown", "internal")
        self.error_type = ERROR_BY_KIND.get(details.kind, errors.KeelError)
        if self.retry is Retry.AFTER_LOGIN or details.reason in ("AuthFailed", "TooManyLogins"):
            self.error_type = errors.LoginError
        if details.explanation:
            self.message += ": " + details.explanation

    @property
    def is_from_member(self) -> bool:
        return self.details is not None

    def to_error(self, message: str = "") -> errors.KeelError:
        details = self.details or pb.ErrorDetails()
        return self.error_type(
            message or self.message,
            reason=details.reason,
            key=decode_key(details.key),
            index=details.index,
        )

    def __str__(self) -> str:
        return self.message


def read_error(error: Any) -> Failure:
    """Reads an error of the Connect protocol."""
    details = None
    for each in error.get("details", ()):
        if each["type"] == "keel.api.ErrorDetails":
            details = pb.ErrorDetails.FromString(base64.b64decode(each.get("value", "") + "=="))
    return Failure(error["code"].lower(), str(error.get("message", "")), details)


def explain_response(address: Address, status: int, body: bytes) -> Failure:
    """Reads a response that has no reply. It may come from a proxy, or from another server."""
    text = body.decode(errors="replace").strip()
    try:
        return read_error(json.loads(text))
    except (ValueError, LookupError, TypeError, AttributeError):
        code, text = (
            _CODE_BY_HTTP_STATUS.get(status, "unknown"),
            f"HTTP status {status}: {text:.300}",
        )
    if status == HTTPStatus.UPGRADE_REQUIRED:
        needs_tls = errors.TlsError(f"{address} needs TLS: use https:// and give its CA ({text})")
        return Failure("unavailable", str(needs_tls), diagnosis=needs_tls)
    if code != "unimplemented":
        return Failure(code, text)
    diagnosis = errors.UnsupportedError(
        "the server is not Keel: if it is etcd, use etcd's own client; if it is a proxy, "
        "let it forward the services keel.api.* and etcdserverpb.* over HTTP/1.1 "
        f"({address}: {text})"
    )
    return Failure(code, str(diagnosis), diagnosis=diagnosis)
