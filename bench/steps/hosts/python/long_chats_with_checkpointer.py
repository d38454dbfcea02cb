"""The peer of long-chats.js: `python long_chats_with_checkpointer.py GRAPH DATABASE`.

Each line of its input is `turn THREAD` or `size THREAD`. It responds with a number: of messages, or of stored bytes.
"""

import asyncio
import sys

from langchain_core.messages import AnyMessage, HumanMessage
from langgraph.checkpoint.postgres.aio import AsyncPostgresSaver
from long_chat_graph import builder
from psycopg import AsyncConnection

SIZE = """select
    (select sum(octet_length(checkpoint::text || metadata::text)) from checkpoints where thread_id = %(thread)s)
    + (select sum(octet_length(blob)) from checkpoint_blobs where thread_id = %(thread)s)
    + (select sum(octet_length(blob)) from checkpoint_writes where thread_id = %(thread)s)"""


async def stored_bytes(url: str, thread: str) -> int:
    """Returns the size of a thread's values before PostgreSQL compresses them."""
    async with await AsyncConnection.connect(url) as connection:
        [(size,)] = await (await connection.execute(SIZE, {"thread": thread})).fetchall()
        return int(size)


async def main(name: str, url: str) -> None:
    """Responds until the input ends."""
    async with AsyncPostgresSaver.from_conn_string(url) as saver:
        await saver.setup()
        graph = builder(name).compile(checkpointer=saver)
        for command, thread in map(str.split, sys.stdin):
            if command == "size":
                print(await stored_bytes(url, thread), flush=True)
                continue
            question: list[AnyMessage] = [HumanMessage("Go on.")]
            state = await graph.ainvoke(
                {"messages": question}, {"configurable": {"thread_id": thread}}, durability="sync"
            )
            print(len(state["messages"]), flush=True)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
