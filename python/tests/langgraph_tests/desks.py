"""Graphs that pay bills, in each shape and with each way to run a tool. A `Bank` counts what they do."""

import json
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field
from typing import Annotated, Any

from comparison import Script
from features import chain
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_tool_call
from langchain_core.messages import AIMessageChunk, BaseMessage, ToolMessage
from langchain_core.outputs import ChatGenerationChunk
from langchain_core.tools import InjectedToolCallId, tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import InjectedState, ToolNode, tools_condition
from langgraph.types import Command, interrupt

import runlog
from runlog.langgraph import durable_tools

Round = list[str]
"""The tools that one reply calls: `pay` needs an approval, `look` does not, and `transfer` hands the chat over."""


@dataclass
class Bank:
    """Each call has a bill of its own, so a receipt shows which call has run."""

    reach: Callable[[], Awaitable[None]]
    """Is awaited at each point where a run can meet trouble."""
    reuses_ids: bool
    rounds: list[Round] = field(default_factory=list)
    """The replies with calls that the model makes in the current turn."""
    calls: int = 0
    paid: Counter[str] = field(default_factory=Counter)
    faults: list[str] = field(default_factory=list)
    """What was wrong with prompts. An exception would only fail the run."""

    async def settle(self, bill: str) -> str:
        self.paid[bill] += 1
        return f"receipt {bill}"

    def check(self, prompt: list[BaseMessage]) -> None:
        lines, receipts, open_bills, is_paired = [], [], dict[str, str](), True
        for message in prompt:
            if isinstance(message, ToolMessage):
                bill = open_bills.pop(message.tool_call_id, None)
                is_paired &= bill is not None
                receipts += [(bill, message.text)] if "receipt" in message.text else []
            else:
                is_paired &= not open_bills
                open_bills = {call["id"]: call["args"]["bill"] for call in getattr(message, "tool_calls", ())}
            lines.append(f"{message.type}: {message.text[:50]} {open_bills if message.type == 'ai' else ''}")
        if open_bills or not is_paired or Counter(receipts) != {(bill, f"receipt {bill}"): 1 for bill in self.paid}:
            self.faults.append("\n".join([f"{[*self.paid]} are paid, but the model has got", *lines]))


class Clerk(Script):
    """Makes the calls of the turn that its prompt lacks, and then replies. Replies with calls have no text."""

    bank: Any

    async def _astream(self, messages: list[BaseMessage], *_: Any, **options: Any) -> AsyncIterator[Any]:
        self.bank.check(messages)
        question = max(index for index, message in enumerate(messages) if message.type == "human")
        done = sum(bool(getattr(message, "tool_calls", ())) for message in messages[question:])
        names = self.bank.rounds[done] if done < len(self.bank.rounds) else []
        calls: Any = [
            {
                "name": name if name in options["tools"] else "look",
                "args": json.dumps({"bill": uuid.uuid4().hex[:6]}),
                "id": f"call_{index}" if self.bank.reuses_ids else uuid.uuid4().hex[:8],
                "index": index,
            }
            for index, name in enumerate(names)
        ]
        yield ChatGenerationChunk(message=AIMessageChunk("" if calls else f"Reply {uuid.uuid4().hex[:6]}"))
        await self.bank.reach()
        self.bank.calls += len(calls)
        yield ChatGenerationChunk(message=AIMessageChunk("", tool_call_chunks=calls))


def _is_approved() -> bool:
    return interrupt("Pay?") == {"approved": True}


def _tools(bank: Bank, *, asks: bool) -> list[Any]:
    @tool
    async def pay(bill: str) -> str:
        """Needs an approval."""
        return await bank.settle(bill) if not asks or _is_approved() else "Denied"

    @tool
    async def look(bill: str) -> str:
        """Needs none."""
        return await bank.settle(bill)

    return [pay, look]


def _loop(bank: Bank, *nodes: Any) -> Any:
    async def model(state: MessagesState) -> Any:
        clerk = Clerk(bank=bank).bind_tools(_tools(bank, asks=False))
        return {"messages": [await clerk.ainvoke(state["messages"])]}

    builder = StateGraph(MessagesState).add_node(model).add_edge(START, "model")
    builder.add_sequence([(f"tools{number or ''}", node) for number, node in enumerate(nodes)])
    builder.add_conditional_edges("model", tools_condition)
    return builder.add_edge(f"tools{len(nodes) - 1 or ''}", "model").compile()


def _denial(call: Any) -> ToolMessage:
    return ToolMessage("Denied", tool_call_id=call["id"])


async def _run_tool(bank: Bank, call: Any) -> ToolMessage:
    result = await runlog.current_run().tool(call["id"], lambda _: bank.settle(call["args"]["bill"]), repeat=False)
    await bank.reach()
    return ToolMessage(result, tool_call_id=call["id"])


# The ways to run tools.


def with_tool_node(bank: Bank) -> Any:
    return _loop(bank, ToolNode(_tools(bank, asks=True), awrap_tool_call=durable_tools(no_repeat=["pay"])))


def with_create_agent(bank: Bank, *more_tools: Any) -> Any:
    middleware: Any = [HumanInTheLoopMiddleware({"pay": True}), wrap_tool_call(durable_tools(no_repeat=["pay"]))]
    return create_agent(Clerk(bank=bank), [*_tools(bank, asks=False), *more_tools], middleware=middleware)


def with_run_tool(bank: Bank) -> Any:
    async def asks_and_runs(state: MessagesState) -> Any:
        results = []
        for call in state["messages"][-1].tool_calls:
            is_allowed = call["name"] == "look" or _is_approved()
            results.append(
                await _run_tool(bank, call) if is_allowed else ToolMessage("Denied", tool_call_id=call["id"])
            )
        return {"messages": results}

    return _loop(bank, asks_and_runs)


def with_run_tool_after_a_review(bank: Bank) -> Any:
    async def review(state: MessagesState) -> Any:
        calls = state["messages"][-1].tool_calls
        is_allowed = all(call["name"] == "look" for call in calls) or _is_approved()
        return {"messages": [] if is_allowed else [*map(_denial, calls)]}

    async def runs(state: MessagesState) -> Any:
        return {"messages": [await _run_tool(bank, call) for call in getattr(state["messages"][-1], "tool_calls", ())]}

    return _loop(bank, review, runs)


DESKS = [with_tool_node, with_create_agent, with_run_tool, with_run_tool_after_a_review]

# The shapes.


def flat(bank: Bank, desk: Any) -> Any:
    return desk(bank)


def as_node(bank: Bank, desk: Any) -> Any:
    return chain(desk(bank)).compile()


def as_node_with_memory(bank: Bank, desk: Any) -> Any:
    return chain(desk(bank).copy({"checkpointer": True})).compile()


def nested(bank: Bank, desk: Any) -> Any:
    return chain(as_node(bank, desk)).compile()


def supervised(bank: Bank, desk: Any) -> Any:
    @tool
    def transfer(bill: str, state: Annotated[Any, InjectedState], call_id: Annotated[str, InjectedToolCallId]) -> Any:
        """Hands the chat to the desk."""
        messages = [*state["messages"], ToolMessage("Transferred", tool_call_id=call_id)]
        return Command(goto="desk", update={"messages": messages}, graph=Command.PARENT)

    builder = StateGraph(MessagesState).add_node("supervisor", with_create_agent(bank, transfer))
    return builder.add_node("desk", desk(bank)).add_edge(START, "supervisor").compile()


SHAPES = [flat, as_node, as_node_with_memory, nested, supervised]
