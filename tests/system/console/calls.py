"""Uses a member's console through HTTP and through a browser, for the tests and for the screenshots."""

import json
import os
import pathlib
import subprocess
import urllib.error
import urllib.request

from tests.support.browser import browser_command
from tests.support.cluster import Cluster
from tests.support.settings import program_path

HERE = pathlib.Path(__file__).resolve().parent


class ArchivedCluster(Cluster):
    def __init__(self, program, **options):
        super().__init__(program, **options)
        (self.directory / "archive").mkdir()
        self.extra.append(f"--archive={self.directory / 'archive'}")


def send(member, path, request=None, **headers):
    """Returns the status, headers and body of the response."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    body = None if request is None else json.dumps(request).encode()
    try:
        response = urllib.request.urlopen(urllib.request.Request(member.client_url + path, body, headers), timeout=60)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.headers, response.read()


def call(member, path, request=None, **headers):
    status, _, body = send(member, f"/v3/{path}", request or {}, **headers)
    assert status == 200, body.decode()
    return json.loads(body)


def keelctl(cluster, *words):
    program = program_path("keelctl")
    subprocess.run([program, f"--endpoints={cluster.members[0].client_url}", *words], cwd=cluster.directory, check=True, timeout=120,
                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)


def browse(member, script, *arguments, actions=None, environment=None):
    """Runs a script on the member's console, and does the `actions` for which it asks."""
    command = browser_command(HERE / script, HERE / "driver.mjs")
    last = ""
    with subprocess.Popen([*command, member.client_url, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True, env={**os.environ, **(environment or {})}) as browser:
        for line in browser.stdout:
            if line.startswith("ask "):
                action, *words = json.loads(line[4:])
                actions[action](*words)
                print("done", file=browser.stdin, flush=True)
            else:
                print(line, end="", flush=True)
                last = line if line.startswith("FAILED") else last
    assert browser.returncode == 0, last
