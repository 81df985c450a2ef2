"""The quick start with asyncio."""

import asyncio

import keel


async def main() -> None:
    async with keel.AsyncClient() as client:
        await client.put("greeting", "hello")
        print(await client.get("greeting"))

        async with client.watch("greeting") as watch:
            await client.put("greeting", "good night")
            async for event in watch:
                print(event.value)
                break


asyncio.run(main())
