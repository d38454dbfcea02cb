"""A scripted model, and graphs that use it."""

import json
import uuid
from collections.abc import AsyncIterator, Iterator
from typing import Any, ClassVar

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke


class Model(BaseChatModel):
    """Calls the tools that the user names with `!`, and replies after their results. It never says the same twice."""

    label: str = "model"
    reuses_ids: bool = False
    id_suffix: ClassVar[str] = ""

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def _id_for(self, name: str) -> str:
        return (name if self.reuses_ids else f"call_{uuid.uuid4().hex}") + self.id_suffix

    def bind_tools(self, *_: Any, **__: Any) -> "Model":
        return self

    def _generate(self, *_: Any, **__: Any) -> ChatResult:
        raise AssertionError("the model must stream")

    def _script(self, messages: list[BaseMessage]) -> tuple[str, ChatGenerationChunk, ChatGenerationChunk]:
        calls = [call["id"] for message in messages if isinstance(message, AIMessage) for call in message.tool_calls]
        assert sorted(calls) == sorted(message.tool_call_id for message in messages if message.type == "tool")
        asked = messages[-1].type != "tool"
        names = [word[1:] for word in messages[-1].text.split() if word.startswith("!")] if asked else []
        chunks: Any = [
            {"name": name, "args": "{}", "id": self._id_for(name), "index": index} for index, name in enumerate(names)
        ]
        point = f"{self.label} {1 if asked else 2}"
        first = AIMessageChunk(f"{point}: {uuid.uuid4()} ")
        last = AIMessageChunk(str(uuid.uuid4()), tool_call_chunks=chunks)
        return point, ChatGenerationChunk(message=first), ChatGenerationChunk(message=last)

    async def _astream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> AsyncIterator[ChatGenerationChunk]:
        point, first, last = self._script(messages)
        yield first
        await ledger.reach(point)
        yield last

    def _stream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> Iterator[ChatGenerationChunk]:
        point, first, last = self._script(messages)
        yield first
        ledger.reach_blocking(point)
        yield last


@tool(response_format="content_and_artifact")
async def weather() -> tuple[str, dict[str, int]]:
    """Returns the weather."""
    ledger.note("weather")
    return "sunny", {"celsius": 21}


@tool
def book() -> str:
    """Books a flight."""
    ledger.note(f"key {runlog.current_step().key}")
    ledger.reach_blocking("book")
    return "booked"


@tool
async def pay() -> str:
    """Pays. It must not run twice."""
    await ledger.reach("pay")
    return "paid"


@tool
def refund() -> str:
    """Refunds, if a person agrees."""
    decision = interrupt({"refund": 12})
    ledger.reach_blocking(f"refund {json.dumps(decision)}")
    return f"refund: {decision}"


@tool
async def delete() -> str:
    """Deletes, if a person agrees twice."""
    return f"delete: {interrupt('Delete?')} {interrupt('Really?')}"


TOOLS = [weather, book, pay, refund, delete]


def chat(model: Model | None = None, tools: Any = None, **node_options: Any) -> Any:
    async def answer(state: MessagesState, config: RunnableConfig) -> dict[str, Any]:
        return {"messages": [await (model or Model()).ainvoke(state["messages"], config)]}

    builder = StateGraph(MessagesState).add_node("model", answer)
    builder.add_node("tools", tools or tool_node(TOOLS), **node_options)
    builder.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    return builder.compile()


def tool_node(tools: list[Any], **options: Any) -> ToolNode:
    no_repeat = {"pay", "refund"} & {one.name for one in tools}
    return ToolNode(tools, awrap_tool_call=durable_tools(no_repeat=no_repeat), **options)


def sequence(*nodes: Any, state: Any = MessagesState) -> Any:
    named = [(f"node{index}", node) for index, node in enumerate(nodes)]
    return StateGraph(state).add_sequence(named).add_edge(START, "node0").compile()


def runs(graph: Any, *arguments: Any) -> Any:
    return lambda run: invoke(run, graph, *arguments)


async def agent(run: runlog.Run) -> dict[str, Any]:
    state = await invoke(run, chat())
    await ledger.reach("after")
    return state


async def nested_agent(run: runlog.Run) -> dict[str, Any]:
    """A subgraph as a node, and then a synchronous node that calls a synchronous subgraph."""

    def says(label: str) -> Any:
        return lambda state: {"messages": [Model(label=label).invoke(state["messages"])]}

    inner = sequence(says("first"), says("second"))
    return await invoke(run, sequence(chat(), lambda state: inner.invoke(state)))


async def stepping_agent(run: runlog.Run) -> dict[str, Any]:
    """Two nodes that use the same name for a step."""

    def node(number: int) -> Any:
        async def work(_: MessagesState) -> dict[str, Any]:
            value = await run.step("look up", lambda _: ledger.note(f"step {number}") or f"value {number}")
            await ledger.reach(f"node {number}")
            return {"messages": [("assistant", value)]}

        return work

    return await invoke(run, sequence(node(1), node(2)))


@tool
async def research() -> str:
    """Asks another agent."""
    return await _delegate("research")


@tool
async def review() -> str:
    """Asks another agent."""
    return await _delegate("review")


async def _delegate(name: str) -> str:
    async def finish(_: MessagesState) -> dict[str, Any]:
        await ledger.reach(f"{name} ends")
        return {"messages": [("user", f"result of {name}")]}

    graph = sequence(lambda _: ledger.note(f"{name} begins"), finish)
    return (await graph.ainvoke({"messages": []}))["messages"][-1].text


async def supervisor(run: runlog.Run) -> dict[str, Any]:
    return await invoke(run, chat(tools=tool_node([research, review])))
