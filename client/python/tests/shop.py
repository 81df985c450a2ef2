"""A small shop for test_servers.py: a WSGI application, or with `python shop.py FD` an asyncio one.

A request for /NAME takes an order. It replies with its number once a watch has seen the order."""

import asyncio
import socket
import sys

import keel

PATIENT = {"timeout": 120, "connect_timeout": 120}
writer, watcher = keel.Client(**PATIENT), keel.Client(**PATIENT)


def application(environment, start_response):
    # Frameworks such as Django refuse to block if they find a running event loop.
    assert asyncio._get_running_loop() is None
    key = "orders" + environment["PATH_INFO"]
    with watcher.watch(key) as watch:
        writer.put(key, writer.add("count"))
        number = next(watch).entry.value
    start_response("200 OK", [])
    return [number.encode()]


async def serve(listener):
    async def take_order(request, reply):
        key = "orders" + (await request.readuntil(b"\r\n\r\n")).split()[1].decode()
        async with client.watch(key) as watch:
            await client.put(key, await client.add("count"))
            number = (await watch.__anext__()).entry.value
        reply.write(b"HTTP/1.0 200 OK\r\n\r\n" + number.encode())
        reply.close()

    async with keel.AsyncClient(**PATIENT) as client:
        await (await asyncio.start_server(take_order, sock=listener)).serve_forever()


if __name__ == "__main__":
    asyncio.run(serve(socket.socket(fileno=int(sys.argv[1]))))
