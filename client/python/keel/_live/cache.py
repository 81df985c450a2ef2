"""The copy on the local disk, from which a program can start while the cluster is down."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import stat
import tempfile
from typing import Any

from .._errors import InvalidArgumentError
from .._settings import Path
from .callbacks import run_in_thread
from .job import log


class Cache:
    """One file: a line with a checksum, and then JSON. Several processes may share it."""

    def __init__(self, directory: Path | None, kind: str, name: bytes) -> None:
        if directory is None:
            directory = os.environ.get("KEEL_CACHE_DIRECTORY", "")
        if not isinstance(directory, (str, os.PathLike)):
            raise InvalidArgumentError(f"invalid cache_directory {directory!r}: want a path")
        # The program may change its working directory later.
        self._directory = directory and os.path.abspath(directory)
        self._file_name = f"{kind}-{hashlib.sha256(name).hexdigest()[:32]}"
        self._path = os.path.join(self._directory, self._file_name)
        self._saved: object = None  # the document that the file is known to have
        self.has_failed = False  # whether the last write has

    def explain_miss(self) -> str:
        if not self._directory:
            return "there is no cache (set KEEL_CACHE_DIRECTORY to have one)"
        return f"the cache in {self._directory} has no usable copy"

    async def load(self) -> Any:
        """Returns the saved document, or None."""
        try:
            return await run_in_thread(self._read) if self._directory else None
        except FileNotFoundError:
            return None
        except (OSError, ValueError) as error:
            log.warning("ignoring the cache file %s: %s", self._path, error)
            return None

    async def save(self, document: object) -> None:
        """Does nothing if it has just written an equal document."""
        if not self._directory or document == self._saved:
            return
        self._saved = None
        try:
            await run_in_thread(self._write, document)
            self._saved, self.has_failed = document, False
        except (OSError, ValueError) as error:
            if not self.has_failed:
                log.warning("cannot write the cache file %s: %s", self._path, error)
            self.has_failed = True

    def _checksum(self, body: bytes) -> bytes:
        # With the name in it, the file of one config cannot pass for that of another.
        return hashlib.sha256(self._file_name.encode() + body).hexdigest().encode()

    def _read(self) -> Any:
        # Opening a named pipe would block.
        flags = getattr(os, "O_NONBLOCK", 0)
        with open(self._path, "rb", opener=lambda path, mode: os.open(path, mode | flags)) as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                raise ValueError("it is not a regular file")
            if os.name == "posix" and (
                status.st_mode & 0o022 or status.st_uid not in (0, os.geteuid())
            ):
                raise ValueError("other users may write it")
            checksum, _, body = file.read().partition(b"\n")
        if checksum != self._checksum(body):
            raise ValueError("it is damaged")
        return json.loads(body)

    def _write(self, document: object) -> None:
        body = json.dumps(document).encode()
        os.makedirs(self._directory, 0o700, exist_ok=True)
        # mkstemp gives the file the mode 0600.
        descriptor, temporary = tempfile.mkstemp(dir=self._directory, prefix=".new-")
        try:
            with open(descriptor, "wb") as file:
                file.write(self._checksum(body) + b"\n" + body)
                file.flush()
                os.fsync(descriptor)
            os.replace(temporary, self._path)
        except OSError:
            with contextlib.suppress(OSError):
                os.unlink(temporary)
            raise
        if os.name == "posix":
            descriptor = os.open(self._directory, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
