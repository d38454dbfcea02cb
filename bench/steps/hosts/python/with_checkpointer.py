"""The graphs with LangGraph's Postgres checkpointer."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import Any

import graphs
from jobs import Outcome, Turn
from langchain_core.messages import AIMessageChunk
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.postgres.aio import AsyncPostgresSaver
from psycopg import AsyncConnection
from psycopg.rows import DictRow, dict_row
from psycopg_pool import AsyncConnectionPool

CONNECTIONS = 20  # the default of DBOS


async def _invoke(graph: graphs.Graph, input: dict[str, Any], config: RunnableConfig) -> Outcome:
    return graphs.outcome_of(await graph.ainvoke(input, config, durability="sync"))


async def _stream(graph: graphs.Graph, input: dict[str, Any], config: RunnableConfig) -> Outcome:
    """Takes the text from the tokens, as a chat's route would."""
    tokens: list[str] = []
    messages = 0
    async for part in graph.astream(input, config, stream_mode=["messages", "values"], durability="sync", version="v2"):
        if part["type"] == "values":
            messages = len(part["data"]["messages"])
        elif part["type"] == "messages" and isinstance(chunk := part["data"][0], AIMessageChunk):
            tokens.append(chunk.text)
    return {"text": "".join(tokens), "messages": messages}


@asynccontextmanager
async def start(job: str, urls: list[str], clients: int) -> AsyncGenerator[Turn]:
    """Connects to the database with this URL. No node of a graph begins before its checkpoint is stored."""
    (url,) = urls
    graph, run = (graphs.sequence(), _invoke) if job == "graph" else (graphs.agent(), _stream)
    settings = {"autocommit": True, "prepare_threshold": 0, "row_factory": dict_row}
    async with AsyncConnectionPool[AsyncConnection[DictRow]](
        url, min_size=CONNECTIONS, open=False, kwargs=settings
    ) as pool:
        await pool.wait()
        await AsyncPostgresSaver(pool).setup()
        # A checkpointer has one lock for all its queries. So each client gets its own.
        idle = [graph.copy({"checkpointer": AsyncPostgresSaver(pool)}) for _ in range(clients)]

        async def turn(thread: str, question: str) -> Outcome:
            own = idle.pop()
            outcome = await run(own, {"messages": [("user", question)]}, {"configurable": {"thread_id": thread}})
            idle.append(own)
            return outcome

        yield turn
