"""Whatever ids a provider gives its calls, each runs once, and each prompt begins with the one before."""

import asyncio
import itertools
import json
from typing import Any

import httpx
import pytest
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_core.tools import tool
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke
from stage import TWO_INTERRUPTS, Stage, decisions, resume_input

IDS = {"usual": "functions.x:0", "absent": None, "long": "x/+=" * 500}
ANSWERS = [["look"], ["look", "look"], ["pay"], ["pay", "look"], []] * 2 + [[]]


@tool
def look(n: str) -> str:
    """Looks."""
    ledger.note(f"did {n}")
    return f"did {n}"


@tool
def pay(n: str) -> str:
    """Pays."""
    interrupt("Pay?")
    ledger.note(f"did {n}")
    return f"did {n}"


def loop(model: ChatOpenAI) -> Any:
    async def ask(state: MessagesState) -> Any:
        return {"messages": [await model.ainvoke(state["messages"])]}

    graph = StateGraph(MessagesState).add_node("model", ask)
    graph.add_node("tools", ToolNode([pay, look], awrap_tool_call=durable_tools()))
    graph.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    return graph.compile()


def prebuilt(model: ChatOpenAI) -> Any:
    return create_agent(model, [pay, look], middleware=[wrap_tool_call(durable_tools())])


@pytest.mark.parametrize(("id", "build"), [("usual", loop), ("absent", prebuilt), ("long", loop), ("long", prebuilt)])
async def test_all_calls_have_one_id(stage: Stage, id: str, build: Any) -> None:
    prompts: list[Any] = []

    async def respond(request: httpx.Request) -> httpx.Response:
        prompts.append(messages := json.loads(request.content)["messages"])
        turn = sum(message["role"] == "assistant" for message in messages)
        if turn in (1, 7) and messages != prompts[-2]:
            ledger.note("hangs")
            await asyncio.Event().wait()
        calls = [
            {"index": at, "id": IDS[id], "function": {"name": name, "arguments": json.dumps({"n": f"{turn}.{at}"})}}
            for at, name in enumerate(ANSWERS[turn])
        ]
        delta = {"role": "assistant", "content": f"Answer {len(prompts)}", "tool_calls": calls}
        chunk = {"choices": [{"index": 0, "delta": delta, "finish_reason": "stop"}]}
        return httpx.Response(200, text=f"data: {json.dumps(chunk)}\n\n")

    http = httpx.AsyncClient(transport=httpx.MockTransport(respond))
    graph = build(ChatOpenAI(model="m", api_key="none", base_url="http://127.0.0.1/v1", http_async_client=http))

    async def agent(run: runlog.Run) -> None:
        await invoke(run, graph)

    for _ in range(2):
        await stage.release_at(agent, run_id := await stage.ask(), "hangs")
        await stage.take(agent, run_id, "waiting")
        for status in ("waiting", "completed"):
            await stage.turn(agent, resume_input(*await stage.interrupts(), True), status)
    await stage.turn(agent, "Thanks")

    for before, after in itertools.pairwise(prompts):
        assert after[: len(before)] == before
    ids = [[call["id"] for call in message["tool_calls"]] for message in prompts[-1] if message.get("tool_calls")]
    assert [message["tool_call_id"] for message in prompts[-1] if message["role"] == "tool"] == [*itertools.chain(*ids)]
    assert id == "absent" or {first for first, *_ in ids} == {IDS[id]}
    results = [f"did {turn}.{at}" for turn, names in enumerate(ANSWERS) for at in range(len(names))]
    assert [message["content"] for message in prompts[-1] if message["role"] == "tool"] == results
    assert sorted(await stage.contents("tool")) == sorted(one for one in ledger.entries() if one != "hangs") == results


@pytest.mark.parametrize("row", TWO_INTERRUPTS, ids=str)
async def test_the_interrupts_of_two_turns(stage: Stage, row: dict[str, Any]) -> None:
    paid = []

    @tool
    def refund(euros: int) -> str:
        """Refunds."""
        interrupt(f"Refund {euros}?")
        paid.append(euros)
        return "paid"

    def model(state: MessagesState) -> Any:
        last = state["messages"][-1]
        id = "call-1" if row["ids"] == "repeated" else f"call-{last.text}"
        calls = [{"id": id, "name": "refund", "args": {"euros": int(last.text)}}] if last.type == "human" else []
        return {"messages": [{"role": "assistant", "content": f"After {last.text}", "tool_calls": calls}]}

    graph = StateGraph(MessagesState).add_node(model)
    graph.add_node("tools", ToolNode([refund], awrap_tool_call=durable_tools()))
    graph.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")

    async def agent(run: runlog.Run) -> None:
        await invoke(run, graph.compile())

    approvals = await stage.ask_twice(agent)
    for run in row["runs"]:
        if 10 not in run["approves"]:
            await stage.turn(agent, decisions(approvals, run))
            continue
        with pytest.raises(runlog.RunlogError) as rejected:  # the second message has closed that call
            await stage.turn(agent, decisions(approvals, run))
        assert rejected.value.code == ("interrupt_not_pending" if row["ids"] == "repeated" else "interrupt_outdated")
        if len(row["runs"]) == 1:  # the other interrupt is open again
            assert paid == []
            await stage.turn(agent, approvals[900])
    assert (paid, await stage.amounts()) == ([900], [10, 900])
