"""Sends the same gRPC request many times with h2load, the load generator of nghttp2."""

import re
import subprocess
import tempfile


def h2load(member, path, message, requests, connections=1, streams=64, reply_bytes_min=0, flags=()):
    """Sends `requests` copies of the encoded `message` and returns the number per second. It raises an
    error unless every request succeeds. h2load takes a gRPC error for a success, and only `reply_bytes_min` reveals it."""
    with tempfile.NamedTemporaryFile() as body:
        body.write(b"\0" + len(message).to_bytes(4, "big") + message)
        body.flush()
        result = subprocess.run(
            ["h2load", f"-n{requests}", f"-c{connections}", f"-m{streams}", "-t1", "-d", body.name,
             "-H", "content-type: application/grpc", "-H", "te: trailers", *flags, member.client_url + path],
            capture_output=True, text=True, timeout=600 + requests // 1000, check=True)
    reply_bytes = int(re.search(r"\((\d+)\) data", result.stdout)[1])
    if f" {requests} succeeded" not in result.stdout or reply_bytes < requests * reply_bytes_min:
        raise AssertionError(f"some requests failed:\n{result.stdout}")
    return float(re.search(r"finished in .*?, ([\d.]+) req/s", result.stdout)[1])
