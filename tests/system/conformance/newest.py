"""Downloads the newest releases of clients from other projects, each with the package manager of
its language.

The package managers use their own configuration (`go env GOPROXY`, `pip config`, `npm config`),
so this module names no registry. Every run downloads the clients again into the build directory,
and the package managers verify them. Go checks its modules and its toolchain against the
checksum database. If a download fails, the error NotFetched says how to fix it. The suites never
use an older release instead."""

import json
import os
import pathlib
import re
import shutil
import subprocess

HERE = pathlib.Path(__file__).resolve().parent
FETCH_SECONDS = 600
BUILD_SECONDS = 600

GO_SOURCES = ("main.go", "cases.go", "watches.go", "auth.go")
# Debian 12's release uses import paths from before Go modules.
RENAMED = (
    ("go.etcd.io/etcd/clientv3/concurrency", "go.etcd.io/etcd/client/v3/concurrency"),
    ("go.etcd.io/etcd/clientv3", "go.etcd.io/etcd/client/v3"),
    ("go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes", "go.etcd.io/etcd/api/v3/v3rpc/rpctypes"),
)
GO_CLIENT = "go.etcd.io/etcd/client/v3"
ETCDCTL = "go.etcd.io/etcd/etcdctl/v3"
ETCDUTL = "go.etcd.io/etcd/etcdutl/v3"
ETCD = "go.etcd.io/etcd/server/v3"
# keelctl reproduces the output of this release byte for byte, in every format that it supports.
ETCDCTL_MODEL = "v3.5.9"
GRPCURL = "github.com/fullstorydev/grpcurl"
GRPC = "google.golang.org/grpc"
TOOLCHAIN = "golang.org/toolchain"
# Raise this when a client needs a newer Go.
GO_RELEASE = "go1.27.3"
NODE_PACKAGES = ("etcd3", "@grpc/grpc-js")

HOW_TO_GET = {
    "go": "Go downloads modules from the proxy in `go env GOPROXY` and checks them with "
          "`go env GOSUMDB`; set a proxy that this machine can reach with `go env -w GOPROXY=URL`.",
    "pip": "pip downloads packages from the index in `pip config list`; "
           "set an index that this machine can reach with `pip config set global.index-url URL`.",
    "npm": "npm downloads packages from the registry in `npm config get registry`; "
           "set a registry that this machine can reach with `npm config set registry URL`.",
}


class NotFetched(Exception):
    """A download failed. The message contains the command, its error and what to do."""


def fetch(tool, command, folder, environment=None):
    """Runs a command that needs the registry of `tool`, and returns its output."""
    shown = " ".join(str(word) for word in command)
    try:
        done = subprocess.run(
            [str(word) for word in command], cwd=folder, env=environment, stdin=subprocess.DEVNULL,
            text=True, capture_output=True, timeout=FETCH_SECONDS, check=False,
        )
    except OSError as error:
        raise NotFetched(f"`{shown}`: {error}") from error
    except subprocess.TimeoutExpired as error:
        raise NotFetched(f"`{shown}` took longer than {FETCH_SECONDS} s\n{HOW_TO_GET[tool]}") from error
    if done.returncode != 0:
        end = "\n".join((done.stdout + done.stderr).strip().splitlines()[-6:])
        raise NotFetched(f"`{shown}` failed:\n{end}\n{HOW_TO_GET[tool]}")
    return done.stdout


class Go:
    """The Go of GO_RELEASE. The Go on this machine downloads it through the module proxy."""

    def __init__(self, tools):
        self.tools = pathlib.Path(tools).resolve()
        self.tools.mkdir(parents=True, exist_ok=True)
        self.environment = dict(
            os.environ, GOTOOLCHAIN="local", GO111MODULE="on", GOFLAGS="-modcacherw -buildvcs=false",
            GOPATH=str(self.tools / "gopath"), GOMODCACHE=str(self.tools / "gopath/pkg/mod"),
            GOCACHE=str(self.tools / "gocache"), GOWORK="off", CGO_ENABLED="0",
        )
        self.program, self.release = self.install()

    def install(self):
        old = shutil.which("go") or "/usr/bin/go"

        def ask(*words):
            return fetch("go", [old, *words], self.tools, self.environment)

        if ask("env", "GOSUMDB").strip() == "off":
            raise NotFetched(f"GOSUMDB is off, so the Go toolchain cannot be verified\n{HOW_TO_GET['go']}")
        platform = "-".join(ask("env", "GOOS", "GOARCH").split())
        version = f"v0.0.1-{GO_RELEASE}.{platform}"
        # Go checks the toolchain against the checksum database before it unpacks it, like every
        # module.
        answer = json.loads(ask("mod", "download", "-json", f"{TOOLCHAIN}@{version}"))
        root = pathlib.Path(answer["Dir"])
        make_runnable(root)
        return str(root / "bin/go"), GO_RELEASE

    def fetch(self, folder, *words):
        return fetch("go", [self.program, *words], folder, self.environment)

    def build(self, folder, program, package):
        subprocess.run(
            [self.program, "build", "-mod=mod", "-o", program, package],
            cwd=folder, env=self.environment, timeout=BUILD_SECONDS, check=True,
        )

    def releases(self, program, *modules):
        """Returns the module versions from which `program` was built. The linker stores them in the
        program."""
        listing = subprocess.run(
            [self.program, "version", "-m", program], env=self.environment, text=True, capture_output=True, check=True
        ).stdout
        found = dict(re.findall(r"^\t(?:mod|dep)\t(\S+)\t(\S+)", listing, re.MULTILINE))
        return ", ".join(f"{module} {found[module]}" for module in modules) + f", {self.release}"


def make_runnable(root):
    """Makes an unpacked toolchain usable. Modules contain neither file modes nor go.mod files, but
    a toolchain needs both."""
    for folder in ("bin", "pkg/tool"):
        for path in (root / folder).rglob("*"):
            if path.is_file():
                path.chmod(path.stat().st_mode | 0o111)
    kept = root / "src/_go.mod"
    if kept.exists():
        shutil.copy(kept, root / "src/go.mod")


def module_of_its_own(go, folder):
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    go.fetch(folder, "mod", "init", "conformance")


def copy_go_sources(folder, renamed=RENAMED):
    for name in GO_SOURCES:
        text = (HERE / "go" / name).read_text()
        for old, new in renamed:
            text = text.replace(f'"{old}"', f'"{new}"')
        (folder / name).write_text(text)


def go_client(go, build_dir):
    """Builds the Go suite with the newest client. Returns the program and the versions of its
    modules."""
    folder = build_dir / "go"
    module_of_its_own(go, folder)
    copy_go_sources(folder)
    go.fetch(folder, "get", f"{GO_CLIENT}@latest")
    go.fetch(folder, "get", ".")
    go.build(folder, "suite", ".")
    program = folder / "suite"
    return program, go.releases(program, GO_CLIENT, GRPC)


def build_program(go, build_dir, name, package, *modules, release="latest"):
    """Builds the package `package`. Returns the program and the releases of `modules`."""
    folder = build_dir / f"{name}-{release}"
    module_of_its_own(go, folder)
    go.fetch(folder, "get", f"{package}@{release}")
    go.build(folder, name, package)
    program = folder / name
    return program, go.releases(program, *modules)


def etcdctl(go, build_dir, release="latest"):
    return build_program(go, build_dir, "etcdctl", ETCDCTL, ETCDCTL, release=release)


def etcd(go, build_dir):
    return build_program(go, build_dir, "etcd", ETCD, ETCD)


def grpcurl(go, build_dir):
    return build_program(go, build_dir, "grpcurl", f"{GRPCURL}/cmd/grpcurl", GRPCURL, GRPC)


def python_clients(build_dir, name, packages):
    """Creates a virtual environment with the newest releases of the packages. Returns its interpreter
    and the installed versions."""
    folder = build_dir / name
    # Create the environment again, because pip keeps the installed releases if the index does not
    # respond.
    fetch("pip", ["/usr/bin/python3", "-m", "venv", "--clear", folder], build_dir)
    program = folder / "bin/python"
    fetch("pip", [program, "-m", "pip", "--retries=1", "--timeout=20", "install", "--no-compile", *packages], build_dir)
    listing = fetch("pip", [program, "-m", "pip", "list", "--format=json"], build_dir)
    return program, {each["name"]: each["version"] for each in json.loads(listing)}


def node_client(build_dir):
    """Creates a folder with the newest Node client and the newest grpc-js. Returns the folder and
    the installed versions."""
    folder = build_dir / "node"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    manifest = json.loads((HERE / "node/package.json").read_text())
    manifest["dependencies"] = {name: "latest" for name in NODE_PACKAGES}
    manifest["overrides"] = {"@grpc/grpc-js": "$@grpc/grpc-js"}
    (folder / "package.json").write_text(json.dumps(manifest))
    fetch("npm", [
        "npm", "install", "--prefer-online", "--no-package-lock", "--no-audit", "--no-fund", "--ignore-scripts",
        "--fetch-retries=1", "--fetch-retry-mintimeout=200", "--fetch-retry-maxtimeout=5000", "--fetch-timeout=60000",
    ], folder)
    found = {}
    for name in NODE_PACKAGES:
        found[name] = json.loads((folder / "node_modules" / name / "package.json").read_text())["version"]
    runtime = subprocess.run(["node", "--version"], text=True, capture_output=True, check=True).stdout.strip()
    return folder, ", ".join(f"{name} {version}" for name, version in found.items()) + f", node {runtime}"
