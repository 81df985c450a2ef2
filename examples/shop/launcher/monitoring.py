"""Prometheus with the rules of deploy/. The launcher stands in for Alertmanager: it receives the alerts, and
posts each change to the webhooks in Alertmanager's format."""

import datetime
import http.server
import json
import sys
import threading
import time
import urllib.request

from .processes import ROOT, find_tool

WEBHOOK_ATTEMPTS = 6


def post(url, alert):
    body = json.dumps({"version": "4", "status": alert["status"], "alerts": [alert]}).encode()
    for attempt in range(WEBHOOK_ATTEMPTS):
        try:
            with urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json"}), timeout=10):
                return
        except OSError as error:
            print(f"the webhook {url} has failed: {error}", file=sys.stderr, flush=True)
            time.sleep(2 ** attempt)


class Monitoring:
    """`ports` are for Prometheus and for the receiver. `on_alert` gets each alert that begins or ends."""

    def __init__(self, shop, ports, on_alert):
        self.shop = shop
        self.on_alert = on_alert
        self.prometheus, self.receiver = (f"127.0.0.1:{port}" for port in ports)
        self.statuses = {}
        receive, format_pids = self._receive, self._format_pids

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self):  # pylint: disable=invalid-name
                for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"]))):
                    receive(alert)
                self.send_response(200)
                self.end_headers()

            def do_GET(self):  # pylint: disable=invalid-name
                self.send_response(200)
                self.send_header("Content-Type", "text/plain; version=0.0.4")
                self.end_headers()
                self.wfile.write(format_pids().encode())

            def log_message(self, *_):
                pass

        self.server = http.server.HTTPServer(("127.0.0.1", ports[1]), Receiver)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def _receive(self, alert):
        """Prometheus repeats its alerts, and marks one as resolved by an end in the past."""
        has_ended = datetime.datetime.fromisoformat(alert["endsAt"]).timestamp() <= time.time()
        alert["status"] = "resolved" if has_ended else "firing"
        name = json.dumps(alert["labels"], sort_keys=True)
        if self.statuses.get(name, "resolved") == alert["status"]:
            return
        self.statuses[name] = alert["status"]
        self.on_alert(alert)
        for url in self.shop.options.webhook:
            threading.Thread(target=post, args=(url, alert), daemon=True).start()

    def _write(self, name, content):
        """Writes JSON, which is also YAML. The rename keeps Prometheus from reading half a file."""
        path = self.shop.directory / name
        path.with_suffix(".new").write_text(json.dumps(content, indent=2), encoding="utf-8")
        return path.with_suffix(".new").replace(path)

    def _format_pids(self):
        """Returns the process ids of Keel's members as metrics. The operator's page gets all that begin with shop:."""
        return "".join(f'shop:member_pid{{member="{member.name}"}} {member.pid}\n'
                       for cluster in self.shop.clusters for member in cluster.members if member.is_running())

    def watch(self, cluster):
        self._write(f"members-{cluster.name}.json", [
            {"targets": [member.metrics], "labels": {"job": cluster.name, "instance": member.name}} for member in cluster.members])

    def start(self):
        configuration = self._write("prometheus.yml", {
            "global": {"scrape_interval": "1s", "evaluation_interval": "5s"},
            "rule_files": [str(ROOT / "deploy/alerts.yml"), str(ROOT / "deploy/shop_alerts.yml")],
            "alerting": {"alertmanagers": [{"static_configs": [{"targets": [self.receiver]}]}]},
            "scrape_configs": [{"job_name": "keel", "scrape_interval": "2s", "file_sd_configs": [{"files": ["members-*.json"]}]},
                               {"job_name": "launcher", "static_configs": [{"targets": [self.receiver]}]},
                               {"job_name": "shop", "file_sd_configs": [{"files": ["targets.yml"]}]}]})
        self.shop.supervisor.start("prometheus", [
            find_tool("prometheus"), f"--config.file={configuration}", f"--web.listen-address={self.prometheus}",
            f"--storage.tsdb.path={self.shop.directory}/prometheus", "--storage.tsdb.retention.time=1d"])

    def close(self):
        self.server.shutdown()
        self.server.server_close()
