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


async def op_query(client, request):
    page = await wait(client.query(keel.Table(request["table"], Order).where(user=request["user"])))
    return {"numbers": [row.id for row in page]}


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


async def op_sell(client, request):
    stock = keel.Table(request["table"])

    async def sell(txn):
        txn.update(stock, 1, add={"count": -1}, min={"count": 0})
        try:
            await wait(txn.get_row(stock, 1))
        except keel.KeelError:
            await wait(client.update(stock, 1, add={"count": 1}))
            return False
        return True

    return {"sold": await wait(client.transact(for_client(sell)))}


async def op_new_order(client, request):
    names = "warehouses", "districts", "customers", "items", "stock", "orders"
    warehouses, districts, customers, items, stock, orders = map(keel.Table, names)
    ids, runs = request["items"], 0

    async def place(txn):
        nonlocal runs
        warehouse, district, customer, goods, counts = await wait(
            txn.read(
                warehouses.select("tax").by_id(1),
                districts.select("tax", "next_order").by_id(1),
                customers.select("discount").by_id(1),
                items.by_ids(ids),
                stock.by_ids(ids),
            )
        )
        runs += 1
        if runs <= request["conflicts"]:
            await wait(client.update(districts, 1, add={"next_order": 1}))
        total = warehouse["tax"] + district["tax"] - customer["discount"]
        for id, item, left in zip(ids, goods, counts):
            total += item["price"]
            txn.update(stock, id, set={"count": left["count"] - 1})
        txn.update(warehouses, 1, add={"orders": 1})
        txn.update(districts, 1, add={"next_order": 1})
        txn.insert(orders, {"total": total}, id=district["next_order"])

    await wait(client.transact(for_client(place)))
    return {"runs": runs}


async def run_program(txn, program):
    inserts = []

    def read(value):
        is_reference = isinstance(value, dict) and value.keys() == {"insert"}
        return inserts[value["insert"]] if is_reference else value

    def show(value):
        numbers = (number for number, each in enumerate(inserts) if each is value)
        return {"insert": next(numbers)} if isinstance(value, keel.Reference) else value

    def convert(function, fields):
        return fields and {name: function(value) for name, value in fields.items()}

    async def run(step):
        do, key, id = step["do"], step.get("key"), read(step.get("id"))
        table = keel.Table(step["table"]) if "table" in step else None
        table = table.select(*step["fields"]) if step.get("fields") else table
        rows = table and table.where(**convert(read, step.get("equal") or {}))
        options = {"reverse": step.get("reverse", False), "limit": step.get("limit") or None}
        if do == "put":
            txn.put(key, step["value"])
        elif do == "delete":
            txn.delete(key)
        elif do == "add":
            txn.add(key, step["delta"])
        elif do == "get":
            return await wait(txn.get(key))
        elif do == "scan":
            return [[e.key, e.value] for e in await wait(txn.scan(step["prefix"], **options))]
        elif do == "insert":
            inserts.append(txn.insert(table, convert(read, step["row"]), id=id))
        elif do == "update":
            changes = {"remove": step.get("remove") or (), "add": step.get("add")}
            changes |= {"set": convert(read, step.get("set")), "expect": step.get("expect")}
            txn.update(table, id, **changes)
        elif do == "delete_row":
            txn.delete_row(table, id)
        elif do == "get_row":
            return convert(show, await wait(txn.get_row(table, id)))
        elif do == "query":
            rows = rows.order_by(step["order_by"]) if step.get("order_by") else rows
            page = await wait(txn.query(rows, **options))
            return [[show(row.id), convert(show, row.value)] for row in page]
        elif do == "count":
            return await wait(txn.count(rows))
        else:
            raise ValueError(f"unknown step {do!r}")

    return [await run(step) for step in program]


async def op_steps(client, request):
    function = for_client(lambda txn: run_program(txn, request["program"]))
    return {"results": await wait(client.transact(function))}


async def op_finish_twice(client, request):
    task = await wait(client.claim(keel.Queue(request["queue"], Shipment)))
    await wait(client.finish(task))
    await wait(client.finish(task))


async def op_work(client, request):
    async def ship(txn, task):
        txn.update(keel.Table(request["table"]), task.body.order, add={"shipped": 1})

    queue, duration_s = keel.Queue(request["queue"], Shipment), request["claim_ms"] / 1000
    objects[request["name"]] = client.work(
        queue, for_client(ship), workers=request["workers"], duration=duration_s
    )
