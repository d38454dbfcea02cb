"""A retry continues the graph of a failed or lost run."""

import json
import uuid
from typing import Any

import graphs
import httpx
import openai
import payments
import pytest
from graphs import chat, runs, sequence, tool_node
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_openai import ChatOpenAI
from langgraph.graph import MessagesState
from payments import NO, YES, Cashier, trouble

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke
from stage import INTERRUPTED, WARNING, Stage, resume_input

CONVERSATION = ["user", "assistant", "tool", "assistant"]


def provider(request: httpx.Request) -> httpx.Response:
    """Calls `book`, and is overloaded after that while there is trouble."""
    asked = json.loads(request.content)["messages"][-1]["role"] == "user"
    ledger.note(f"model {1 if asked else 2}")
    if not asked and trouble().exists():
        return httpx.Response(429, json={"error": {"message": "slow down"}}, headers={"retry-after-ms": "1"})
    call = {"index": 0, "id": f"call_{uuid.uuid4().hex}", "function": {"name": "book", "arguments": "{}"}}
    delta = {"role": "assistant", "content": str(uuid.uuid4())} | ({"tool_calls": [call]} if asked else {})
    usage = {"prompt_tokens": 1000 if asked else 7, "completion_tokens": 1, "total_tokens": 0}
    chunks = [{"choices": [{"index": 0, "delta": delta}]}, {"choices": [], "usage": usage}]
    body = "".join(f"data: {json.dumps(chunk)}\n\n" for chunk in chunks) + "data: [DONE]\n\n"
    return httpx.Response(200, text=body, headers={"Content-Type": "text/event-stream"})


async def input_tokens(stage: Stage, run_id: str) -> list[int]:
    return [one["inputTokens"] for one in (await stage.events(run_id))[-1].get("usage", ())]


async def test_a_model_is_overloaded_after_a_tool(stage: Stage) -> None:
    http = httpx.AsyncClient(transport=httpx.MockTransport(provider))
    model = ChatOpenAI(model="m", api_key="none", base_url="http://127.0.0.1/v1", http_async_client=http, max_retries=2)
    agent = runs(create_agent(model, [graphs.book], middleware=[wrap_tool_call(durable_tools())]))
    trouble().touch()
    failed = await stage.turn(agent, status="failed")
    first = failed.run_id
    tree = stage.cluster.get(f"/v1/runs/{first}/steps")
    assert [step["status"] for step in tree["steps"]] == ["finished", "finished", "failed"]
    assert tree["steps"][2]["usage"][0]["model"] == "m"
    assert tree["failure"]["name"] == type(failed.error).__name__
    assert isinstance(failed.error, openai.RateLimitError)
    await stage.take(agent, second := await stage.log.retry(first), "failed")
    trouble().unlink()
    third = await stage.log.retry(second)
    async with stage.serving(agent):
        assert await stage.status(third) == "completed"
    assert ledger.entries("model") == ["model 1", *["model 2"] * 7]
    assert (len(ledger.entries("book")), await stage.roles()) == (1, CONVERSATION)
    assert [await input_tokens(stage, id) for id in (first, second, third)] == [[1000], [], [7]]
    state = (await stage.turn(agent, "Again")).result
    assert [message.text for message in state["messages"]] == await stage.contents()


@pytest.mark.parametrize("point", ["model 1", "book", "pay", "model 2", "after"])
async def test_a_lost_run(stage: Stage, point: str) -> None:
    run_id = await stage.ask("!pay" if point == "pay" else "!book")
    await stage.kill_at(graphs.agent, run_id, point, shown=point if "model" in point else "")
    await stage.lose(run_id)
    state = (await stage.take(graphs.agent, await stage.log.retry(run_id))).result
    assert [message.text.removesuffix(WARNING) for message in state["messages"]] == await stage.contents()
    assert await stage.roles() == CONVERSATION
    assert await stage.contents("tool") == [INTERRUPTED if point == "pay" else "booked"]
    again = [entry for entry in set(ledger.entries()) if ledger.entries().count(entry) > 1 and "key" not in entry]
    assert again == ([] if point == "pay" else [point])
    assert len(set(ledger.entries("key"))) == (point != "pay")


@pytest.mark.parametrize("repeat", [True, False])
async def test_a_failed_tool_runs_again_with_its_key(stage: Stage, repeat: bool) -> None:
    tools = [payments.pay, payments.ship]
    agent = runs(
        create_agent(Cashier(), tools, middleware=[wrap_tool_call(durable_tools(no_repeat=[] if repeat else ["pay"]))])
    )
    trouble().write_text("raise at pay")
    failed = await stage.turn(agent, "!ship !pay", "failed")
    trouble().unlink()
    await stage.take(agent, await stage.log.retry(failed.run_id))
    first, *others = ledger.entries("key of pay")
    assert (others, len(ledger.entries("ship"))) == ([first] * repeat, 1)
    assert set(await stage.contents("tool")) == {"shipped", "paid 900" if repeat else INTERRUPTED}
    assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]


async def test_steps_in_a_node_and_two_graphs(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        async def node(_: MessagesState) -> None:
            await run.step("ship", lambda _: payments.effect("ship"))
            await run.step("pay", lambda _: payments.effect("pay"))

        await invoke(run, chat(tools=tool_node([graphs.book])))
        return await invoke(run, sequence(node))

    trouble().write_text("raise at pay")
    failed = await stage.turn(agent, "!book", "failed")
    trouble().unlink()
    await stage.take(agent, await stage.log.retry(failed.run_id))
    assert [ledger.entries().count(point) for point in ("model 1", "book", "model 2", "ship", "pay")] == [1, 1, 1, 1, 2]
    assert (len(set(ledger.entries("key of pay"))), await stage.roles()) == (1, CONVERSATION)


async def test_the_reply_of_a_retry_replaces_what_a_router_has_streamed(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A host that has died, or has an older package, leaves that text in its run."""
    monkeypatch.setattr("runlog._lease._texts_to_withdraw.ProvisionalTexts.withdraw", lambda _: None)

    async def route(state: MessagesState) -> Any:
        await graphs.Model(label="router").ainvoke(state["messages"])
        return {"messages": []}

    async def reply(state: MessagesState) -> Any:
        return {"messages": [await Cashier().ainvoke(state["messages"])]}

    trouble().write_text("raise at model 1")
    failed = await stage.turn(agent := runs(sequence(route, reply)), status="failed")
    assert await stage.roles() == ["user", "assistant"]
    trouble().unlink()
    state = (await stage.take(agent, await stage.log.retry(failed.run_id))).result
    assert [message.text for message in state["messages"]] == await stage.contents()


@pytest.mark.parametrize("graph", [payments.with_middleware, payments.in_the_tool, payments.in_a_node])
@pytest.mark.parametrize("point", ["pay", "model 2"])
async def test_a_run_with_an_approval(stage: Stage, graph: Any, point: str) -> None:
    async def agent(run: runlog.Run) -> Any:
        return await invoke(run, graph(), approvals_need="write")

    await stage.turn(agent, "!pay", "waiting")
    [asked] = await stage.interrupts()
    assert asked["metadata"] == {"runlog.needs": "write"}
    trouble().write_text(f"raise at {point}")
    failed = await stage.turn(agent, resume_input(asked, YES), "failed")
    trouble().unlink()
    await stage.take(agent, await stage.log.retry(failed.run_id))
    keys = ledger.entries("key of pay")
    assert keys == keys[:1] * (2 if point == "pay" else 1)
    assert (await stage.roles(), await stage.contents("tool")) == (CONVERSATION, ["paid 900"])
    assert await stage.interrupts() == []


@pytest.mark.parametrize("last", [YES, NO])
async def test_another_decision_knows_the_tool_that_a_retry_has_begun(stage: Stage, last: Any) -> None:
    async def down(_: runlog.Run) -> None:
        raise ConnectionError

    await stage.turn(agent := runs(payments.with_middleware()), "!pay", "waiting")
    [asked] = await stage.interrupts()
    failed = await stage.turn(down, resume_input(asked, YES), "failed")
    trouble().write_text("raise at pay" if last is YES else "raise at model 2")
    await stage.take(agent, await stage.log.retry(failed.run_id), "failed")
    trouble().unlink()
    await stage.turn(agent, resume_input(asked, last))
    keys = ledger.entries("key of pay")
    assert keys == keys[:1] * (2 if last is YES else 1)
    assert await stage.contents("tool") == ["paid 900"]
