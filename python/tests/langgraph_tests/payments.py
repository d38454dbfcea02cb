"""Agents that ask before they pay. The file `trouble` beside the ledger names the points at which they fail."""

import asyncio
import os
from pathlib import Path
from typing import Any

from graphs import Model, chat, sequence
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_tool_call
from langchain_core.messages import AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import Command, interrupt

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke

YES = {"decisions": [{"type": "approve"}]}
NO = {"decisions": [{"type": "reject", "message": "rejected"}]}
EDIT = {"decisions": [{"type": "edit", "edited_action": {"name": "pay", "args": {"amount": 90}}}]}


def trouble() -> Path:
    return Path(os.environ["LEDGER"]).with_name("trouble")


async def reach(point: str) -> None:
    await ledger.reach(point)
    if trouble().exists() and trouble().read_text() == f"raise at {point}":
        raise ConnectionError("down")
    if trouble().exists() and trouble().read_text() == f"hang at {point}":
        await asyncio.Event().wait()


class Cashier(Model):
    """Calls the tools that the user names. If the user says `receipt`, it calls that tool after their results."""

    async def _astream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> Any:
        point, first, last = self._script(messages)
        results = [message.text for message in messages if message.type == "tool"]
        if messages[-1].type == "tool":
            if "receipt" in messages[0].text and "receipt sent" not in results:
                call: Any = {"name": "receipt", "args": "{}", "id": "pay" if self.reuses_ids else "r1", "index": 0}
                point, last = (
                    "asks for receipt",
                    ChatGenerationChunk(message=AIMessageChunk("", tool_call_chunks=[call])),
                )
            ledger.note(f"{self.label} reads {' + '.join(results)}")
        yield first
        await reach(point)
        yield last


async def effect(name: str) -> None:
    step = runlog.current_step()
    assert step is not None
    ledger.note(f"key of {name} {step.key}")
    await reach(name)


@tool(response_format="content_and_artifact")
async def pay(amount: int = 900) -> tuple[str, int]:
    """Pays."""
    ledger.note(f"amount {amount}")
    await effect("pay")
    return f"paid {amount}", amount


@tool
async def ship() -> str:
    """Ships."""
    await effect("ship")
    return "shipped"


@tool
async def receipt() -> str:
    """Sends a receipt."""
    await effect("receipt")
    return "receipt sent"


def asking(inner: Any) -> Any:
    @tool(inner.name)
    async def asks() -> str:
        """Asks a person first."""
        decision = (interrupt(inner.name) or NO)["decisions"][0]
        if decision["type"] == "reject":
            return "rejected"
        return await inner.ainvoke(decision.get("edited_action", {}).get("args", {}))

    return asks


def with_middleware(model: Model | None = None, **options: Any) -> Any:
    middleware = [HumanInTheLoopMiddleware({"pay": True, "ship": True}), wrap_tool_call(durable_tools(**options))]
    return create_agent(model or Cashier(), [pay, ship, receipt], middleware=middleware)


def in_the_tool(model: Model | None = None, **options: Any) -> Any:
    tools = [asking(pay), asking(ship), receipt]
    return chat(model or Cashier(), ToolNode(tools, awrap_tool_call=durable_tools(**options)))


def in_a_node(**options: Any) -> Any:
    async def model(state: MessagesState) -> Any:
        return {"messages": [await Cashier().ainvoke(state["messages"])]}

    def review(state: MessagesState) -> Command[Any]:
        call = state["messages"][-1].tool_calls[0]
        if call["name"] == "pay" and interrupt("pay") != YES:
            refusal = {"role": "tool", "content": "rejected", "tool_call_id": call["id"]}
            return Command(goto="model", update={"messages": [refusal]})
        return Command(goto="tools")

    builder = StateGraph(MessagesState).add_node(model).add_node(review)
    builder.add_node("tools", ToolNode([pay, receipt], awrap_tool_call=durable_tools(**options)))
    builder.add_conditional_edges("model", tools_condition, {"tools": "review", "__end__": "__end__"})
    return builder.add_edge(START, "model").add_edge("tools", "model").compile()


def in_a_subgraph(**options: Any) -> Any:
    return sequence(with_middleware(**options))


def in_an_inner_agent(**options: Any) -> Any:
    @tool("pay")
    async def delegate() -> str:
        """Asks another agent."""
        return (await with_middleware(**options).ainvoke({"messages": [("user", "!pay")]}))["messages"][-2].text

    return chat(Cashier(label="outer"), ToolNode([delegate], awrap_tool_call=durable_tools()))


async def agent(run: runlog.Run) -> Any:
    """The agent of host processes."""
    options = {"no_repeat": os.environ.get("NO_REPEAT", "").split()}
    return await invoke(run, globals()[os.environ["GRAPH"]](**options))
