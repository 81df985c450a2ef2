"""Runs random programs of reads and writes in one Transact of each library, and compares them with SQLite. --seed chooses them."""

import collections
import contextlib
import itertools
import json
import random

import pytest

from tests.support.cluster import STEADY_LEADER
from tests.support.settings import OPTIONS
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import CallError, await_reply, for_each
from tests.system.clients.model import Generator, Model, Refusal

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
PROGRAMS = 120
ROUNDS, PROGRAMS_AT_ONCE = 25, 6
TIMEOUT_MS = 600_000  # Conflicts must not end a transaction on a busy machine.


def make_generator(gateway, prefix):
    """Also creates the tables of its model."""
    print(f"seed {OPTIONS.seed}")
    model = Model(prefix)
    for table, indexes in model.indexes.items():
        gateway.post("keel/tables/create", name=table, indexes=[{"fields": list(index), "unique": unique} for index, unique in indexes.items()])
    return Generator(model, random.Random(f"{OPTIONS.seed} {prefix}"))


def await_outcome(future):
    """Returns the results of a program, or its error."""
    try:
        return await_reply(future)["results"]
    except CallError as error:
        return error


def agrees(outcome, predicted):
    return isinstance(outcome, CallError) and str(predicted) in outcome.message if isinstance(predicted, Refusal) else outcome == predicted


def check_outcome(program, outcome, predicted):
    if agrees(outcome, predicted):
        return
    if isinstance(outcome, list) and isinstance(predicted, list):
        place = next(place for place, (one, other) in enumerate(zip(outcome, predicted, strict=True)) if one != other)
        program, outcome, predicted = program[:place + 1], outcome[place], predicted[place]
    raise AssertionError("\n".join(["after these steps", *map(json.dumps, program), f"got  {outcome}", f"want {predicted}"]))


def check_store(gateway, model):
    for prefix in (f"{model.prefix}k/", *(f"{table}/" for table in model.indexes)):
        parse = str if prefix.endswith("k/") else json.loads
        stored = {key.decode(): parse(value.decode()) for key, value in gateway.list(prefix).items()}
        assert stored == {key: parse(value) for key, value in model.sql("SELECT * FROM store WHERE key GLOB ?", prefix + "*")}
    for table in model.indexes:
        assert not gateway.post("keel/tables/verify", name=table).get("problems")


def run_alone(client, gateway, model, program):
    """Returns whether the program was committed."""
    predicted = model.predict(program)
    check_outcome(program, await_outcome(client.send("steps", program=program)), predicted)
    if not isinstance(predicted, Refusal):
        model.commit(program)
    check_store(gateway, model)
    return not isinstance(predicted, Refusal)


def test_random_programs_agree_with_sqlite(cluster, drivers):
    gateway = Gateway(cluster.members[0].endpoint)

    def run(driver):
        generator = make_generator(gateway, f"{driver.name}/")
        with driver.connect(gateway.endpoint) as client:
            programs = (generator.make_program(generator.random.randint(1, 24)) for _ in range(PROGRAMS))
            counts = collections.Counter(run_alone(client, gateway, generator.model, program) for program in programs)
        assert counts[True] > counts[False] > 0, "most programs must be committed, and some refused"
    for_each(drivers, run)


def test_a_program_may_have_a_thousand_operations(cluster, drivers):
    gateway = Gateway(cluster.members[0].endpoint)

    def run(driver):
        generator = make_generator(gateway, f"{driver.name}/")
        with driver.connect(gateway.endpoint, timeout_ms=TIMEOUT_MS) as client:
            assert run_alone(client, gateway, generator.model, generator.make_program(1000, read_share=0.05, refusal_share=0))
    for_each(drivers, run)


def run_together(clients, gateway, model, programs):
    """Sends the programs at once, and replays them in the order of their commits.

    A program that writes also inserts a row into the table `log`. That causes no conflict, and the row's number tells the order.
    Any other program, and any refusal, must fit one of the states between the commits."""
    def with_log(place, program):
        writes = any(step["do"] in Generator.WRITES for step in program)
        return program + [{"do": "insert", "table": "log", "row": {"place": place}}] * writes
    futures = [next(clients).send("steps", program=with_log(place, program)) for place, program in enumerate(programs)]
    outcomes = {place: outcome if isinstance(outcome, CallError) else outcome[:len(programs[place])]
                for place, outcome in enumerate(map(await_outcome, futures))}
    log = gateway.list("log/")
    gateway.commit(dict.fromkeys(log))
    commits = [(place, outcomes.pop(place)) for place in (json.loads(row)["place"] for row in log.values())]

    def leave_unexplained():
        return {place: outcome for place, outcome in outcomes.items() if not agrees(outcome, model.predict(programs[place]))}
    for place, outcome in commits:
        outcomes = leave_unexplained()
        check_outcome(programs[place], outcome, model.predict(programs[place]))
        model.commit(programs[place])
    for place, outcome in leave_unexplained().items():
        check_outcome(programs[place], outcome, model.predict(programs[place]))
    check_store(gateway, model)


@contextlib.contextmanager
def share_tables(cluster, drivers):
    """Yields a generator, and a function that runs programs together, with the clients of all drivers in turn."""
    gateway = Gateway(cluster.members[0].endpoint)
    gateway.post("keel/tables/create", name="log")
    generator = make_generator(gateway, "")
    with contextlib.ExitStack() as stack:
        clients = itertools.cycle([stack.enter_context(driver.connect(gateway.endpoint, timeout_ms=TIMEOUT_MS)) for driver in drivers])
        yield generator, lambda programs: run_together(clients, gateway, generator.model, programs)


def test_concurrent_programs_are_serializable(cluster, drivers):
    with share_tables(cluster, drivers) as (generator, run):
        for _ in range(ROUNDS * len(drivers)):
            run([generator.make_program(generator.random.randint(2, 10)) for _ in range(PROGRAMS_AT_ONCE)])


def test_a_query_of_short_keys_allows_no_write_skew(cluster, drivers):
    """Each program finds the row with the highest value, and then raises its own row above it. So each commit changes both the key
    and the revision in the query's result. These two changes once cancelled each other in the digest if the key was short."""
    highest, values = {"do": "query", "table": "t", "equal": {}, "order_by": "a", "limit": 1, "reverse": True}, itertools.count()
    with share_tables(cluster, drivers) as (_, run):
        run([[{"do": "insert", "table": "t", "id": row_id, "row": {"a": next(values)}} for row_id in "abcdef"]])
        for _ in range(2 * ROUNDS):
            run([[highest, {"do": "update", "table": "t", "id": row_id, "set": {"a": next(values)}, "remove": [], "add": {}}]
                 for row_id in "abcdef"])
