"""Starts an S3 server on the loopback interface: moto, which is light, or SeaweedFS or MinIO, which check signatures.

    with SeaweedFs() as server:
        server.put("folder/name", b"bytes")

Each server has one bucket. Its methods go past the fault proxy, so tests use them to inspect and to damage objects."""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import urllib.parse
from xml.etree import ElementTree

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.adaptive_timeout import wait_for
from tests.support.fetch import fetch, fetch_from_pypi
from tests.support.ports import free_ports

MOTO = ("moto[s3]==5.2.7", "boto3==1.45.10", "botocore==1.45.10", "flask==3.1.3", "flask-cors==6.0.5", "werkzeug==3.1.9")
SEAWEEDFS = "seaweedfs=4.18"
MINIO = "minio-server=2025.01.20.14.49.07"
BUCKET = "backups"
REGION = "eu-test-1"
# Keel's user may not create buckets. Like AWS's secrets, its secret has characters that URLs escape.
USER = Credentials("AKIAKEELUSER", "user/Secret+0f3a9c71d2")
ADMIN = Credentials("AKIAKEELADMIN", "admin/Secret+77b1e4c05a")


def texts(body, tag):
    return [element.text for element in ElementTree.fromstring(body).iterfind(f".//{{*}}{tag}")]


class Server:
    admin = ADMIN
    lists_uploads_by_prefix = True  # otherwise Keel cannot find those of a killed process (docs/reference/archive.md)

    def __init__(self):
        self.port, = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="keel-test-s3-"))
        self.turn = contextlib.nullcontext()
        self.process = None

    def command(self):
        raise NotImplementedError

    def __enter__(self):
        log_path = self.directory / "log"
        try:
            with open(log_path, "wb") as log:
                # The kernel ends the server if the test is killed.
                self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                    ["setpriv", "--pdeathsig=KILL", *self.command()], cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log,
                    stderr=log, env={"PATH": os.environ["PATH"], "HOME": str(self.directory)})
            place = f"<CreateBucketConfiguration><LocationConstraint>{REGION}</LocationConstraint></CreateBucketConfiguration>"
            wait_for("the S3 server creates a bucket", lambda: self.send("PUT", body=place.encode())[0] in (200, 409), 120)
            # SeaweedFS holds the second upload for about 15 s, until it has created its volumes.
            for key in ("ready/1", "ready/2", "ready/3"):
                wait_for("the S3 server stores an object", lambda: self.send("PUT", key, body=b"x" * 4096)[0] == 200, 120)
        except BaseException:
            print(log_path.read_text(encoding="utf-8", errors="replace")[-3000:])
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def forward(self, method, target, headers, body):
        """Sends a request as it is. Returns the status, the headers and the body of the reply."""
        with self.turn, contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)) as connection:
            connection.request(method, target, body or None, headers)
            reply = connection.getresponse()
            return reply.status, {name.lower(): value for name, value in reply.getheaders()}, reply.read()

    def send(self, method, key="", query=None, body=b"", headers=None, bucket=BUCKET):
        """Signs a request as the administrator, and sends it."""
        target = urllib.parse.quote(f"/{bucket}/{key}" if key else f"/{bucket}")
        if query:
            target += "?" + urllib.parse.urlencode(query, quote_via=urllib.parse.quote)
        request = AWSRequest(method, self.url + target, {"content-type": "application/octet-stream", **(headers or {})}, body)
        S3SigV4Auth(self.admin, "s3", REGION).add_auth(request)
        return self.forward(method, target, dict(request.headers), body)

    def call(self, *arguments, **options):
        status, _, body = self.send(*arguments, **options)
        if status >= 300:
            raise AssertionError(f"{arguments}: HTTP {status}: {body[:300]}")
        return body

    def get(self, key):
        return self.call("GET", key)

    def put(self, key, body):
        self.call("PUT", key, body=body)

    def keys(self, prefix):
        found, query = [], {"list-type": "2", "prefix": prefix}
        while True:
            page = self.call("GET", query=query)
            found += texts(page, "Key")
            if texts(page, "IsTruncated") != ["true"]:
                return sorted(found)
            query["continuation-token"], = texts(page, "NextContinuationToken")

    def unfinished(self, prefix):
        """Returns the keys of the multipart uploads that were neither completed nor aborted."""
        return texts(self.call("GET", query={"prefix": prefix, "uploads": ""}), "Key")


def fetch_moto():
    return fetch_from_pypi("moto-" + MOTO[0].partition("==")[2], *MOTO)


class Moto(Server):
    def __init__(self):
        self.packages = fetch_moto()
        super().__init__()
        self.turn = threading.Lock()  # moto does not guard its buckets against parallel requests

    def command(self):
        # -S hides Debian's packages, some of which are too old for moto.
        return ["env", f"PYTHONPATH={self.packages}", sys.executable, "-S", "-m", "moto.server", "--host=127.0.0.1", f"--port={self.port}"]


def find_program(name, package):
    """Takes the program from the PATH, or else from a package of conda-forge."""
    def install(folder):
        if shutil.which("micromamba") is None:
            raise RuntimeError(f"{name} is missing: put it on the PATH, or install micromamba, which fetches {package}")
        return ["micromamba", "create", "--quiet", "--yes", f"--prefix={folder}", "--channel=conda-forge", package]
    return shutil.which(name) or fetch(package.replace("=", "-"), install) / "bin" / name


class MinIo(Server):
    admin = USER  # a second user would need MinIO's own client
    lists_uploads_by_prefix = False

    def __init__(self):
        self.program = find_program("minio", MINIO)
        super().__init__()

    def command(self):
        # With MINIO_UPDATE=off it does not ask its makers for a newer release.
        return ["env", f"MINIO_ROOT_USER={USER.access_key}", f"MINIO_ROOT_PASSWORD={USER.secret_key}", f"MINIO_SITE_REGION={REGION}",
                "MINIO_BROWSER=off", "MINIO_UPDATE=off", self.program, "server", f"--address=127.0.0.1:{self.port}", self.directory / "data"]

    def unfinished(self, prefix):
        """MinIO takes a prefix for a whole key."""
        return [key for key in super().unfinished("") if key.startswith(prefix)]


class SeaweedFs(Server):
    def __init__(self):
        self.program = find_program("weed", SEAWEEDFS)
        super().__init__()
        names = ("s3.port.grpc", *(f"{part}.{port}" for part in ("master", "volume", "filer") for port in ("port", "port.grpc")))
        self.ports = {"s3.port": self.port, **dict(zip(names, free_ports(len(names))))}

    def command(self):
        identities = [{"name": user.access_key, "credentials": [{"accessKey": user.access_key, "secretKey": user.secret_key}],
                       "actions": ["Read", "Write", "List", *more]} for user, more in ((USER, []), (ADMIN, ["Admin"]))]
        (self.directory / "users.json").write_text(json.dumps({"identities": identities}), encoding="ascii")
        return [self.program, "server", f"-dir={self.directory}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
                "-master.volumeSizeLimitMB=1024", "-volume.max=100", "-s3", "-s3.config=users.json", "-s3.port.iceberg=0",
                *(f"-{name}={port}" for name, port in self.ports.items())]

    def __exit__(self, *_):
        super().__exit__()
        # SeaweedFS has no setting for the place of these sockets.
        for port in self.ports.values():
            for path in pathlib.Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                path.unlink()
