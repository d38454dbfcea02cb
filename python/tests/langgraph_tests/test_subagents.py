"""Only the key `messages` of the outermost graph is the chat. test_random_chats.py combines these workers."""

import asyncio
from typing import Any, TypedDict

import pytest
import workers
from comparison import Case, Deaths, Script, plain, with_runlog
from features import LIMA, chain, loop, says, weather
from graphs import runs
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.graph import START, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import interrupt
from workers import WORKERS, Noted, Pausing, Work, planner, private, researcher

import ledger
from runlog.langgraph import durable_tools, invoke
from stage import Stage, resume_input, until


async def pause() -> None:
    await ledger.reach("pause")


def before_reply(worker: Any) -> Any:
    return chain(worker, says("Done"), state=Noted).compile()


def chat_of(outcome: Any) -> list[str]:
    return [plain(message.text) for message in outcome.result["messages"]]


async def stop(stage: Stage, agent: Any, pauses: int = 1) -> str:
    """Presses Stop when the agent has paused."""
    run_id = await stage.ask("One")
    with ledger.holding(["pause"]):
        running = asyncio.create_task(stage.take(agent, run_id, "cancelled"))
        await until(lambda: len(ledger.entries("pause")) >= pauses or running.done())
        await stage.log.cancel(run_id)
        await running
    return run_id


@pytest.mark.parametrize("passes_messages", [False, True])
@pytest.mark.parametrize("worker", WORKERS)
async def test_the_chat_gains_nothing_from_a_worker(stage: Stage, worker: Any, passes_messages: bool) -> None:
    graph = before_reply(worker(pause))

    async def agent(run: Any) -> Any:
        return await invoke(run, graph, {"messages": run.messages} if passes_messages else None)

    stopped = await stop(stage, agent)
    second, third = await stage.turn(agent, "Two"), await stage.turn(agent, "Three")
    assert chat_of(third) == ["One", "Two", "Done …", "Three", "Done …"]
    events = str([await stage.events(run_id) for run_id in (stopped, second.run_id, third.run_id)])
    is_private = worker.__name__.startswith("private")
    assert ("Secret" in events, "Note" in events) == (False, not is_private)
    assert not is_private or "Lima" not in events


@pytest.mark.parametrize("worker", [workers.parallel_calls, workers.parallel_nodes])
async def test_parallel_texts_are_no_replies_after_a_stop(stage: Stage, worker: Any) -> None:
    await stop(stage, runs(before_reply(worker(pause))), pauses=3)
    assert await stage.contents() == ["One"]


async def in_parallel(run: Any) -> Any:
    return await invoke(run, before_reply(workers.parallel_calls(pause)))


async def test_parallel_texts_of_a_lost_run_stay_out_of_the_chat(stage: Stage) -> None:
    run_id = await stage.ask("One")
    host = await stage.hang(in_parallel, run_id, "pause")

    async def all_are_published() -> bool:
        return await stage.contents("assistant") == ["Note"] * 3

    await until(all_are_published)
    host.kill()
    await stage.lose(run_id)
    assert chat_of(await stage.turn(in_parallel, "Two")) == ["One", "Two", "Done …"]


async def test_a_reply_stays_after_a_stop_if_the_node_beside_it_has_finished(stage: Stage) -> None:
    async def reply(state: Noted) -> Any:
        return {"messages": [await Pausing(text="Half", pause=pause).ainvoke("Go")]}

    async def title(_: Noted) -> Any:
        await until(lambda: ledger.entries("pause"))
        return {"notes": [await Script(text="Title").ainvoke("Name it")]}

    graph = StateGraph(Noted).add_node(reply).add_node(title).add_edge(START, "reply").add_edge(START, "title")
    run_id = await stage.ask("One")
    with ledger.holding(["pause"]):
        running = asyncio.create_task(stage.take(runs(graph.compile()), run_id, "cancelled"))
        await until(lambda: stage.events(run_id, "TEXT_MESSAGE_END"))
        await stage.log.cancel(run_id)
        await running
    assert await stage.contents() == ["One", "Half"]


def called(agent: Any) -> Any:
    async def node(state: Noted) -> Any:
        return await agent.ainvoke({"messages": state["messages"]})

    return node


@pytest.mark.parametrize(
    ("wrap", "kept"),
    [(lambda agent: agent, ["Look …", "sun in Lima", "Half"]), (called, ["Half"])],
    ids=["node", "call"],
)
async def test_an_agent_that_writes_the_reply_keeps_it_after_a_stop(stage: Stage, wrap: Any, kept: list[str]) -> None:
    agent = researcher("messages", planner("Look"), Pausing(text="Half", pause=pause))
    await stop(stage, runs(chain(wrap(agent), state=Noted).compile()))
    assert not any("subagentRunId" in message for message in await stage.messages())
    assert chat_of(await stage.turn(runs(chain(says("Done")).compile()), "Two")) == ["One", *kept, "Two", "Done …"]


async def test_readers_see_each_worker_as_a_subagent(stage: Stage) -> None:
    worker = researcher("log", planner(), Script(text="Note"))
    await stage.turn(runs(chain(worker, worker, says("Done"), state=Noted).compile()))
    subagents = [message.get("subagentRunId") for message in await stage.messages()]
    first, second = subagents[1], subagents[4]
    assert subagents == [None, first, first, first, second, second, second, None]
    assert (first.partition("-")[0], second.partition("-")[0]) == ("n0", "n1")


def returning_the_summary(summary: Any, key: str = "messages") -> Any:
    worker = researcher("log", planner(), summary)

    async def node(_: Noted) -> Any:
        return {key: (await worker.ainvoke({"log": []}))["log"][-1:]}

    return chain(node, lambda state: {"messages": state["notes"]}, state=Noted).compile()


def publishing(model: Any, form: Any = lambda message: message) -> Any:
    """A draft waits for an approval under another key."""

    async def draft(_: Noted) -> Any:
        return {"notes": [form(await model.ainvoke("Write"))]}

    def publish(state: Noted) -> Any:
        return {"messages": state["notes"][-1:] if interrupt({"ask": "Send?"}) else []}

    return chain(draft, publish, state=Noted).compile()


def private_agent() -> Any:
    async def as_tuple(_: Noted) -> Any:
        return {"messages": [("ai", (await private(Script(text="Reply")).ainvoke("Write")).text)]}

    return chain(called(chain(as_tuple).compile()), state=Noted).compile()


REPLIES = {
    "of a subagent": Case(lambda: returning_the_summary(Script(text="Reply"))),
    "of a subagent, through another key": Case(lambda: returning_the_summary(Script(text="Reply"), "notes")),
    "of a private subagent": Case(lambda: returning_the_summary(private(Script(text="Reply")))),
    "of a draft": Case(lambda: publishing(Script(text="Reply")), ["Hello", True]),
    "of a private draft": Case(lambda: publishing(private(Script(text="Reply"))), ["Hello", True]),
    "of a copy": Case(lambda: publishing(Script(text="Reply"), lambda one: AIMessage(one.text)), ["Hello", True]),
    "without an id": Case(private_agent),
}


@pytest.mark.parametrize("name", REPLIES)
async def test_a_text_becomes_the_reply_once_a_node_puts_it_into_the_chat(
    stage: Stage, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for dies in (False, True):
        await with_runlog(stage, REPLIES[name], Deaths(monkeypatch) if dies else None)
        [reply] = [one for one in await stage.messages("assistant") if one.get("content", "").startswith("Reply")]
        assert "subagentRunId" not in reply


@pytest.mark.parametrize("worker", WORKERS)
async def test_kills_change_nothing_for_readers(stage: Stage, worker: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    case = Case(lambda: before_reply(worker(pause)))
    undisturbed = await with_runlog(stage, case)
    killed = await with_runlog(stage, case, Deaths(monkeypatch))
    assert (killed.transcript, killed.results) == (undisturbed.transcript, undisturbed.results)
    assert "Secret" not in str(killed.transcript)


@tool
async def pay() -> str:
    """Pays, if a person agrees."""
    ledger.note(f"pay {interrupt('Pay?')}")
    return "paid"


@pytest.mark.parametrize("decides", [False, True])
@pytest.mark.parametrize("is_private", [False, True])
async def test_an_approval_in_a_worker(stage: Stage, is_private: bool, decides: bool) -> None:
    clerk = loop(Script(text="Note", rounds=[[LIMA, ("pay", {})]]), weather, pay)

    async def delegate(state: Noted) -> Any:
        if len(state["messages"]) == 1:
            await clerk.ainvoke({"messages": ["Pay"]}, {"tags": ["nostream"] if is_private else []})
        return {}

    agent = runs(before_reply(delegate))
    await stage.turn(agent, "One", "waiting")
    [asked] = await stage.interrupts()
    assert ("toolCallId" in asked) != is_private
    outcome = await stage.turn(agent, resume_input(asked, True) if decides else "Two")
    assert chat_of(outcome) == (["One", "Done …"] if decides else ["One", "Two", "Done …"])
    assert (ledger.entries("tool"), ledger.entries("pay")) == (["tool weather Lima"], ["pay True"] * decides)
    assert len(await stage.contents("tool")) == (0 if is_private else 2)


async def test_the_error_of_a_private_call_stays_private(stage: Stage) -> None:
    @tool
    async def weather(city: str) -> str:
        """Fails."""
        raise ConnectionError(f"no station in {city}")

    async def plan(_: Work) -> Any:
        return {"log": [await private(planner("Secret")).ainvoke("Plan")]}

    tools = ToolNode([weather], messages_key="log", awrap_tool_call=durable_tools())
    outcome = await stage.turn(runs(before_reply(chain(plan, tools, state=Work).compile())), status="failed")
    assert await stage.events(outcome.run_id, "TOOL_CALL") == []


async def test_a_result_stays_private_if_no_node_writes_its_private_call(stage: Stage) -> None:
    async def review(_: Noted) -> Any:
        reply = await private(planner("Secret")).ainvoke("Plan")
        return {"notes": [await weather.ainvoke(call) for call in reply.tool_calls]}

    outcome = await stage.turn(runs(before_reply(review)))
    assert "Lima" not in str(await stage.events(outcome.run_id))


async def test_a_host_that_replaces_the_history_keeps_the_replies_of_a_called_agent(stage: Stage) -> None:
    class Replaced(TypedDict):
        messages: list[Any]

    agent = chain(says("Done")).compile()

    async def desk(state: Replaced) -> Any:
        return await agent.ainvoke(state)

    graph = chain(desk, state=Replaced).compile()
    for text in ("One", "Two", "Three"):
        outcome = await stage.turn(lambda run: invoke(run, graph, {"messages": run.messages}), text)
    assert chat_of(outcome) == ["One", "Done …", "Two", "Done …", "Three", "Done …"]


async def test_a_graph_without_messages_shows_those_of_each_key(stage: Stage) -> None:
    await stage.turn(runs(researcher("log", planner(), private(Script(text="Reply"))), {"log": []}))
    messages = await stage.messages()
    assert [plain(one["content"]) for one in messages] == ["Hello", "Note …", "sun in Lima", "Reply …"]
    assert not any("subagentRunId" in one or "metadata" in one for one in messages[1:])


async def test_steer_leaves_a_message_in_the_queue_while_a_subagent_works(stage: Stage) -> None:
    graph, run_id = chain(workers.worker_with_a_task(pause), state=Noted).compile(), await stage.ask("One")
    with ledger.holding(["pause"]) as go_on:
        running = asyncio.create_task(stage.take(lambda run: invoke(run, graph, steer=True), run_id))
        await until(lambda: ledger.entries("pause"))
        queued = await stage.ask("Two", on_busy="enqueue")
        go_on.set()
        assert chat_of(await running) == ["One"]
    assert chat_of(await stage.take(runs(graph), queued)) == ["One", "Two"]


async def test_the_step_of_a_model_call_has_its_node(stage: Stage) -> None:
    graph = StateGraph(Noted).add_node("a/b", researcher("log", planner(), Script())).add_edge(START, "a/b")
    outcome = await stage.turn(runs(graph.compile()))
    steps = stage.cluster.get(f"/v1/runs/{outcome.run_id}/steps")["steps"]
    assert [step["name"] for step in steps if step["label"] == "model"] == [
        "%graph:models#1/a%2Fb|n0#1/model#1",
        "%graph:models#1/a%2Fb|n2#1/model#2",
    ]
