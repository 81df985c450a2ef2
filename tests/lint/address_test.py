"""Runs `./run release ADDRESS` in a copy of the tree, and follows the steps that it prints."""

import http.server
import os
import re
import shutil
import subprocess
import tarfile
import threading

import pytest

from scripts.packaging.common import go_module
from tests.support.settings import ROOT

ADDRESS = "https://example.com/Shop/store"
MODULE = "example.com/Shop/store/client/go"
COPIED = ("scripts", "client", "deploy", "docs", "examples/bugs", "tests/system/sdk", "tests/system/clients", "tests/bench/shop")
AUTHOR = {f"GIT_{role}_{field}": "test@example.com" for role in ("AUTHOR", "COMMITTER") for field in ("NAME", "EMAIL")}


def shell(folder, command, code=0, **variables):
    done = subprocess.run(["bash", "-ec", command], cwd=folder, env=os.environ | AUTHOR | {"GIT_CONFIG_GLOBAL": os.devnull} | variables,
                          capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.fixture
def clone(tmp_path):
    root = tmp_path / "clone"
    for name in COPIED:
        shutil.copytree(ROOT / name, root / name, ignore=shutil.ignore_patterns("target", "__pycache__"))
    for name in ("run", "CMakeLists.txt", "LICENSE"):
        shutil.copy(ROOT / name, root)
    shell(root, "git init && git add . && git commit -m first")
    return root


def set_address(clone, address):
    assert "Commit them" in shell(clone, f"./run release {address} chart", code=1)
    shell(clone, "git commit --all -m address")


def test_a_bad_address_changes_nothing(clone):
    for address in ("example.com/shop/store", "http://example.com/store", "git@example.com:shop/store.git", "https://example.com",
                    "https://example.com:8443/store", "https://me@example.com/store", "https://example.com/store?tab=1", "https://example/store"):
        assert "want the repository's web page" in shell(clone, f"./run release '{address}' chart", code=2)
    assert "only one address" in shell(clone, f"./run release {ADDRESS} {ADDRESS}", code=2)
    assert shell(clone, "git status --porcelain") == ""


def test_a_release_without_an_address_is_for_local_use(clone):
    assert "for local use" in shell(clone, "./run release chart")
    assert shell(clone, "git status --porcelain --untracked-files=no") == ""


def test_a_second_address_replaces_the_first_and_the_version_can_still_change(clone):
    set_address(clone, "https://example.org/old.git/")
    assert (clone / "client/go/go.mod").read_text().startswith("module example.org/old/client/go\n")
    set_address(clone, ADDRESS)
    shell(clone, "git grep -F example.org/old", code=1)
    shell(clone, f"git grep -E '(^|[ \"`[]){go_module()}($|[^.])'", code=1)
    shell(clone, "./run version 98.76.5 && ./run release chart")
    assert "image: example.com/shop/store:98.76.5\n" in (clone / "deploy/kubernetes/kubeadm/etcd.yaml").read_text()
    with tarfile.open(clone / "build/release/keel-98.76.5.tgz") as chart:
        assert f"\nhome: {ADDRESS}\n".encode() in chart.extractfile("keel/Chart.yaml").read()
        assert b"repository: example.com/shop/store\n" in chart.extractfile("keel/values.yaml").read()


class Host(http.server.BaseHTTPRequestHandler):
    """Tells Go where the repository is, as the web pages of code hosts do."""

    def do_GET(self):  # pylint: disable=invalid-name
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f'<meta name="go-import" content="{ADDRESS.removeprefix("https://")} git {ADDRESS}">'.encode())


def test_go_gets_the_library_after_the_printed_steps(clone, tmp_path):
    set_address(clone, ADDRESS)
    assert shell(clone, "gofmt -l client/go examples tests") == ""
    *git_steps, go_step = re.findall(r"^ +((?:git|go) .*)", shell(clone, f"./run release {ADDRESS} chart"), re.MULTILINE)
    # git takes a folder for the address, and Go takes the library's dependencies from its usual cache.
    to_folder = {"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": f"url.{tmp_path}/host.insteadOf", "GIT_CONFIG_VALUE_0": ADDRESS}
    shell(clone, "\n".join([f"git init --bare {tmp_path}/host", *git_steps]), **to_folder)
    shell(clone / "client/go", "go mod download")
    cache = shell(clone, "go env GOMODCACHE").strip()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Host) as host:
        threading.Thread(target=host.serve_forever, daemon=True).start()
        proxy = f"http://127.0.0.1:{host.server_port}"
        packages = shell(tmp_path, f"mkdir app; cd app; go mod init app; {go_step}; go list -deps {MODULE} {MODULE}/liveconfig",
                         GOPRIVATE="example.com", GOINSECURE="example.com", HTTP_PROXY=proxy, HTTPS_PROXY=proxy, GOSUMDB="off",
                         GOPROXY=f"file://{cache}/cache/download", GOMODCACHE=str(tmp_path / "modules"), GOFLAGS="-modcacherw", **to_folder)
        host.shutdown()
    assert f"{MODULE}/internal/follow" in packages.splitlines()
