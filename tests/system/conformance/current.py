"""Implements `./run conformance --current`: it runs the suites with the newest releases of the
clients, and compares keelctl with the etcdctl release that it follows. It also runs the tests of
etcd and of Kubernetes' storage layer (upstream.py).

The program downloads and builds each client (newest.py) and runs its suite against three members
of --server. At the end it prints a table of the suites and releases, and one line for scripts:

    conformance: suites=N passed=N failed=N not_fetched=N

If a client cannot be downloaded, the run fails, but the other suites still run."""

import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

from tests.system.conformance import newest, upstream

HERE = pathlib.Path(__file__).resolve().parent
MIGRATION = HERE.parent / "migration/migration_suite.py"
SUITE_SECONDS = 400
UPSTREAM_SECONDS = 3600


class Run:
    """Runs the chosen suites one after the other and collects their results."""

    def __init__(self, options):
        self.options = options
        self.build_dir = pathlib.Path(options.build_dir).resolve()
        self.build_dir.mkdir(parents=True, exist_ok=True)
        self.rows = []  # one tuple for each suite: (name, verdict, seconds, releases)
        self.passed = self.failed = self.not_fetched = 0
        self.reasons = {}  # maps each download error to the suites that could not run
        self.made = {}

    def once(self, name, make):
        """Several suites may need the same download. The first one makes it, and if it fails, it
        fails for all of them."""
        if name not in self.made:
            try:
                self.made[name] = make()
            except newest.NotFetched as error:
                self.made[name] = error
        if isinstance(self.made[name], newest.NotFetched):
            raise self.made[name]
        return self.made[name]

    def go(self):
        return self.once("go", lambda: newest.Go(self.options.tools_dir))

    def python(self, package):
        program, found = self.once("python", lambda: newest.python_clients(self.build_dir))
        return program, ", ".join(f"{name} {found[name]}" for name in (package, "grpcio", "protobuf"))

    def suite_go(self):
        program, releases = newest.go_client(self.go(), self.build_dir)
        return ["/usr/bin/python3", HERE / "go_suite.py", "--client", program], {}, releases

    def suite_etcdctl(self):
        program, releases = newest.etcdctl(self.go(), self.build_dir)
        path = f"{program.parent}{os.pathsep}{os.environ['PATH']}"
        return ["/usr/bin/python3", HERE / "etcdctl_suite.py"], {"PATH": path}, releases

    def suite_keelctl(self):
        # This suite needs the etcdctl release whose output keelctl reproduces, not the newest one.
        program, releases = newest.etcdctl(self.go(), self.build_dir, newest.ETCDCTL_MODEL)
        suite = ["/usr/bin/python3", HERE / "keelctl_suite.py", "--keelctl", self.options.keelctl]
        return [*suite, "--etcdctl", program], {}, releases

    def suite_grpcurl(self):
        program, releases = newest.grpcurl(self.go(), self.build_dir)
        return ["/usr/bin/python3", HERE / "grpcurl_suite.py", "--grpcurl", program], {}, releases

    def suite_node(self):
        folder, releases = newest.node_client(self.build_dir)
        return ["/usr/bin/python3", HERE / "node_suite.py", "--client", folder], {}, releases

    def suite_etcd3(self):
        # The generated code of this client dates from 2020. Current protobuf releases accept it
        # only in their pure Python implementation.
        program, releases = self.python("etcd3")
        extra = {"PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"}
        return [program, HERE / "python_suite.py", "--module", "etcd3"], extra, releases

    def suite_pyetcd(self):
        program, releases = self.python("etcd-sdk-python")
        return [program, HERE / "python_suite.py", "--module", "pyetcd"], {}, releases

    def suite_aetcd(self):
        program, releases = self.python("aetcd")
        return [program, HERE / "aetcd_suite.py"], {}, releases

    def suite_etcd3_py(self):
        # The client does not use grpcio, but the code that starts the cluster does.
        program, found = newest.python_clients(self.build_dir, "etcd3-py", ["etcd3-py", "grpcio"])
        return [program, HERE / "etcd3_py_suite.py"], {}, f"etcd3-py {found['etcd3-py']}"

    def suite_sslyze(self):
        program, found = newest.python_clients(self.build_dir, "sslyze", ["sslyze"])
        suite = ["/usr/bin/python3", HERE / "sslyze_suite.py", "--sslyze", program.with_name("sslyze")]
        return suite, {}, f"sslyze {found['sslyze']}"

    def suite_patroni(self):
        # Under root, Patroni runs as the user postgres, who may be unable to read the build directory.
        folder = pathlib.Path(self.once("patroni", lambda: tempfile.TemporaryDirectory(prefix="keel-patroni-")).name)
        folder.chmod(0o755)
        program, found = newest.python_clients(folder, "patroni", ["patroni[etcd3,psycopg2-binary]"])
        suite = ["/usr/bin/python3", HERE / "patroni_suite.py", "--patroni", program.with_name("patroni")]
        return suite, {}, f"patroni {found['patroni']}"

    def suite_migration(self):
        etcd, releases = newest.etcd(self.go(), self.build_dir)
        etcdutl, _ = newest.build_program(self.go(), self.build_dir, "etcdutl", newest.ETCDUTL)
        return ["/usr/bin/python3", MIGRATION, "--etcd", etcd, "--etcdutl", etcdutl, "--keys", "100000"], {}, releases

    def upstream_suite(self, name, package, release, *flags):
        program = upstream.compile_tests(self.go(), package, *flags)
        suite = ["/usr/bin/python3", HERE / "upstream_suite.py", "--name", name, "--program", program]
        return [*suite, "--logs", self.build_dir / "logs" / name], {}, release

    def etcd_suite(self, package):
        server = pathlib.Path(shutil.which(self.options.server) or self.options.server).resolve()
        folder, release = self.once("etcd", lambda: upstream.etcd_tests(self.go(), self.build_dir, server))
        return self.upstream_suite(f"etcd-{package}", folder / package, release, "-tags=e2e")

    def kubernetes_suite(self, package):
        folder, release = self.once("kubernetes", lambda: upstream.kubernetes_tests(self.go(), self.build_dir))
        return self.upstream_suite(f"kubernetes-{package}", folder / package, release)

    def suite_kubernetes_etcd3(self):
        return self.kubernetes_suite("etcd3")

    def suite_kubernetes_cacher(self):
        return self.kubernetes_suite("cacher")

    def suite_etcd_common(self):
        return self.etcd_suite("common")

    def suite_etcd_e2e(self):
        return self.etcd_suite("e2e")

    def judge(self, name):
        print(f"-- {name}: fetching and building", flush=True)
        began = time.monotonic()
        try:
            command, extra, releases = getattr(self, "suite_" + name.replace("-", "_"))()
        except (newest.NotFetched, subprocess.SubprocessError, OSError) as error:
            print(f"-- {name}: not fetched", flush=True)
            self.not_fetched += 1
            self.reasons.setdefault(str(error), []).append(name)
            self.rows.append((name, "NOT FETCHED", time.monotonic() - began, ""))
            return
        print(f"-- {name}: {releases}", flush=True)
        passed, failed = self.run_suite([*command, "--server", self.options.server], extra)
        self.passed += passed
        self.failed += failed
        verdict = f"{passed} passed" if failed == 0 else f"{failed} FAILED"
        self.rows.append((name, verdict, time.monotonic() - began, releases))

    @staticmethod
    def run_suite(command, extra):
        """Prints the output of the suite and returns the numbers of passed and failed cases. A
        suite that prints no summary line counts as failed."""
        passed, failed = 0, 1
        seconds = UPSTREAM_SECONDS if {HERE / "upstream_suite.py", MIGRATION} & set(command) else SUITE_SECONDS
        command = ["timeout", "--kill-after=10", str(seconds), *[str(word) for word in command]]
        with subprocess.Popen(
            command, env=dict(os.environ, PYTHONDONTWRITEBYTECODE="1", **extra), stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        ) as suite:
            for line in suite.stdout:
                print(line, end="", flush=True)
                if match := re.match(r"suite=\S+ passed=(\d+) failed=(\d+)", line):
                    passed, failed = int(match[1]), int(match[2])
        if suite.returncode != 0 or passed == 0:
            failed = max(failed, 1)
        return passed, failed

    def close(self):
        print(f"\n{'suite':17} {'result':12} {'seconds':>7}  releases")
        for name, verdict, seconds, releases in self.rows:
            print(f"{name:17} {verdict:12} {seconds:7.0f}  {releases}")
        for reason, names in self.reasons.items():
            print(f"\nNOT FETCHED, so these suites did not run: {', '.join(names)}\n{reason}")
        print(f"conformance: suites={len(self.rows)} passed={self.passed} failed={self.failed} "
              f"not_fetched={self.not_fetched}")
        return 0 if self.rows and not self.failed and not self.not_fetched else 1


def main():
    names = [name.removeprefix("suite_").replace("_", "-") for name in vars(Run) if name.startswith("suite_")]
    parser = argparse.ArgumentParser(description="Run the conformance suites with the newest clients.")
    parser.add_argument("--server", default="build/bin/keeld", help="server program to test (may be etcd)")
    parser.add_argument("--keelctl", default="build/bin/keelctl", help="path of keelctl, which is compared with etcdctl")
    parser.add_argument("--build-dir", default="build/conformance/current", help="directory in which clients are built")
    parser.add_argument("--tools-dir", default="build/tools", help="directory for the Go toolchain and modules")
    parser.add_argument("--only", action="append", choices=names, help="run only this suite; may be repeated")
    run = Run(parser.parse_args())
    for name in names:
        if not run.options.only or name in run.options.only:
            run.judge(name)
    return run.close()


if __name__ == "__main__":
    sys.exit(main())
