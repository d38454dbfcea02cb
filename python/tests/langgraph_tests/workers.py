"""Nodes that work beside the chat. Their texts begin with `Note`, or with `Secret` if no reader may get them."""

import asyncio
import operator
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Annotated, Any, TypedDict

from comparison import Script
from features import LIMA, chain, weather
from langchain_core.messages import AIMessage, BaseMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Send

from runlog.langgraph import durable_tools

Pause = Callable[[], Awaitable[None]]
"""A node awaits this at the point where a Stop would leave most of its work behind."""


class Noted(MessagesState):
    notes: Annotated[list[Any], operator.add]


class Work(TypedDict):
    log: Annotated[list[Any], operator.add]


class Pausing(Script):
    """Pauses in the middle of its reply."""

    pause: Any

    async def _astream(self, messages: list[BaseMessage], *_: Any, **options: Any) -> AsyncIterator[Any]:
        first, *rest = self._stream(messages, **options)
        yield first
        await self.pause()
        for chunk in rest:
            yield chunk


def private(model: Script) -> Any:
    return model.with_config(tags=["nostream"])


def researcher(key: str, calls: Any, sums_up: Any, last: Any = lambda _: {}) -> Any:
    """Returns a graph that keeps a call, its result and a summary under a key."""

    async def plan(state: Any) -> Any:
        return {key: [await calls.ainvoke("Plan")]}

    async def summary(state: Any) -> Any:
        return {key: [await sums_up.ainvoke(state[key][-1].text)]}

    tools = ToolNode([weather], messages_key=key, awrap_tool_call=durable_tools())
    return chain(plan, tools, summary, last, state=MessagesState if key == "messages" else Work).compile()


def planner(text: str = "Note") -> Script:
    return Script(text=text, rounds=[[LIMA]])


def _paused(pause: Pause) -> Any:
    async def node(_: Any) -> Any:
        await pause()
        return {}

    return node


def _subgraph() -> Any:
    """It does not get the old notes, because it would return them, and so double them."""
    return StateGraph(Noted, input_schema=MessagesState)


def _then(graph: Any, pause: Pause) -> Any:
    """Returns a node that pauses after the writes of another one are stored."""
    return _subgraph().add_sequence([("n0", graph), ("n1", _paused(pause))]).add_edge(START, "n0").compile()


def under_another_key(pause: Pause) -> Any:
    async def node(_: Noted) -> Any:
        return {"notes": [await Script(text="Note").ainvoke("Review")]}

    return _then(node, pause)


def guard_that_returns_nothing(pause: Pause) -> Any:
    async def node(_: Noted) -> None:
        await Script(text="Note").ainvoke("Judge")

    return _then(node, pause)


def private_review(pause: Pause) -> Any:
    async def node(_: Noted) -> Any:
        opinion = await private(Script(text="Secret")).ainvoke("Review")
        return {"notes": [opinion, AIMessage(opinion.text)]}

    return _then(node, pause)


def subgraph_with_its_own_key(pause: Pause) -> Any:
    return researcher("log", planner(), Pausing(text="Note", pause=pause))


def _calling(worker: Any, input: Callable[[Noted], Any]) -> Any:
    async def node(state: Noted) -> Any:
        return {"notes": (await worker.ainvoke(input(state)))["messages"][-3:]}

    return node


def worker_with_a_task(pause: Pause) -> Any:
    worker = researcher("messages", planner(), Pausing(text="Note", pause=pause))
    return _calling(worker, lambda _: {"messages": ["Find out"]})


def worker_with_a_copy_of_the_chat(pause: Pause) -> Any:
    worker = researcher("messages", planner(), Script(text="Note"), _paused(pause))
    return _calling(worker, lambda state: {"messages": state["messages"]})


def private_worker(pause: Pause) -> Any:
    worker = researcher("messages", private(planner("Secret")), private(Script(text="Secret")), _paused(pause))
    return _calling(worker, lambda state: {"messages": state["messages"]})


def parallel_calls(pause: Pause) -> Any:
    async def node(_: Noted) -> Any:
        models = (Pausing(text="Note", pause=pause) for _ in range(3))
        return {"notes": await asyncio.gather(*(model.ainvoke("Sum up") for model in models))}

    return node


def parallel_nodes(pause: Pause) -> Any:
    async def sum_up(_: Any) -> Any:
        return {"notes": [await Pausing(text="Note", pause=pause).ainvoke("Sum up")]}

    graph = _subgraph().add_node(sum_up)
    return graph.add_conditional_edges(START, lambda _: [Send("sum_up", {}) for _ in range(3)]).compile()


WORKERS = [
    under_another_key,
    guard_that_returns_nothing,
    private_review,
    subgraph_with_its_own_key,
    worker_with_a_task,
    worker_with_a_copy_of_the_chat,
    private_worker,
    parallel_calls,
    parallel_nodes,
]
