"""Runs a web server for a test."""

import contextlib
import os
import signal
import socket
import subprocess


@contextlib.contextmanager
def serve(command, folder, environment):
    """Yields the URL of the server. In its command, FD stands for its listening socket."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        server = subprocess.Popen(
            [word.replace("FD", str(listener.fileno())) for word in command],
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            pass_fds=[listener.fileno()],
            start_new_session=True,
        )
    try:
        yield url
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()
