"""A timeout for tests that wait for servers on a machine that may be slow or overloaded."""

import os
import pathlib
import subprocess
import tempfile
import time

STEPS = 20
BETWEEN_SYNCS_S = 0.25
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 0.2


class AdaptiveTimeout:
    """The caller polls `is_over` while it waits. The time between two polls counts only up to a
    twentieth of the timeout, because a longer pause means that the machine did not run this
    process. The timeout also syncs a file now and then, and a slow sync counts no more than that
    either. So a slow machine gets more time, but an event that never happens still ends in a
    timeout."""

    def __init__(self, seconds):
        self.left = seconds
        self.step_max = seconds / STEPS
        self.until_sync = BETWEEN_SYNCS_S
        self.last = time.monotonic()

    def is_over(self):
        if self.until_sync <= 0:
            self.until_sync = BETWEEN_SYNCS_S
            sync_disk()
        now = time.monotonic()
        self.count(now - self.last)
        self.last = now
        return self.left <= 0

    def count(self, seconds):
        counted = min(seconds, self.step_max)
        self.left -= counted
        self.until_sync -= counted


def sync_disk():
    path = pathlib.Path(tempfile.gettempdir()) / f"keel-test-patience.{os.getpid()}"
    try:
        with open(path, "wb") as file:
            file.write(b"p")
            file.flush()
            os.fdatasync(file.fileno())
        path.unlink()
    except OSError:
        pass  # if the disk fails, the servers report the error


def wait_for(what, condition, timeout_s=30.0, pause_s=None):
    """Calls `condition` until it returns a true value, and returns that value. Replies of a server
    may be incomplete while it starts, so an exception only ends up in the error message of a timeout.
    Without `pause_s` the pauses grow with the wait, because many conditions start a program.
    """
    timeout = AdaptiveTimeout(timeout_s)
    began = time.monotonic()
    reason = ""
    while True:
        try:
            result = condition()
            if result:
                return result
        except (subprocess.SubprocessError, OSError, ValueError, LookupError) as error:
            reason = f" (last error: {error!r})"
        if timeout.is_over():
            raise AssertionError(f"timed out after {timeout_s} s waiting for this: {what}{reason}")
        growing_s = min(max((time.monotonic() - began) / 10, PAUSE_S_MIN), PAUSE_S_MAX)
        time.sleep(growing_s if pause_s is None else pause_s)


def wait_for_end(process, timeout_s, pause_s=0.02):
    """Waits for a process. Returns its exit code, or None if the timeout expires first."""
    timeout = AdaptiveTimeout(timeout_s)
    while process.poll() is None and not timeout.is_over():
        time.sleep(pause_s)
    return process.poll()
