"""Reads the files for TLS, and explains a failed handshake."""

from __future__ import annotations

import logging
import pathlib
import socket
import ssl

from .._errors import TlsError
from .._settings import Address, Tls
from . import fork

_log = logging.getLogger("keel")


def _make_context(tls: Tls) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # The first name tells a member that we are no proxy, so that our certificate may name a user.
    context.set_alpn_protocols(["keel-http/1.1", "http/1.1"])
    context.hostname_checks_common_name = False
    # The CA file may have an intermediate CA. Python 3.9 lacks this flag.
    context.verify_flags |= getattr(ssl, "VERIFY_X509_PARTIAL_CHAIN", 0)
    try:
        if tls.ca:
            context.load_verify_locations(tls.ca)
        else:
            context.load_default_certs()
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

    _context: ssl.SSLContext

    def __init__(self, tls: Tls | None) -> None:
        self.tls = tls or Tls()
        self._contents: list[bytes] | None = None
        self._logged_problem = ""
        if tls is not None:
            self._load()

    def _load(self) -> None:
        paths = filter(None, (self.tls.ca, self.tls.key, self.tls.cert))
        try:
            contents = [pathlib.Path(path).read_bytes() for path in paths]
        except OSError as error:
            raise TlsError(
                f"cannot read the certificate or key {error.filename}: {error.strerror}"
            ) from None
        # gevent replaces the class, and a context that is older than its patch no longer works.
        if contents != self._contents or not isinstance(self._context, ssl.SSLContext):
            with fork.lock:
                self._context, self._contents = _make_context(self.tls), contents

    def read(self) -> ssl.SSLContext:
        try:
            self._load()
            self._logged_problem = ""
        except TlsError as error:
            if not isinstance(self._context, ssl.SSLContext):
                raise TlsError(f"gevent has patched ssl, so TLS must start anew: {error}") from None
            # During a rotation, a file may be missing or may not yet match the other.
            if self._logged_problem != str(error):
                self._logged_problem = str(error)
                _log.warning("keeping the previous certificates: %s", error)
        return self._context

    def wrap(self, connection: socket.socket, address: Address) -> ssl.SSLSocket:
        return self.read().wrap_socket(
            connection, server_hostname=address.host, do_handshake_on_connect=False
        )


def explain_tls(address: Address, files: TlsFiles, error: OSError) -> TlsError | None:
    """Returns the mistake in the settings that an error of a new connection shows, if any."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return TlsError(
            f"the certificate of the server {address} is not trusted ({error.verify_message}): "
            "check the CA file and the host name"
        )
    reason = getattr(error, "reason", None) or ""
    if "ALERT" in reason:
        problem = "refused the client's" if files.tls.cert else "requires a"
        return TlsError(
            f"the server {address} {problem} certificate ({reason}): check cert and key"
        )
    if reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG"):
        return TlsError(f"the server {address} does not speak TLS: use http:// and no certificates")
    return None
