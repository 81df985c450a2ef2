"""The settings of a client, from its arguments or from keelctl's variables."""

from __future__ import annotations

import os
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import NamedTuple, Union
from urllib.parse import urlsplit

from ._errors import InvalidArgumentError

Duration = Union[float, timedelta]
Path = Union[str, "os.PathLike[str]"]

_DEFAULT_PORT = 2379
# Timers overflow on some systems beyond this time, which is about 46 days.
_WAIT_S_MAX = 4e6
# This many seconds, as nanoseconds, still fit into 64 bits.
_DURATION_S_MAX = 9e9


def to_seconds(duration: Duration, name: str) -> float:
    """Returns a positive duration in seconds."""
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(seconds, (int, float)) or isinstance(seconds, bool) or not seconds > 0:
        raise InvalidArgumentError(
            f"invalid {name} {duration!r}: want a positive number of seconds, or a timedelta"
        )
    return seconds


def to_ms(duration: Duration, name: str) -> int:
    return max(1, round(1000 * min(to_seconds(duration, name), _DURATION_S_MAX)))


def to_timeout(duration: Duration, name: str = "timeout") -> float:
    return min(to_seconds(duration, name), _WAIT_S_MAX)


def to_wait(duration: Duration | None) -> float | None:
    """Converts a time to wait, which may also be zero, or None for no limit."""
    if duration is None:
        return None
    return to_timeout(duration, "time to wait") if duration else 0


class Address(NamedTuple):
    host: str
    port: int
    has_tls: bool

    @classmethod
    def parse(cls, text: str, has_tls: bool) -> Address:
        """Parses an endpoint. `has_tls` applies if it has no scheme."""
        if "@" in str(text):
            raise InvalidArgumentError(
                f"invalid endpoint '...@{str(text).rpartition('@')[2]}': "
                "pass the user and the password separately"
            )
        try:
            url = urlsplit(text if "://" in text else f"{'https' if has_tls else 'http'}://{text}")
            is_bare = not (url.path.strip("/") or url.query or " " in text)
            if url.scheme in ("http", "https") and url.hostname and url.port != 0 and is_bare:
                return cls(url.hostname, url.port or _DEFAULT_PORT, url.scheme == "https")
        except (ValueError, TypeError):
            pass
        raise InvalidArgumentError(
            f"invalid endpoint {text!r}: want HOST:PORT, http://HOST:PORT or https://HOST:PORT"
        )

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Tls:
    """The paths of PEM files for TLS. Each new connection reads them again, so they can rotate.

    Attributes:
        ca: The CAs that may sign the members' certificates; by default the system's.
        cert: This client's certificate, if the cluster requires one.
        key: The private key of `cert`.
    """

    ca: Path | None = None
    cert: Path | None = None
    key: Path | None = None


@dataclass(frozen=True)
class Settings:
    seeds: tuple[Address, ...]
    tls: Tls | None
    user: str
    password: str = field(repr=False)
    timeout_s: float
    connect_timeout_s: float
    discovers: bool
    etcd_locks: bool


def _read_variable(name: str) -> str:
    return os.environ.get(f"KEELCTL_{name}") or os.environ.get(f"ETCDCTL_{name}") or ""


def _read_switch(name: str, default: bool) -> bool:
    text = _read_variable(name)
    if text.lower() not in ("", "1", "t", "true", "0", "f", "false"):
        raise InvalidArgumentError(f"invalid KEELCTL_{name} {text!r}: want true or false")
    return text[0] in "1tT" if text else default


def _read_tls() -> Tls | None:
    if _read_switch("INSECURE_SKIP_TLS_VERIFY", False):
        raise InvalidArgumentError(
            "KEELCTL_INSECURE_SKIP_TLS_VERIFY is set, but this library verifies certificates: "
            "unset it, and set KEELCTL_CACERT"
        )
    files = [_read_variable(name) or None for name in ("CACERT", "CERT", "KEY")]
    return Tls(*files) if any(files) or not _read_switch("INSECURE_TRANSPORT", True) else None


def make_settings(
    endpoints: str | Iterable[str] | None,
    tls: Tls | None,
    user: str | None,
    password: str | None,
    timeout: Duration,
    connect_timeout: Duration,
    discover: bool,
    etcd_locks: bool,
) -> Settings:
    """Checks the arguments of a client. Without endpoints, keelctl's variables fill the gaps."""
    if endpoints is None:
        endpoints = _read_variable("ENDPOINTS") or f"127.0.0.1:{_DEFAULT_PORT}"
        tls = tls or _read_tls()
        if user is None:
            user, password = _read_variable("USER"), password or _read_variable("PASSWORD")
            if not password:
                user, _, password = user.partition(":")
        elif password is None:
            password = _read_variable("PASSWORD")
    if isinstance(endpoints, str):
        # An error must not show a part of a password that has a comma.
        texts = [endpoints] if "@" in endpoints else endpoints.split(",")
        endpoints = [text.strip() for text in texts if text.strip()]
    if not isinstance(tls, (Tls, type(None))):
        raise InvalidArgumentError(f"invalid tls {tls!r}: want keel.Tls(ca, cert, key)")
    seeds = tuple(dict.fromkeys(Address.parse(text, tls is not None) for text in endpoints))
    if not seeds:
        raise InvalidArgumentError("the list of endpoints is empty: name at least one member")
    if tls is not None and bool(tls.cert) != bool(tls.key):
        raise InvalidArgumentError("a client certificate needs both files: set cert and key")
    if user and not password:
        raise InvalidArgumentError(f"the user {user!r} has no password: set one")
    return Settings(
        seeds=seeds,
        tls=tls,
        user=user or "",
        password=password or "",
        timeout_s=to_timeout(timeout),
        connect_timeout_s=to_timeout(connect_timeout, "connect_timeout"),
        discovers=discover,
        etcd_locks=etcd_locks,
    )
