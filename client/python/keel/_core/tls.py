"""Reads the files for TLS, and explains why a member cannot be reached.

gRPC reports most failed handshakes as a closed socket. So `diagnose` repeats the handshake with
Python's own TLS, which tells the reason.
"""

from __future__ import annotations

import logging
import pathlib
import socket
import ssl
from typing import NamedTuple

from .._errors import KeelError, TlsError, UnavailableError
from .._settings import Address, Tls

_log = logging.getLogger("keel")

# The start of an HTTP/2 connection: the preface, and an empty SETTINGS frame.
_GREETING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
# A GOAWAY frame after its length, with the code REFUSED_STREAM. A text with the reason follows.
_REFUSAL = b"\x07" + bytes(12) + b"\x07"
_DIAGNOSIS_TIMEOUT_S = 1.0


class Pems(NamedTuple):
    ca: bytes | None = None
    key: bytes | None = None
    cert: bytes | None = None


def _make_context(tls: Tls) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2"])
    try:
        if tls.ca:
            context.load_verify_locations(tls.ca)
    except OSError as error:
        raise TlsError(f"{tls.ca} has no CA certificate in PEM format: {error}") from None
    try:
        if tls.cert:
            context.load_cert_chain(tls.cert, tls.key, password=lambda: b"")
    except OSError as error:
        raise TlsError(
            f"{tls.cert} and {tls.key} are not a certificate and its unencrypted key: {error}"
        ) from None
    return context


class TlsFiles:
    """The newest valid contents of the files. Any thread may use it."""

    def __init__(self, tls: Tls | None) -> None:
        self._tls = tls or Tls()
        self._pems = Pems()
        self._logged_problem = ""
        if tls is not None:
            self._load()

    def _read_unchecked(self) -> Pems:
        # Without a CA file of the system, gRPC uses the public CAs that it brings along.
        ca = self._tls.ca or ssl.get_default_verify_paths().cafile
        paths = ca, self._tls.key, self._tls.cert
        try:
            pems = Pems(*(pathlib.Path(path).read_bytes() if path else None for path in paths))
        except OSError as error:
            raise TlsError(
                f"cannot read the certificate or key {error.filename}: {error.strerror}"
            ) from None
        # A file that is being overwritten is empty at first, and gRPC would abort the process.
        for path, contents in (self._tls.key, pems.key), (self._tls.cert, pems.cert):
            if contents == b"":
                raise TlsError(f"the certificate or key {path} is empty: want a file in PEM format")
        return pems

    def _load(self) -> None:
        # Python can check only files, and gRPC takes only bytes. So the bytes count as checked
        # if the files had them both before and after the check.
        checked = self._pems
        while (pems := self._read_unchecked()) != checked:
            _make_context(self._tls)
            checked = pems
        self._pems = checked

    def read(self) -> Pems:
        try:
            self._load()
            self._logged_problem = ""
        except TlsError as error:
            # During a rotation, a file may be missing or may not yet match the other.
            if self._logged_problem != str(error):
                self._logged_problem = str(error)
                _log.warning("keeping the previous certificates: %s", error)
        return self._pems


def _greet(address: Address, context: ssl.SSLContext | None) -> bytes:
    """Returns the first bytes with which the server answers the start of HTTP/2."""
    with socket.create_connection((address.host, address.port), _DIAGNOSIS_TIMEOUT_S) as plain:
        if context is None:
            plain.sendall(_GREETING)
            return plain.recv(2048)
        with context.wrap_socket(plain, server_hostname=address.host) as secure:
            # With TLS 1.3, the refusal of our certificate arrives after the handshake. A write
            # could fail first and hide it, and servers send their settings without being greeted.
            return secure.recv(9)


def _speaks(address: Address, has_tls: bool) -> bool:
    """Returns whether the server answers with TLS, or with plain HTTP/2."""
    try:
        if not has_tls:
            return _greet(address, None)[3:4] == b"\x04"
        _greet(address, _make_context(Tls()))
    except OSError as error:
        return isinstance(error, ssl.SSLCertVerificationError)
    return True


def diagnose(address: Address, tls: Tls | None) -> KeelError | None:
    """Returns the reason why no connection works, if it can be found. This blocks."""
    try:
        context = _make_context(tls or Tls()) if address.has_tls else None
        if context is not None and not (tls and tls.ca):
            context.load_default_certs()
        answer = _greet(address, context)
        if answer[3:].startswith(_REFUSAL):
            reason = answer[3 + len(_REFUSAL) :].decode(errors="replace")
            return UnavailableError(f"{address}: {reason}")
        if address.has_tls or answer[3:4] == b"\x04":
            return None
    except TlsError as error:
        return error
    except ssl.SSLCertVerificationError as error:
        return TlsError(
            f"the certificate of the server {address} is not trusted ({error.verify_message}): "
            "check the CA file and the host name"
        )
    except socket.gaierror as error:
        return UnavailableError(f"{address}: the host name is unknown ({error.strerror})")
    except (ssl.SSLError, ConnectionResetError, ConnectionAbortedError, BrokenPipeError) as error:
        reason = getattr(error, "reason", None) or ""
        if "ALERT" in reason:
            has_cert = tls is not None and tls.cert
            problem = "refused the client's certificate" if has_cert else "requires a certificate"
            return TlsError(f"the server {address} {problem} ({reason}): check cert and key")
    except OSError as error:
        return UnavailableError(f"{address}: {error.strerror or error}")
    if not _speaks(address, not address.has_tls):
        return UnavailableError(f"{address}: the server is not Keel")
    if address.has_tls:
        return TlsError(f"the server {address} does not speak TLS: use http:// and no certificates")
    return TlsError(f"the server {address} requires TLS: give the client its CA certificate")
