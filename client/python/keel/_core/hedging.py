"""Decides when a reply is late, and limits the hedges (rules 1 and 3 for silent members)."""

from __future__ import annotations

from .methods import AUTHENTICATE, Method, Reply

DELAY_S_MIN = 0.05
_TOKENS_MAX = 10.0
_TOKENS_PER_REPLY = 0.1
_UPLOAD_S_MAX = 5.0


def stay_s(moves: int) -> float:
    """Returns how long a call or a watch stays with its member after moves without progress."""
    return 0 if moves < 2 else 0.5 * (1 << min(moves - 2, 12))


class Latency:
    """An estimate as in RFC 6298. A reply is late after `delay_s`."""

    def __init__(self, delay_s_min: float) -> None:
        self.delay_s = self._delay_s_min = delay_s_min
        self.sampled_at = float("-inf")
        self._mean_s = self._deviation_s = 0.0

    def sample(self, sent_at: float, now: float) -> None:
        # The requests that waited for one election must not make the client slow to notice the
        # next one. So only one sample counts per round trip, and only up to twice the delay.
        if sent_at < self.sampled_at:
            return
        error_s = min(now - sent_at, 2 * self.delay_s) - self._mean_s
        self._mean_s += error_s / 8
        self._deviation_s += (abs(error_s) - self._deviation_s) / 4
        self.delay_s = max(self._delay_s_min, 2 * (self._mean_s + self._deviation_s))
        self.sampled_at = now


class Hedging:
    def __init__(self) -> None:
        self.reads = Latency(DELAY_S_MIN)
        self._writes = Latency(DELAY_S_MIN)
        self._logins = Latency(5 * DELAY_S_MIN)
        self._tokens = _TOKENS_MAX
        self._byte_s = 4e-6  # the time to upload one byte; at first that of 2 Mbit/s

    def latency_of(self, method: Method[Reply]) -> Latency:
        if method.writes:
            return self._writes
        return self._logins if method is AUTHENTICATE else self.reads

    def note_reply(self, method: Method[Reply], sent_at: float, now: float) -> None:
        if self._tokens < _TOKENS_MAX:
            self._tokens += _TOKENS_PER_REPLY
        if not method.is_long:
            self.latency_of(method).sample(sent_at, now)

    def probe_delay_s(self, now: float) -> float:
        is_writing = now < self._writes.sampled_at + self._writes.delay_s + 1
        return max(self.reads.delay_s, self._writes.delay_s if is_writing else 0)

    def note_upload(self, queued_bytes: int, latency_s: float) -> None:
        # A slow link may let a short burst pass at once, so one sample at most halves the time.
        self._byte_s = max(self._byte_s / 2, latency_s / queued_bytes)

    def upload_s(self, queued_bytes: int) -> float:
        """Returns how long uploads of this total size may delay a probe."""
        return min(_UPLOAD_S_MAX, 2 * queued_bytes * self._byte_s)

    def take_token(self) -> bool:
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True
