"""Runs keelctl on a pseudo-terminal, as a user sees it."""

import fcntl
import os
import pty
import re
import select
import struct
import subprocess
import termios

from tests.support.cluster import ENVIRONMENT
from tests.system.keelctl.calls import KEELCTL


class Terminal:
    """Runs keelctl on a pseudo-terminal. `shown` is its output so far as plain text."""

    def __init__(self, cluster, *arguments, columns=200):
        self.ours, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 50, columns, 0, 0))
        self.process = subprocess.Popen(  # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
            cluster.client_command(KEELCTL, *arguments), stdin=theirs, stdout=theirs, stderr=theirs, env=ENVIRONMENT,
            start_new_session=True, preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0))
        os.close(theirs)
        self.written = b""
        self.shown = ""

    def __enter__(self):
        return self

    def __exit__(self, kind, value, traceback):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        os.close(self.ours)

    def read(self):
        """Reads more output. Returns False if the program has closed the terminal."""
        assert self.has_output(30), f"the program printed nothing for 30 s: {self.shown!r}"
        try:
            part = os.read(self.ours, 65536)
        except OSError:
            return False
        self.written += part
        text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", self.written.decode(errors="replace"))
        # A carriage return without a line feed starts the line again, so progress output does not
        # belong to the next line.
        self.shown = text.replace("\r\n", "\n").replace("\r", "\n")
        return bool(part)

    def has_output(self, seconds):
        return bool(select.select([self.ours], [], [], seconds)[0])

    def type(self, keys, after, times=1):
        """Types the keys after the text `after` has appeared `times` times."""
        while self.shown.count(after) < times:
            assert self.read(), f"the program exited too early: {self.shown!r}"
        os.write(self.ours, keys)

    def end(self):
        """Waits until the program exits, and returns its exit code."""
        while self.read():
            pass
        return self.process.wait(10)


def on_a_terminal(cluster, *arguments, columns=200):
    """Returns the output of the command on a terminal with this many columns."""
    with Terminal(cluster, *arguments, columns=columns) as terminal:
        terminal.end()
        return terminal.shown
