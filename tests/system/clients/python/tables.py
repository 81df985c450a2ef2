"""The driver's requests for tables and queues."""

import dataclasses

from running import IS_ASYNC, objects, run_to_end, wait

import keel


@dataclasses.dataclass
class Order:
    user: str
    item: str


@dataclasses.dataclass
class Shipment:
    order: int


@dataclasses.dataclass
class Address:
    city: str


@dataclasses.dataclass
class Narrow:
    count: int
    address: Address


def for_client(function):
    """Returns an async function in the form that the client calls."""
    return function if IS_ASYNC else lambda *arguments: run_to_end(function(*arguments))


async def op_insert(client, request):
    order = Order(request["user"], request["item"])
    return {"number": await wait(client.insert(keel.Table(request["table"], Order), order))}


async def op_order(client, request):
    orders = keel.Table(request["table"], Order)

    async def write(txn):
        if "most" in request:
            if len(await wait(txn.query(orders.where(user=request["user"])))) >= request["most"]:
                return None
        number = txn.insert(orders, Order(request["user"], request["item"]))
        txn.enqueue(keel.Queue(request["queue"], Shipment), {"order": number})
        return number

    number = await wait(client.transact(for_client(write)))
    return {"number": number and number.value}


async def op_modify(client, request):
    def change(row):
        row.count += 1
        row.address.city = request.get("city", row.address.city)

    await wait(client.modify(keel.Table(request["table"], Narrow), request["row"], change))


async def op_work(client, request):
    async def ship(txn, task):
        txn.update(keel.Table(request["table"]), task.body.order, add={"shipped": 1})

    queue, duration_s = keel.Queue(request["queue"], Shipment), request["claim_ms"] / 1000
    objects[request["name"]] = client.work(
        queue, for_client(ship), workers=request["workers"], duration=duration_s
    )
