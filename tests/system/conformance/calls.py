"""Calls a cluster through etcdctl and through the JSON gateway."""

import base64
import json
import urllib.error
import urllib.request

# A member with an ECDSA key must accept exactly these cipher suites.
SECURE_SUITES = {
    "ECDHE-ECDSA-AES256-GCM-SHA384",
    "ECDHE-ECDSA-CHACHA20-POLY1305",
    "ECDHE-ECDSA-AES128-GCM-SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_AES_128_GCM_SHA256",
}


def run(cluster, *arguments, fails_with=None, **options):
    """Runs etcdctl and returns its output. `fails_with` is a part of the expected error."""
    done = cluster.etcdctl(*arguments, **options)
    if fails_with is None:
        assert done.returncode == 0, f"{arguments}: {done.stderr}"
        return done.stdout
    assert done.returncode != 0, f"{arguments} succeeded; want the error {fails_with}"
    assert fails_with in done.stderr, f"{arguments}: want {fails_with}, got {done.stderr}"
    return ""


def post(cluster, path, body, token="", member=0):
    """Sends a request to the gateway and returns the HTTP status and the JSON of the response."""
    request = urllib.request.Request(
        f"{cluster.members[member].client_url}/v3/{path}", json.dumps(body).encode(),
        {"Authorization": token} if token else {})
    try:
        with urllib.request.urlopen(request, timeout=20) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def b64(text):
    return base64.b64encode(text.encode()).decode()
