"""With LANGGRAPH_STRICT_MSGPACK, a graph loads the classes of its state, and no others."""

import asyncio
import os
from typing import Any

import pytest
from features import chain
from langchain_core.messages import AIMessage, ToolMessage
from langchain_core.tools import tool
from langgraph.graph import MessagesState
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, interrupt
from pydantic import BaseModel

import runlog
from runlog.langgraph import durable_tools, invoke
from stage import Stage, resume_input


class Cart(BaseModel):
    euros: int


class Undeclared(BaseModel):
    pass


class Shop(MessagesState):
    from_node: Cart
    from_tool: Cart
    other: Any


def begin(_: Shop) -> Any:
    calls = [{"id": name, "name": name, "args": {}} for name in ("load", "confirm")]
    return {"from_node": Cart(euros=1), "other": Undeclared(), "messages": [AIMessage("", tool_calls=calls)]}


@tool
def load() -> Command[Any]:
    """Loads the cart."""
    return Command(update={"from_tool": Cart(euros=2), "messages": [ToolMessage("loaded", tool_call_id="load")]})


@tool
def confirm() -> str:
    """Asks."""
    return str(interrupt("Order?"))


def report(state: Shop) -> Any:
    return {"messages": [("ai", " ".join(type(state[key]).__name__ for key in ("from_node", "from_tool", "other")))]}


async def agent(run: runlog.Run) -> None:
    shop = chain(begin, ToolNode([load, confirm], awrap_tool_call=durable_tools()), report, state=Shop).compile()
    shapes = {"graph": shop, "copy": shop.with_config(tags=["shop"])}

    async def delegate(state: MessagesState) -> Any:
        return await shapes["graph"].ainvoke(state)

    await invoke(run, shapes.get(os.environ["SHAPE"]) or chain(delegate).compile())


@pytest.mark.parametrize("shape", [pytest.param("graph", marks=pytest.mark.short), "copy", "unlisted subgraph"])
async def test_objects_after_an_approval(stage: Stage, shape: str) -> None:
    async def turn(input: Any) -> str:
        host = stage.spawn(agent, await stage.ask(input), LANGGRAPH_STRICT_MSGPACK="true", SHAPE=shape)
        return (await asyncio.to_thread(host.communicate))[0].strip()

    assert await turn("Order") == "waiting"
    assert await turn(resume_input(*await stage.interrupts(), True)) == "completed"
    assert (await stage.contents())[-1] == "Cart Cart dict"
