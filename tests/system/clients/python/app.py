"""The Flask application among the three that tests/system/clients/README.md describes."""

import dataclasses
import http.client
import json
import os
import urllib.request

import flask
from werkzeug.serving import make_server

import keel

SERVICES = "spring", "flask", "go"


@dataclasses.dataclass
class Settings:
    greeting: str
    limit: int


client = keel.Client()
config = client.load_config("shop/", Settings)
resolvers = {name: client.resolve(name) for name in SERVICES}
# The other applications are on this machine, so a proxy from the environment must not be used.
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
app = flask.Flask(__name__)


@app.get("/config")
def show_config():
    current = config.current()
    settings = dataclasses.asdict(current.value)
    return {"service": "flask", **settings, "from_cache": current.from_cache}


@app.get("/instances/<service>")
def list_instances(service):
    resolver = resolvers.get(service) or flask.abort(404)
    return flask.jsonify([instance.address for instance in resolver.instances()])


@app.get("/call/<service>")
def call(service):
    resolver = resolvers.get(service) or flask.abort(404)
    try:
        with opener.open(f"http://{resolver.pick().address}/config", timeout=10) as reply:
            return json.load(reply)
    except keel.NoInstanceError as error:
        return {"error": str(error)}, 503
    except (OSError, ValueError, http.client.HTTPException) as error:
        return {"error": str(error)}, 502


if __name__ == "__main__":
    # The port is open before others can learn of it.
    server = make_server("127.0.0.1", int(os.environ["PORT"]), app, threaded=True)
    with client.register("flask", f"127.0.0.1:{server.port}"):
        server.serve_forever()
