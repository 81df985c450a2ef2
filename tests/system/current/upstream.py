"""Downloads and builds the tests of etcd and of Kubernetes' storage layer, so that they can run
against keeld (upstream_test.py).

etcd's tests start the program bin/etcd, which becomes a link to keeld. Those that expect the
version of their own release are changed to expect the one that `keeld --version` prints.
Kubernetes' tests start etcd through the package `embed`, which upstream/embed.go replaces."""

import json
import pathlib
import re
import shutil
import subprocess

FILES = pathlib.Path(__file__).with_name("upstream")
ETCD_TESTS = "go.etcd.io/etcd/tests/v3"
APISERVER = "k8s.io/apiserver"
EMBED = "go.etcd.io/etcd/server/v3/embed"
BUILD_SECONDS = 1800
# The places where etcd's tests compare the server's version with their own.
VERSION_CHECKS = {
    "ctl_v3_test.go": "version.Cluster(version.Version)",
    "metrics_test.go": "version.Version",
    "v3_cipher_suite_test.go": "version.Version",
    "v3_curl_maintenance_test.go": "version.Version",
}


def copy_module(go, module, folder):
    """Copies the newest release of `module` to `folder`, and returns the release."""
    answer = json.loads(go.fetch(go.tools, "mod", "download", "-json", f"{module}@latest"))
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(answer["Dir"], folder, copy_function=shutil.copyfile)
    # go.mod points to other folders of the project's repository. Without these lines, Go takes the
    # published modules of the same release.
    manifest = folder / "go.mod"
    manifest.write_text(re.sub(r"^.* => \.\./.*\n", "", manifest.read_text(), flags=re.MULTILINE))
    return answer["Version"]


def compile_go(go, folder, command, program, *arguments):
    subprocess.run(
        [go.program, *command, "-mod=mod", "-ldflags=-s -w", "-o", program, *arguments],
        cwd=folder, env=go.environment, timeout=BUILD_SECONDS, check=True,
    )


def compile_tests(go, package, *flags):
    """Builds the tests of the folder `package`. Returns the program, which is in that folder."""
    program = package / f"{package.name}.test"
    compile_go(go, package, ["test", "-c", "-vet=off"], program, *flags, ".")
    return program


def expect_version_of(server, folder):
    said = subprocess.run([server, "--version"], text=True, capture_output=True, check=True).stdout
    version = re.search(r"etcd Version: (\S+)", said)[1]
    for name, expression in VERSION_CHECKS.items():
        path = folder / "e2e" / name
        text = path.read_text().replace(expression, expression.replace("version.Version", f'"{version}"'))
        path.write_text(text + "\nvar _ = version.Version\n")  # Go refuses an unused import


def etcd_tests(go, build_dir, server):
    """Prepares etcd's tests for `server`. Returns their folder and their release."""
    folder, programs = build_dir / "etcd-tests/tests", build_dir / "etcd-tests/bin"
    release = copy_module(go, ETCD_TESTS, folder)
    expect_version_of(server, folder)
    for name in ("etcdctl", "etcdutl"):
        compile_go(go, folder, ["build"], programs / name, f"go.etcd.io/etcd/{name}/v3")
    (programs / "etcd").unlink(missing_ok=True)
    (programs / "etcd").symlink_to(server)
    return folder, f"{ETCD_TESTS} {release}"


def kubernetes_tests(go, build_dir):
    """Prepares Kubernetes' storage tests. Returns their folder and their release."""
    folder = build_dir / "apiserver"
    release = copy_module(go, APISERVER, folder)
    for path in (folder / "pkg/storage").rglob("*.go"):
        path.write_text(path.read_text().replace(f'"{EMBED}"', f'"{APISERVER}/embed"'))
    (folder / "embed").mkdir()
    shutil.copy(FILES / "embed.go", folder / "embed")
    return folder / "pkg/storage", f"{APISERVER} {release}"
