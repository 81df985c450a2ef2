"""The driver of the Python client; tests/system/clients/README.md describes its protocol.

Each operation is written once, as a coroutine. With the blocking client no call returns anything
to wait for, so a thread can run that coroutine to its end without an event loop.
"""

import asyncio
import dataclasses
import json
import operator
import os
import pathlib
import sys
import threading
import time

import tables
from google.protobuf.duration_pb2 import Duration
from running import IS_ASYNC, iterate, objects, run_to_end, start, wait
from samples import SAMPLES

import keel

KINDS = {
    keel.UnavailableError: "unavailable",
    keel.OutcomeUnknownError: "outcome_unknown",
    keel.InvalidArgumentError: "invalid_argument",
    keel.PermissionDeniedError: "denied",
    keel.TlsError: "tls",
    keel.CompactedError: "compacted",
    keel.ClusterChangedError: "cluster_changed",
    keel.CounterOutOfRangeError: "out_of_range",
    keel.AlreadyExistsError: "already_exists",
    keel.LeaseNotFoundError: "lease_not_found",
    keel.NotFoundError: "not_found",
    keel.NotAsExpectedError: "not_as_expected",
    keel.ClaimLostError: "claim_lost",
    keel.NoSpaceError: "no_space",
    keel.ReadOnlyError: "read_only",
    keel.FencedError: "fenced",
    keel.UnsupportedError: "unsupported",
    keel.ConflictError: "conflict",
    keel.ClosedError: "closed",
}
COMPARISONS = {"=": operator.eq, "!=": operator.ne, "<": operator.lt, ">": operator.gt}
NUMBERS = "create_revision", "mod_revision", "version", "lease", "expires_at_ms"


@dataclasses.dataclass
class Person:
    name: str = ""
    age: int = 0
    tags: list[str] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Database:
    host: str = ""
    port: int = 0


@dataclasses.dataclass
class Settings:
    name: str = ""
    limit: int = 0
    tags: list[str] = dataclasses.field(default_factory=list)
    db: Database = dataclasses.field(default_factory=Database)


TYPES = {"text": str, "int": int, "bytes": bytes, "json": Person, "proto": Duration}

streams = {}  # the names of the streams that may still print, each with a token of its own
output_lock = threading.RLock()


def emit(message):
    with output_lock:
        sys.stdout.write(json.dumps(message) + "\n")
        sys.stdout.flush()


def read(text):
    return bytes.fromhex(text["hex"]) if isinstance(text, dict) else text


def show(data):
    try:
        return None if data is None else data.decode()
    except UnicodeDecodeError:
        return {"hex": data.hex()}


def show_entry(entry):
    if entry is None:
        return None
    numbers = {name: getattr(entry, name) for name in NUMBERS}
    return {"key": show(entry.raw_key), "value": show(entry.raw_value), **numbers}


def show_error(error):
    kind = next((name for each, name in KINDS.items() if isinstance(error, each)), "other")
    details = {name: getattr(error, name, "") for name in ("reason", "key", "index")}
    return {"error": kind, "message": str(error) or repr(error), **details}


def seconds(request, name):
    return request[name] / 1000 if name in request else None


def choose(request, *names):
    return {name: request[name] for name in names if name in request}


def read_keys(request):
    return read(request["key"]) if "key" in request else keel.prefix(read(request["prefix"]))


def open_stream(name):
    """Returns a function that prints a message, unless the stream was closed or replaced."""
    token = streams[name] = object()

    def send(message):
        with output_lock:
            if streams.get(name) is token:
                emit({"stream": name, **message})

    return send


def start_stream(name, items, convert):
    async def pump():
        try:
            async for item in iterate(items):
                send(convert(item))
        except Exception as error:
            send(show_error(error))

    objects[name] = items
    send = open_stream(name)
    start(pump())


async def op_open(_, request):
    options = choose(request, "endpoints", "user", "password", "etcd_locks")
    if files := choose(request, "ca", "cert", "key"):
        options["tls"] = keel.Tls(**files)
    if "timeout_ms" in request:
        options["timeout"] = seconds(request, "timeout_ms")
    objects[request["name"]] = (keel.AsyncClient if IS_ASYNC else keel.Client)(**options)


async def op_close(_, request):
    target = objects[request["name"]]
    with output_lock:
        streams.pop(request["name"], None)
    method = next(
        name for name in ("release", "resign", "revoke", "aclose", "close") if hasattr(target, name)
    )
    await wait(getattr(target, method)())


async def op_get(client, request):
    return {"kv": show_entry(await wait(client.entry(read(request["key"]))))}


async def op_put(client, request):
    options = {"ttl": seconds(request, "ttl_ms"), **choose(request, "lease", "create_only")}
    key, value = read(request["key"]), read(request["value"])
    return {"revision": await wait(client.put(key, value, **options))}


async def op_delete(client, request):
    return {"deleted": await wait(client.delete(read_keys(request)))}


async def op_list(client, request):
    scan = client.scan(
        read(request["prefix"]),
        reverse=request.get("descending", False),
        after=read(request.get("after")),
        **choose(request, "limit", "page_size"),
    )
    return {"kvs": [show_entry(each) async for each in iterate(scan)], "revision": scan.revision}


async def op_add(client, request):
    bounds = choose(request, "min", "max")
    return {"value": await wait(client.add(read(request["key"]), request["delta"], **bounds))}


async def op_ttl(client, request):
    left_s = await wait(client.ttl(read(request["key"])))
    return {"ttl_ms": None if left_s is None else round(left_s * 1000)}


async def op_renew(client, request):
    return {"renewed": await wait(client.renew(read(request["key"]), seconds(request, "ttl_ms")))}


async def op_put_typed(client, request):
    convert = {
        "bytes": lambda text: text.encode() if isinstance(text, str) else read(text),
        "json": lambda fields: Person(**fields),
        "proto": lambda number: Duration(seconds=number),
    }.get(request["type"], lambda same: same)
    await wait(client.put(read(request["key"]), convert(request["value"])))


async def op_get_typed(client, request):
    value = await wait(client.get(read(request["key"]), TYPES[request["type"]]))
    convert = {bytes: show, Person: dataclasses.asdict, Duration: lambda each: each.seconds}
    return {"value": convert.get(type(value), lambda same: same)(value)}


async def op_put_sample(client, request):
    await wait(client.put(request["key"], SAMPLES[request["sample"]][1]))


async def op_get_sample(client, request):
    hint, value = SAMPLES[request["sample"]]
    return {"is_equal": repr(await wait(client.get(request["key"], hint))) == repr(value)}


def read_condition(condition):
    if "held" in condition:
        return objects[condition["held"]].held()
    operand = getattr(keel, condition["target"])(read(condition["key"]))
    return COMPARISONS[condition["is"]](operand, read(condition["to"]))


def read_operations(steps):
    for step in steps:
        if step["op"] == "put":
            yield keel.Put(read(step["key"]), read(step["value"]), ttl=seconds(step, "ttl_ms"))
        elif step["op"] == "add":
            yield keel.Add(read(step["key"]), step["delta"], **choose(step, "min", "max"))
        else:
            yield {"get": keel.Get, "delete": keel.Delete}[step["op"]](read(step["key"]))


async def op_txn(client, request):
    then, otherwise = request.get("then", []), request.get("else", [])
    when = map(read_condition, request.get("if", []))
    done = await wait(
        client.txn(when=when, then=read_operations(then), otherwise=read_operations(otherwise))
    )
    results = []
    for step, result in zip(then if done else otherwise, done.results):
        value = show(result.raw_value) if isinstance(result, keel.Entry) else result
        results.append({"value": value} if step["op"] in ("get", "add") else {})
    return {"succeeded": done.succeeded, "revision": done.revision, "results": results}


async def run_steps(client, txn, steps, run):
    results = []
    for step in steps:
        kind, key, result = step["op"], read(step.get("key")), {}
        if kind == "get":
            result["value"] = show(await wait(txn.get(key, bytes)))
        elif kind == "put":
            txn.put(key, read(step["value"]), ttl=seconds(step, "ttl_ms"))
        elif kind == "delete":
            txn.delete(key)
        elif kind == "add":
            result["value"] = txn.add(key, step["delta"], **choose(step, "min", "max"))
        elif kind == "list":
            options = {"reverse": step.get("descending", False), **choose(step, "limit")}
            entries = await wait(txn.scan(read(step["prefix"]), **options))
            result["values"] = [show(each.raw_value) for each in entries]
        elif kind == "append":
            txn.put(key, (await wait(txn.get(key)) or "") + step["value"])
        elif kind == "interfere":
            if run <= step["runs"]:
                await wait(client.put(key, read(step["value"])))
        else:
            raise RuntimeError("the function has failed")
        results.append(result)
    return results


async def op_transact(client, request):
    runs = 0

    def function(txn):
        nonlocal runs
        runs += 1
        steps = run_steps(client, txn, request["steps"], runs)
        return steps if IS_ASYNC else run_to_end(steps)

    results = await wait(client.transact(function))
    for result in results:
        if isinstance(result.get("value"), keel.Number):
            result["value"] = result["value"].value
    return {"results": results, "runs": runs}


async def op_watch(client, request):
    def convert(event):
        entries = {"kv": show_entry(event.entry), "previous": show_entry(event.previous)}
        return {"events": [{"type": event.type, **entries}]}

    watch = await wait(client.watch(read_keys(request), **choose(request, "start", "previous")))
    start_stream(request["name"], watch, convert)


async def op_lease(client, request):
    lease = objects[request["name"]] = await wait(client.lease(request["ttl_s"]))
    return {"lease": lease.id}


async def op_lock(client, request):
    options = {"ttl": request["ttl_s"], "wait": seconds(request, "wait_ms")}
    try:
        lock = objects[request["name"]] = await wait(client.lock(read(request["lock"]), **options))
    except keel.WaitTimeoutError:
        return {"key": None}
    return {"key": lock.key}


async def op_campaign(client, request):
    name, value = read(request["election"]), read(request["value"])
    won = objects[request["name"]] = await wait(client.campaign(name, value, ttl=request["ttl_s"]))
    return {"key": won.key}


async def op_proclaim(_, request):
    await wait(objects[request["name"]].proclaim(read(request["value"])))


async def op_leader(client, request):
    leader = await wait(client.leader(read(request["election"])))
    return {"value": leader and show(leader.raw_value)}


async def op_observe(client, request):
    observer = client.observe(read(request["election"]))
    start_stream(request["name"], observer, lambda leader: {"leader": show(leader.raw_value)})


async def op_alive(_, request):
    held = objects[request["name"]]
    return {"alive": held.alive, "loss": held.error and show_error(held.error)}


def show_config(config):
    raw = [
        [show(name.encode(errors="surrogateescape")), show(value)]
        for name, value in config.raw.items()
    ]
    flags = {name: getattr(config, name) for name in ("version", "is_candidate", "from_cache")}
    return {"value": dataclasses.asdict(config.value), "raw": raw, **flags}


async def op_load_config(client, request):
    send = open_stream(request["name"])

    def check(settings):
        send({"checked": dataclasses.asdict(settings)})
        if settings.limit == request.get("reject"):
            raise ValueError(request.get("reason", "the limit is not allowed"))
        if settings.name == "check crashes":
            raise RuntimeError("the check has crashed")

    async def note(config):
        send({"config": show_config(config)})
        if config.value.name == "callback crashes":
            raise RuntimeError("the callback has crashed")
        if config.value.name == "callback closes":
            await wait(live.aclose() if IS_ASYNC else live.close())
            send({"closed": True})

    live = objects[request["name"]] = await wait(
        client.load_config(
            read(request["prefix"]),
            Settings,
            check=check,
            on_change=note if IS_ASYNC else lambda config: run_to_end(note(config)),
            **choose(request, "instance", "labels", "cache_directory", "allow_empty"),
            **health_of(request),
        )
    )
    return {"config": show_config(live.current())}


async def op_current(_, request):
    live = objects[request["name"]]
    config, rejected = live.current(), live.rejected
    return {"config": show_config(config), "rejected": rejected and dataclasses.asdict(rejected)}


def health_of(request):
    if "ill_file" not in request:
        return {}

    def read():
        try:
            return pathlib.Path(request["ill_file"]).read_text()
        except FileNotFoundError:
            return None

    def is_healthy():
        while read() == "hang":
            time.sleep(0.05)
        if read() == "throw":
            raise RuntimeError("the database is down")
        return read() is None

    # The event loop must stay free while the function hangs.
    return {"is_healthy": (lambda: asyncio.to_thread(is_healthy)) if IS_ASYNC else is_healthy}


async def op_register(client, request):
    options = choose(request, "weight", "labels") | health_of(request)
    registration = await wait(client.register(request["service"], request["address"], **options))
    objects[request["name"]] = registration


def show_instances(instances):
    return {"instances": [dataclasses.asdict(each) for each in instances]}


async def op_resolve(client, request):
    send = open_stream(request["name"])
    objects[request["name"]] = await wait(
        client.resolve(
            request["service"],
            on_change=lambda instances: send(show_instances(instances)),
            **choose(request, "cache_directory"),
        )
    )
    return await op_instances(client, request)


async def op_instances(_, request):
    resolver = objects[request["name"]]
    is_stale = resolver.is_stale
    return {**show_instances(resolver.instances()), "is_stale": is_stale}


async def op_pick(_, request):
    resolver = objects[request["name"]]

    def pick():
        try:
            method = resolver.pick_round_robin if request.get("round_robin") else resolver.pick
            return method().address
        except keel.NoInstanceError:
            return None

    return {"addresses": [pick() for _ in range(request["count"])]}


async def op_census(_, request):
    return {"tasks": threading.active_count() + (len(asyncio.all_tasks()) if IS_ASYNC else 0)}


async def serve(request):
    try:
        name = "op_" + request["op"]
        reply = await (globals().get(name) or getattr(tables, name))(
            objects.get(request.get("client")), request
        )
    except Exception as error:
        reply = show_error(error)
    emit({"id": request["id"], **(reply or {})})


def read_requests(run):
    for line in sys.stdin.buffer:
        run(start, serve(json.loads(line)))
    os._exit(0)


if __name__ == "__main__":
    if IS_ASYNC:
        loop = asyncio.new_event_loop()
        threading.Thread(target=read_requests, args=[loop.call_soon_threadsafe]).start()
        loop.run_forever()
    else:
        read_requests(lambda function, coroutine: function(coroutine))
