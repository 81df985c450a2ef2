"""Names the versions of a config, and decides whether a release chooses an instance."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import os
import socket
from collections.abc import Mapping
from typing import Optional

from .._codec import decode
from .._errors import DecodeError, InvalidArgumentError
from .._keys import to_bytes


def name_version(values: Mapping[bytes, bytes]) -> str:
    digest = hashlib.sha256()
    for name, value in sorted(values.items()):
        digest.update(b"%d:%b%d:%b" % (len(name), name, len(value), value))
    return digest.hexdigest()[:12]


def check_labels(labels: Mapping[str, str]) -> dict[str, str]:
    if not isinstance(labels, Mapping) or not all(
        name and isinstance(name, str) and isinstance(value, str) for name, value in labels.items()
    ):
        raise InvalidArgumentError(f'invalid labels {labels!r}: want texts, as in {{"zone": "a"}}')
    return dict(labels)


def _read_labels_variable() -> dict[str, str]:
    text, labels = os.environ.get("KEEL_LABELS", ""), {}
    for pair in filter(str.strip, text.split(",")):
        name, equals, value = pair.partition("=")
        if not name.strip() or not equals:
            raise InvalidArgumentError(f"invalid KEEL_LABELS {text!r}: want zone=a,tier=web")
        labels[name.strip()] = value.strip()
    return labels


def to_json(document: object) -> bytes:
    text = json.dumps(document, separators=(",", ":"), ensure_ascii=False)
    return text.encode(errors="replace")


# Python 3.9 cannot evaluate `X | None`, and the codec evaluates these annotations.
@dataclasses.dataclass
class _Target:
    percent: Optional[int] = None
    labels: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class _Release:
    version: str
    targets: list[_Target] = dataclasses.field(default_factory=list)


class Identity:
    """The name and the labels of this instance."""

    def __init__(self, prefix: bytes, name: str | None, labels: Mapping[str, str] | None) -> None:
        if not isinstance(name, (str, type(None))):
            raise InvalidArgumentError(f"invalid instance {name!r}: want a text")
        self.name = name or os.environ.get("KEEL_INSTANCE") or socket.gethostname()
        self.labels = _read_labels_variable() if labels is None else check_labels(labels)
        self.labels.pop("instance", None)
        digest = hashlib.sha256(prefix + b"\0" + to_bytes(self.name)).digest()
        self.bucket = int.from_bytes(digest[:8], "big") % 100

    def find_candidate(self, release_value: bytes) -> str | None:
        """Returns the version of the release if it chooses this instance."""
        try:
            release = decode(b"", release_value, _Release)
        except DecodeError:
            return None
        labels = {**self.labels, "instance": self.name}
        for target in release.targets:
            if self.bucket < (target.percent or 0) and target.labels.items() <= labels.items():
                return release.version
        return None
