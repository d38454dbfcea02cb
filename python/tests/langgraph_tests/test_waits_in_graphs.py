"""Steering, and the steps that wait inside nodes and tools."""

import asyncio
from typing import Any

import features
import pytest
from comparison import Deaths, Script, plain, to_end
from features import LIMA, chain, loop, says
from graphs import runs
from langchain.agents.middleware import PIIMiddleware
from langchain_core.messages import HumanMessage
from langchain_core.tools import tool
from langgraph.graph import MessagesState

import ledger
import runlog
from runlog.langgraph import invoke
from stage import DAY, Stage, until, user_input


@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.parametrize("is_subgraph", [False, True])
async def test_steer(stage: Stage, is_subgraph: bool, is_killed: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    first, correction = user_input("Weather?"), user_input("Tell ada@example.com")
    deaths = Deaths(monkeypatch) if is_killed else None

    @tool
    async def weather(city: str) -> str:
        """The user writes during this call. The frontend sends the whole conversation."""
        await stage.ask(
            {"messages": first["messages"] + correction["messages"]}, on_busy="enqueue", key=stage.thread_id
        )
        await loop(Script(text="Sun")).ainvoke({"messages": [HumanMessage(city, id=first["messages"][0]["id"])]})
        return "sun"

    graph = features.agent(Script(rounds=[[LIMA]], rounds_once=True), tools=[weather])
    graph = chain(graph).compile() if is_subgraph else graph

    async def agent(run: runlog.Run) -> Any:
        if deaths:
            deaths.run = run
        return await invoke(run, graph, steer=True)

    outcome = await to_end(stage, agent, await stage.ask(first))
    expected = ["Weather?", "Done …", "sun", "Tell ada@example.com", "Done …"]
    assert [plain(message.text) for message in outcome.result["messages"]] == expected
    assert [plain(text) for text in await stage.contents() if not text.startswith("Sun")] == expected
    assert ledger.entries("prompt")[-1].endswith("['tool', 'sun'], ['human', 'Tell ada@example.com']]")
    assert all("ada@" not in prompt for prompt in ledger.entries("prompt ['Sun'"))

    state = (await stage.turn(runs(graph), "Thanks")).result
    assert [message.text for message in state["messages"]].count("Tell ada@example.com") == 1


async def test_middleware_checks_a_taken_message(stage: Stage) -> None:
    run_id = await stage.ask("Hello")
    queued = await stage.ask("I am ada@example.com", on_busy="enqueue")
    graph = features.agent(Script(), PIIMiddleware("email"))
    await stage.take(lambda run: invoke(run, graph, steer=True), run_id)
    assert await stage.contents("user") == ["Hello", "I am [REDACTED_EMAIL]"]
    assert "ada@" not in ledger.entries("prompt")[0]
    assert (await stage.log.run(queued))["takenBy"] == run_id


async def test_a_message_during_the_last_reply_is_the_next_turn(stage: Stage) -> None:
    queued = []

    async def answer(state: MessagesState) -> Any:
        queued.append(await stage.ask("Too late", on_busy="enqueue"))
        return await says("Here")(state)

    await stage.turn(lambda run: invoke(run, chain(answer, lambda _: None).compile(), steer=True))
    assert not (await stage.log.run(queued[0]))["ended"]
    await stage.log.cancel(queued[0])


async def test_steer_needs_messages(stage: Stage) -> None:
    graph = chain(lambda _: None, state=features.User).compile()
    outcome = await stage.turn(lambda run: invoke(run, graph, {"name": "Ada"}, steer=True), status="failed")
    assert "steer needs" in str(outcome.error)


async def test_waits_inside_tools(stage: Stage) -> None:
    """One host with one slot runs the parent and its child."""

    def flaky(step: runlog.Step) -> str:
        ledger.note(f"key {step.key}")
        if step.attempt < 3:
            raise ConnectionError
        return "at last"

    async def agent(run: runlog.Run) -> Any:
        @tool
        async def delegate() -> str:
            """Asks a child."""
            return await run.call("child", user_input("Help"))

        @tool
        async def listen() -> str:
            """Waits for the user."""
            return (await run.inbox("listen", wait=600))[0]["messages"][0]["content"]

        @tool
        def retry() -> str:
            """Sleeps, and tries again, in a thread."""
            asyncio.run(run.sleep("pause", 0.01))
            return asyncio.run(run.step("flaky", flaky, retry={"attempts": 3, "delay": 0.001}))

        rounds = [[("delegate", {}), ("listen", {}), ("retry", {})]] if run.thread_id == stage.thread_id else []
        return await invoke(
            run, loop(Script(text="Parent" if rounds else "Child", rounds=rounds), delegate, listen, retry)
        )

    run_id = await stage.ask()
    await stage.ask("Go", on_busy="enqueue")
    async with stage.serving(agent, concurrency=1):
        assert await stage.status(run_id) == "completed"
    assert sorted(map(plain, await stage.contents("tool"))) == ["Child …", "Go", "at last"]
    assert await stage.contents("user") == ["Hello", "Go"]
    assert ledger.entries("key") == ledger.entries("key")[:1] * 3


async def test_a_new_host_continues_a_wait_inside_a_tool(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    deaths = Deaths(monkeypatch)

    @tool
    async def listen() -> str:
        """Sleeps, and reads the inbox."""
        await deaths.run.sleep("pause", 0.01)
        return str(len(await deaths.run.inbox("listen", wait=600)))

    graph = loop(Script(rounds=[[("listen", {})]]), listen)

    async def agent(run: runlog.Run) -> Any:
        deaths.run = run
        return await invoke(run, graph)

    run_id = await stage.ask()
    await stage.ask("Go", on_busy="enqueue")
    await to_end(stage, agent, run_id)
    assert (await stage.contents("tool"), await stage.contents("user")) == (["1"], ["Hello", "Go"])


async def test_a_node_that_waits_releases_the_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        async def listen(_: MessagesState) -> Any:
            await run.step("before", lambda _: ledger.note("before"))
            return {"messages": (await run.inbox("listen", wait=600))[0]["messages"]}

        ledger.note("host")
        return await invoke(run, chain(says("First"), listen, says("Second")).compile())

    run_id = await stage.ask()
    async with stage.serving(agent):
        await until(lambda: stage.cluster.get(f"/v1/runs/{run_id}").get("wait", {}).get("for") == "message")
        await stage.ask("Go", on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    assert [*map(plain, await stage.contents())] == ["Hello", "First …", "Go", "Second …"]
    assert ledger.entries("prompt")[-1].endswith("['human', 'Go']]")
    assert (ledger.entries("host"), ledger.entries("before")) == (["host"] * 2, ["before"])


async def test_a_race_in_a_node_keeps_its_winner(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        async def node(_: MessagesState) -> dict[str, Any]:
            slow = asyncio.create_task(run.step("slow", lambda _: until(ledger.entries)))
            await asyncio.sleep(0)
            winner, _ = await run.race(slow, run.step("quick", lambda _: None))
            ledger.note(f"winner {winner}")
            await slow
            if run.epoch == 1:
                ledger.note("both are stored")
                await asyncio.Event().wait()
            return {}

        return await invoke(run, chain(node).compile())

    await stage.release_at(agent, run_id := await stage.ask(), "both are stored")
    await stage.take(agent, run_id)
    assert ledger.entries("winner") == ["winner 1"] * 2


async def test_a_race_in_a_node_cancels_the_same_inboxes_after_a_wake(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        async def listens_later() -> Any:
            await run.step("slow", lambda _: until(ledger.entries))
            return await run.inbox("later", wait=DAY)

        async def node(_: MessagesState) -> dict[str, Any]:
            now, later = asyncio.create_task(run.inbox("now", wait=DAY)), asyncio.create_task(listens_later())
            winner, _ = await run.race(now, later, run.step("quick", lambda _: None))
            ledger.note(f"winner {winner}")
            assert (len(await later), now.cancelled()) == (1, True)
            return {}

        return await invoke(run, chain(node).compile())

    run_id = await stage.ask()
    async with stage.serving(agent):
        await stage.released(run_id, "message")
        await stage.ask("Go", on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    assert ledger.entries("winner") == ["winner 2"] * 2
