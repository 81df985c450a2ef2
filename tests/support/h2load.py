"""Sends the same gRPC request many times with h2load, the load generator of nghttp2."""

import contextlib
import re
import subprocess
import tempfile


@contextlib.contextmanager
def start_h2load(member, path, message, connections, streams, flags):
    """Runs h2load with the encoded `message` until the end of the block."""
    with tempfile.NamedTemporaryFile() as body:
        body.write(b"\0" + len(message).to_bytes(4, "big") + message)
        body.flush()
        command = ["h2load", f"-c{connections}", f"-m{streams}", "-t1", "-d", body.name,
                   "-H", "content-type: application/grpc", "-H", "te: trailers", *flags, member.client_url + path]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            try:
                yield process
            finally:
                process.kill()


def h2load(member, path, message, requests, connections=1, streams=64, reply_bytes_min=0, flags=()):
    """Sends `requests` copies of the encoded `message` and returns the number per second. It raises an
    error unless every request succeeds. h2load takes a gRPC error for a success, and only `reply_bytes_min` reveals it."""
    with start_h2load(member, path, message, connections, streams, [f"-n{requests}", *flags]) as process:
        output = process.communicate(timeout=600 + requests // 1000)[0]
    if f" {requests} succeeded" not in output or int(re.search(r"\((\d+)\) data", output)[1]) < requests * reply_bytes_min:
        raise AssertionError(f"some requests failed:\n{output}")
    return float(re.search(r"finished in .*?, ([\d.]+) req/s", output)[1])
