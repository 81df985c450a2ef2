"""The whole shop on one machine: Keel, two instances of each service, the balancer and monitoring."""

import contextlib
import fcntl
import http.client
import json
import os
import re
import secrets
import shutil
import socket
import threading
import time
import uuid

from .api import Api
from .keel import PERMISSIONS, Cluster, run
from .monitoring import Monitoring
from .processes import ROOT, ShopError, Supervisor, find_tool, wait_for

SHOP = ROOT / "examples/shop"
SERVICES = ("user", "order", "payment", "article", "bank", "operator")
# 2 for the balancer, 2 for monitoring, 15 for each of two clusters, and the rest for instances.
PORTS = 60
# A service ends a request this much earlier than the balancer, so that its log says what was slow.
TIMEOUT_MARGIN_MS = 100
STATUS_WAIT_MS = 5000
# The formats for keelctl render. {ip} leaves out host names, because one that does not resolve would stop all reloads.
HAPROXY_SERVERS = """\
backend {service} from services
  balance %s
  server {id} {ip}:{port} weight {weight}
"""
NGINX_SERVERS = """\
upstream {service} {
  %s
  server {ip}:{port} weight={weight} max_fails=0;
  server 127.0.0.1:1 down;  # nginx refuses an empty list
  keepalive 32;
}
"""
SERVERS_FORMATS = {
    "haproxy": {"round-robin": HAPROXY_SERVERS % "roundrobin", "least-connections": HAPROXY_SERVERS % "leastconn"},
    "nginx": {"round-robin": NGINX_SERVERS % "", "least-connections": NGINX_SERVERS % "least_conn;"}}
TARGETS_FORMAT = '- {targets: ["{address}"], labels: {service: "{service}"}}'


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}\n", end="", flush=True)  # one write, because several threads print


class Shop:
    """`with Shop(options)` starts everything and stops it again. main.py defines the options. `flags` are
    further flags, by service or for "all"."""

    def __init__(self, options, flags=None):
        self.options = options
        self.flags = flags or {}
        self.directory = options.directory.resolve()
        self.certificates = self.directory / "certificates"
        self.ports = list(range(options.port, options.port + PORTS))
        self.http_url = f"http://127.0.0.1:{self.ports[0]}"
        self.https_url = f"https://127.0.0.1:{self.ports[1]}"
        self.instance_ports = iter(self.ports[34:])
        self.addresses = {}
        self.alerts = []
        self.clusters = [Cluster(self, "keel", self.ports[4])]
        self.home = self.clusters[0]
        self.instances = {service: [] for service in SERVICES}
        self.supervisor = self.monitoring = self.agent = self.clerk_password = self.clerk_token = None
        self.cleanup = contextlib.ExitStack()

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self._check_directory()
            self._check_ports()
            self.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            fcntl.flock(stack.enter_context(open(self.directory / "keel-shop.lock", "w", encoding="ascii")), fcntl.LOCK_EX)
            self._prepare_directory()
            self.supervisor = stack.enter_context(contextlib.closing(Supervisor(self.directory, self._on_restart)))
            self.monitoring = stack.enter_context(contextlib.closing(Monitoring(self, self.ports[2:4], self._on_alert)))
            self._start()
            self.cleanup = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.cleanup.close()

    def wipe(self):
        """Deletes the directory, unless it belongs to something else or its shop is running."""
        self._check_directory()
        shutil.rmtree(self.directory, ignore_errors=True)

    def _check_directory(self):
        if not (self.directory / "keel-shop.lock").exists():
            if self.directory.exists() and any(self.directory.iterdir()):
                raise ShopError(f"{self.directory} has files that are not a shop's: choose another --directory")
            return
        with open(self.directory / "keel-shop.lock", encoding="ascii") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise ShopError(f"a shop is running in {self.directory}: stop it, or choose another --directory") from None

    def _check_ports(self):
        for port in self.ports:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    raise ShopError(f"port {port} is in use: stop the other shop, or choose {PORTS} free ports with --port")

    def _prepare_directory(self):
        port_file, password_file = self.directory / "port", self.directory / "clerk-password"
        if not port_file.exists():
            for user in ("root", *PERMISSIONS):
                run(self.options.programs / "keelctl", "cert", f"--dir={self.certificates}", f"--client={user}")
            (self.certificates / "balancer.pem").write_bytes(
                b"".join((self.certificates / name).read_bytes() for name in ("server.pem", "server.key")))
            password_file.write_text(secrets.token_urlsafe(12) + "\n")
            port_file.write_text(str(self.options.port))
        if port_file.read_text() != str(self.options.port):
            raise ShopError(f"the shop in {self.directory} was made with --port {port_file.read_text()}: "
                            "use that port, or delete its data with --wipe")
        self.clerk_password = password_file.read_text().strip()
        for stale in ("servers.conf", "version.conf", "balancer.pid", "targets.yml"):
            (self.directory / stale).unlink(missing_ok=True)

    def _start(self):
        say("starting Keel")
        self.home.start()
        settings = (flag.removeprefix("--").replace("=", " = ", 1) for flag in self.home.client_flags("reports"))
        (self.directory / "reports.conf").write_text("\n".join(["[default]", *settings, ""]))
        self.monitoring.watch(self.home)
        if (self.directory / "keel2").exists():
            self.add_cluster()
        say("starting the services")
        for service in SERVICES * 2:
            self.add_instance(service)
        self._start_agent()
        wait_for(f"the server list is written (see {self.agent.log_path})", (self.directory / "version.conf").exists)
        self._start_balancer()
        self.wait_until_complete()
        self._start_monitoring()
        if not wait_for("the balancer serves the shop", lambda: self.api().expect("GET", "/api/articles"))["items"]:
            wait_for("the shelves are filled", self.fill_shelves)

    def _start_monitoring(self):
        self.monitoring.start()

    def _service_command(self, name, service, flags):
        port = next(self.instance_ports)
        self.addresses[name] = f"127.0.0.1:{port}"
        return [self.options.programs / f"shop-{service}", f"--port={port}", *self.home.client_flags(service),
                f"--timeout_ms={self.options.timeout_ms - TIMEOUT_MARGIN_MS}", *flags,
                *self.flags.get("all", ()), *self.flags.get(service, ())]

    def _start_agent(self):
        """keelctl render writes the lists for the balancer and for Prometheus, and runs the agent."""
        agent = self._service_command("agent", "agent", [
            f"--balancer={self.options.balancer}", f"--balancer_address=127.0.0.1:{self.ports[0]}",
            f"--servers_file={self.directory}/servers.conf", f"--version_file={self.directory}/version.conf",
            f"--pid_file={self.directory}/balancer.pid"])
        self.agent = self.supervisor.start("agent", [
            self.options.programs / "keelctl", "render", *self.home.client_flags("agent"), "--command-timeout=1h",
            f"--service=user,order,payment,article,operator:{self.directory}/servers.conf",
            f"--format={SERVERS_FORMATS[self.options.balancer][self.options.balance]}",
            f"--service={','.join(SERVICES)},agent:{self.directory}/targets.yml", f"--format={TARGETS_FORMAT}",
            # The agent notices new files by itself. If render is killed, the agent must free its port at once.
            "--reload=true", "--", "setpriv", "--pdeathsig", "KILL", *agent])

    def add_instance(self, service, *flags):
        """Only starts the program. It registers itself, and so gets into the server list."""
        own = {"user": [f"--clerk_password_file={self.directory}/clerk-password"],
               "operator": [f"--prometheus={self.monitoring.prometheus}"]}.get(service, [])
        name = f"{service}-{len(self.instances[service]) + 1}"
        self.instances[service].append(self.supervisor.start(name, self._service_command(name, service, [*own, *flags])))
        return self.instances[service][-1]

    def add_cluster(self):
        self.clusters.append(Cluster(self, "keel2", self.ports[19]))
        self.clusters[-1].start()
        self.monitoring.watch(self.clusters[-1])
        return self.clusters[-1]

    def _start_balancer(self):
        variables = {"SHOP_HTTP": f"127.0.0.1:{self.ports[0]}", "SHOP_HTTPS": f"127.0.0.1:{self.ports[1]}",
                     "SHOP_CERTIFICATE_AND_KEY": str(self.certificates / "balancer.pem"), "SHOP_WEB": str(SHOP / "web"),
                     "SHOP_TIMEOUT_MS": str(self.options.timeout_ms),
                     "SHOP_CHECK_TIMEOUT_MS": str(self.options.timeout_ms // 3),
                     "SHOP_WAIT_TIMEOUT_MS": str(self.options.timeout_ms + STATUS_WAIT_MS)}
        if self.options.balancer == "haproxy":
            command = [find_tool("haproxy"), "-W", "-db", "-p", self.directory / "balancer.pid",
                       "-f", SHOP / "balancer/haproxy.cfg", "-f", self.directory / "version.conf", "-f", self.directory / "servers.conf"]
        else:
            template = (SHOP / "balancer/nginx.conf").read_text()
            (self.directory / "nginx.conf").write_text(
                re.sub(r"\$\{(SHOP_\w+)\}", lambda found: variables[found[1]], template))
            command = [find_tool("nginx"), "-p", self.directory, "-c", self.directory / "nginx.conf", "-e", "stderr",
                       "-g", "daemon off;" + (" user root;" if os.geteuid() == 0 else "")]
        self.supervisor.start("balancer", command, variables)

    def fill_shelves(self):
        """Adds the items and articles that the shop does not have yet."""
        contents = json.loads((SHOP / "launcher/contents.json").read_text(encoding="utf-8"))
        clerk = self.clerk()
        existing = clerk.expect("GET", "/api/items")
        for name, item in contents["items"].items():
            if name not in existing:
                clerk.expect("PUT", f"/api/items/{name}", item)
        for name, article in contents["articles"].items():
            if clerk.call("GET", f"/api/articles/{name}").status == 404:
                clerk.expect("PUT", f"/api/articles/{name}", {**article, "version": 0})
        return clerk.expect("GET", "/api/operator/status") and clerk.expect("GET", "/api/payments/ledger")

    def api(self, token=None):
        """Returns a new connection to the balancer."""
        return Api(self.ports[1], self.certificates / "ca.pem", token)

    def clerk(self):
        """Returns a new connection on which the clerk is logged in."""
        if self.clerk_token is None or self.api(self.clerk_token).call("GET", "/api/cart").status == 401:
            login = {"name": "clerk", "password": self.clerk_password}
            self.clerk_token = self.api().expect("POST", "/api/users/login", login)["token"]
        return self.api(self.clerk_token)

    def is_serving(self, process):
        """Returns whether an instance is ready, and keelctl render has listed it."""
        address = self.addresses[process.name]
        if f'"{address}"' not in (self.directory / "targets.yml").read_text():
            return False
        with contextlib.closing(http.client.HTTPConnection(address, timeout=10)) as connection:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200

    def running_instances(self):
        """Returns the agent and all instances that were not stopped for good."""
        return [process for process in [self.agent, *sum(self.instances.values(), [])] if process.is_wanted]

    def wait_until_complete(self):
        """Waits until everything that should run does."""
        for cluster in self.clusters:
            wait_for(f"the cluster {cluster.name} is healthy", cluster.is_healthy)
        for process in self.running_instances():
            wait_for(f"{process.name} serves (see {process.log_path})", lambda each=process: self.is_serving(each))
        wait_for(f"the balancer has loaded the server list (see {self.directory}/balancer.log)", self._is_balancer_current)

    def _is_balancer_current(self):
        reply = self.api().call("GET", "/server-list")
        return reply.status == 200 and reply.body == f"v{(self.directory / 'servers.conf').stat().st_mtime_ns}"

    def report(self, kind, subject):
        """Prints an event and sends it to the operator's page, in the background."""
        say(f"{kind} {subject}")
        event = {"time_ms": int(time.time() * 1000), "kind": kind, "subject": subject}
        path = f"/api/operator/events/{event['time_ms']}-{uuid.uuid4().hex[:8]}"

        def send():
            with contextlib.suppress(ShopError):
                wait_for("the event is stored", lambda: self.supervisor.is_closed.is_set() or self.clerk().expect("PUT", path, event))
        threading.Thread(target=send, daemon=True).start()

    def _on_restart(self, process):
        self.report("restarted", process.name)

    def _on_alert(self, alert):
        self.alerts.append(alert)
        labels = alert["labels"]
        subject = " ".join(labels[name] for name in ("alertname", "of", "queue", "instance") if name in labels)
        self.report(f"alert {alert['status']}", subject)

    def describe(self):
        directory = self.directory.relative_to(ROOT) if self.directory.is_relative_to(ROOT) else self.directory
        return f"""
  The shop             {self.http_url}   or   {self.https_url} (its CA: {directory}/certificates/ca.pem)
  The operator's page  {self.http_url}/operator.html   as clerk, with the password {self.clerk_password}
  Reports in SQL       see docs/guides/reports.md; the login is in {directory}/reports.conf
  Logs and data        {directory}
"""
