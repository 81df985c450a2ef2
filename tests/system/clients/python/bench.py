"""Measures the rate and the median of puts or gets, with Keel's client or with python-etcd3."""

import argparse
import asyncio
import json
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

VALUE = b"x" * 100
WARM_UP_S = 1


def run_threads(flags, put, get, begin, end):
    def work(number):
        key, latencies = f"bench/{number}", []
        put(key, VALUE)
        while (sent := time.perf_counter()) < end:
            put(key, VALUE) if flags.op == "put" else get(key)
            if sent >= begin:
                latencies.append(time.perf_counter() - sent)
        return latencies

    with ThreadPoolExecutor(flags.concurrency) as pool:
        return list(pool.map(work, range(flags.concurrency)))


async def run_tasks(flags, client, begin, end):
    async def work(number):
        key, latencies = f"bench/{number}", []
        await client.put(key, VALUE)
        while (sent := time.perf_counter()) < end:
            await (client.put(key, VALUE) if flags.op == "put" else client.get(key, bytes))
            if sent >= begin:
                latencies.append(time.perf_counter() - sent)
        return latencies

    async with client:
        return await asyncio.gather(*map(work, range(flags.concurrency)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--endpoints", required=True)
    parser.add_argument("--library", choices=["keel", "keel-asyncio", "etcd"], default="keel")
    parser.add_argument("--op", choices=["put", "get"], default="put")
    parser.add_argument("--concurrency", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=5)
    flags = parser.parse_args()
    if flags.library == "etcd":
        import etcd3
    else:
        import keel

    begin = time.perf_counter() + WARM_UP_S
    window = begin, begin + flags.seconds
    if flags.library == "etcd":
        host, _, port = flags.endpoints.split(",")[0].rpartition(":")
        client = etcd3.client(host, int(port))
        workers = run_threads(flags, client.put, client.get, *window)
    elif flags.library == "keel":
        with keel.Client(flags.endpoints) as client:
            workers = run_threads(flags, client.put, lambda key: client.get(key, bytes), *window)
    else:
        workers = asyncio.run(run_tasks(flags, keel.AsyncClient(flags.endpoints), *window))
    latencies = [latency for worker in workers for latency in worker]
    result = {
        "library": "python-etcd3" if flags.library == "etcd" else flags.library,
        "rate": round(len(latencies) / flags.seconds, 1),
        "median_ms": round(statistics.median(latencies) * 1000, 3),
    }
    print(json.dumps(result))


if __name__ == "__main__":
    main()
