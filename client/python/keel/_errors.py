"""The exceptions, one class for each kind of failure."""

from __future__ import annotations

import copy


class KeelError(Exception):
    """The base of all errors. Only after an `OutcomeUnknownError` may a write have taken effect.

    The message is only for people. These attributes are empty unless the cluster has sent them.

    Attributes:
        reason: The name of the exact error, such as "NotUnique".
        key: The key, row or table that the error is about, or the first 256 bytes of it.
        index: The fields of the violated unique index, separated by commas.
    """

    def __init__(self, *args: object, reason: str = "", key: str = "", index: str = "") -> None:
        super().__init__(*args)
        self.reason, self.key, self.index = reason, key, index


def reword(error: KeelError, message: str) -> KeelError:
    """Returns an error with the same class and attributes."""
    error = copy.copy(error)
    error.args = (message,)
    return error


class UnavailableError(KeelError):
    """The cluster could not be reached in time. Nothing was written."""


class OutcomeUnknownError(KeelError):
    """The write may or may not have taken effect. Read the key to find out."""


class InvalidArgumentError(KeelError, ValueError):
    """The library or the cluster has refused an argument."""


class DecodeError(InvalidArgumentError):
    """A stored value does not have the requested type."""


class ConfigRejectedError(KeelError):
    """A config cannot be loaded, because it is empty, does not fit its type or fails its check."""


class NoInstanceError(KeelError):
    """A service has no instance that could be picked."""


class PermissionDeniedError(KeelError):
    """The user may not do this."""


class LoginError(PermissionDeniedError):
    """The user name or the password is wrong or missing."""


class TlsError(KeelError):
    """A certificate cannot be read, or one side has refused that of the other."""


class CompactedError(KeelError):
    """The cluster no longer has the revision. Read the keys again, and go on from there."""


class ClusterChangedError(KeelError):
    """Another cluster has answered, as after a restore. That ends a watch, a lease or a lock.

    Read the keys and watch again, or take a new lease. Other calls go on with the new cluster.
    """


class CounterOutOfRangeError(KeelError):
    """The counter would leave its bounds or overflow 64 bits."""


class AlreadyExistsError(KeelError):
    """The key of an insert or a `create_only` put exists, or a unique index has a duplicate."""


class NotFoundError(KeelError):
    """The table or the queue does not exist, or the row that was to be changed."""


class NotAsExpectedError(KeelError):
    """A row does not have the values that an update has expected."""


class ClaimLostError(KeelError):
    """The claim of a task has ended, so another worker may have the task."""


class LeaseNotFoundError(KeelError):
    """The lease has expired or was revoked, and with it any lock or leadership."""


class NoSpaceError(KeelError):
    """The store has reached its quota, or a disk is nearly full. Deletions still work."""


class ReadOnlyError(KeelError):
    """An operator has made the cluster read-only, or it is a standby."""


class FencedError(KeelError):
    """Another cluster has taken over from this one. Give the client its endpoints."""


class UnsupportedError(KeelError):
    """The server is not Keel, or the library cannot work in this process."""


class ConflictError(KeelError):
    """Other clients kept changing the keys that a transaction read, until its timeout."""


class WaitTimeoutError(KeelError, TimeoutError):
    """A lock, an election or an index took longer than the caller wanted to wait."""


class ClosedError(KeelError):
    """The object was closed, or belongs to the process from which this one was forked."""
