"""A node runs from its start after each decision. Its steps, its waits and its tools run once."""

import asyncio
from typing import Any

import pytest
from comparison import Deaths, Script, to_end
from features import chain, loop
from graphs import runs
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.graph import END, START, MessagesState
from langgraph.types import interrupt

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from stage import DAY, Stage, resume_input, until

YES = {"approved": True}


def effect(name: str) -> dict[str, int]:
    ledger.note(f"effect {name}")
    return {name: len(ledger.entries("effect"))}


async def approve_all(stage: Stage, graph: Any) -> runlog.Outcome:
    agent = runs(graph)
    outcome = await to_end(stage, agent, await stage.ask())
    while outcome.status == "waiting":
        approval = await stage.as_shown(resume_input(*await stage.interrupts(), YES))
        outcome = await to_end(stage, agent, await stage.ask(approval))
    assert outcome.status == "completed", outcome.error
    return outcome


def effects() -> str:
    return " ".join(entry.split()[1] for entry in ledger.entries("effect"))


async def work() -> str:
    run = runlog.current_run()
    await run.step("plain", lambda _: effect("plain"))
    first = await run.step("first", lambda _: effect("first"), repeat=False)
    interrupt("One?")
    second = await run.tool("c2", lambda _: effect("second"))
    interrupt("Two?")
    interrupt("Three?")
    return f"{first} {second}"


async def node(_: MessagesState) -> Any:
    return {"messages": [("ai", await work())]}


def synchronous_node(_: MessagesState) -> Any:
    return {"messages": [("ai", asyncio.run(work()))]}


@tool
async def order() -> str:
    """Works."""
    return await work()


GRAPHS = {
    "node": lambda: chain(node).compile(),
    "synchronous node": lambda: chain(synchronous_node).compile(),
    "subgraph": lambda: chain(chain(node).compile()).compile(),
    "tool": lambda: loop(Script(rounds=[[("order", {})]]), order),
}


@pytest.mark.parametrize("place", GRAPHS)
async def test_no_step_runs_again(stage: Stage, place: str) -> None:
    outcome = await approve_all(stage, GRAPHS[place]())
    assert effects() == "plain first second"
    assert "{'first': 2} {'second': 3}" in [message.text for message in outcome.result["messages"]]


async def in_place(run: runlog.Run) -> Any:
    return await runs(GRAPHS[run.messages[0]["content"]]())(run)


@pytest.mark.parametrize("place", ["node", "tool"])
async def test_a_pause_of_the_last_release(stage: Stage, last_release: LastRelease, place: str) -> None:
    assert await last_release.take(in_place, await stage.ask(place)) == "waiting"
    for status in ("waiting", "waiting", "completed"):
        await stage.turn(in_place, await stage.as_shown(resume_input(*await stage.interrupts(), YES)), status)
    assert effects() == "plain first second"


@pytest.mark.parametrize("place", ["node", "tool"])
async def test_a_pause_of_level_18(own_stage: Stage, place: str) -> None:
    await load_old_chat(own_stage, f"18-pause-in-a-{place}")
    for status in ("waiting", "waiting", "completed"):
        await own_stage.turn(
            in_place, await own_stage.as_shown(resume_input(*await own_stage.interrupts(), YES)), status
        )
    assert effects() == "second"


def graph_with(place: str, work: Any) -> Any:
    async def in_node(_: MessagesState) -> None:
        await work(runlog.current_run())

    @tool
    async def order() -> str:
        """Works."""
        await work(runlog.current_run())
        return "Done."

    return chain(in_node).compile() if place == "node" else loop(Script(rounds=[[("order", {})]]), order)


@pytest.mark.parametrize("place", ["node", "tool"])
async def test_waits_and_children_outlast_a_pause(stage: Stage, place: str) -> None:
    seen, may_end = [], asyncio.Event()

    async def child(run: runlog.Run) -> Any:
        if run.input["name"] == "unfinished":
            await may_end.wait()
        ledger.note(f"effect {run.input['name']}")
        return run.run_id

    async def work(run: runlog.Run) -> None:
        is_first = not seen
        if is_first:
            await stage.ask("Also this.", on_busy="enqueue")
        called = await run.call("call", {"name": "called"}, agent="child")
        await run.defer("at each end", {"name": "deferred"}, agent="child")
        await run.defer("at the last end", {"name": "last"}, agent="child", on=["completed"])
        await run.sleep("nap", 0 if is_first else DAY)
        seen.append((called, await run.inbox("more")))
        unfinished = asyncio.create_task(run.call("later", {"name": "unfinished"}, agent="child"))
        await until(lambda: "later#1" in str(stage.cluster.step_records(run.run_id)))
        interrupt("Go on?")
        may_end.set()
        await unfinished

    async with stage.serving(child, agent="child"):
        await approve_all(stage, graph_with(place, work))
        await until(lambda: {"last", "deferred"} <= {*effects().split()})
    assert sorted(effects().split()) == ["called", "deferred", "last", "unfinished"]
    assert (seen[1], len(seen[0][1])) == (seen[0], 1)


@pytest.mark.parametrize("place", ["node", "tool"])
async def test_a_step_that_pauses_keeps_its_key(stage: Stage, place: str) -> None:
    keys = []

    async def asks(step: runlog.Step) -> None:
        keys.append(step.key)
        await runlog.current_run().step("inner", lambda _: effect("inner"))
        interrupt("One?")
        interrupt("Two?")

    await approve_all(stage, graph_with(place, lambda run: run.step("outer", asks)))
    assert (len(keys), len({*keys}), effects()) == (3, 1, "inner")


@pytest.mark.parametrize("place", ["node", "tool"])
async def test_parallel_tasks_keep_their_results_and_a_race_its_winner(stage: Stage, place: str) -> None:
    seen: list[Any] = []

    async def work(run: runlog.Run) -> None:
        order, done = "ba" if seen else "ab", []

        async def bill(item: str) -> Any:
            await until(lambda: order[len(done)] == item)
            invoice = await run.step("invoice", lambda _: effect(item))
            done.append(item)
            return invoice

        tasks = [asyncio.create_task(bill(item)) for item in "ab"]
        seen.append((await run.race(*tasks), await asyncio.gather(*tasks)))
        interrupt("Send them?")

    await approve_all(stage, graph_with(place, work))
    assert seen == [((0, {"a": 1}), [{"a": 1}, {"b": 2}])] * 2


async def test_a_paused_node_keeps_its_old_path_after_a_deploy(stage: Stage) -> None:
    async def work(run: runlog.Run) -> None:
        is_deployed = bool(effects())
        name = "new" if is_deployed and await run.changed("provider") else "old"
        await run.step(name, lambda _: effect(name))
        interrupt("Go on?")

    await approve_all(stage, graph_with("node", work))
    assert effects() == "old"


@pytest.mark.parametrize(("first", "expected"), [(YES, "before None"), ({**YES, "note": "x"}, "before x None")])
async def test_a_plain_step_follows_a_changed_decision(stage: Stage, first: Any, expected: str) -> None:
    async def work(run: runlog.Run) -> None:
        await run.step("before", lambda _: effect("before"))
        decision = interrupt("Pay?")
        await run.step("after", lambda _: effect(str(decision.get("note"))))
        ledger.note("end")
        if len(ledger.entries("end")) == 1:
            raise ConnectionError

    await stage.turn(agent := runs(graph_with("node", work)), "Hello", "waiting")
    await stage.turn(agent, resume_input(*await stage.interrupts(), first), "failed")
    await stage.turn(agent, resume_input(*await stage.interrupts(), YES))
    assert effects() == expected


async def test_a_new_host_gets_the_same_results(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    agent = runs(GRAPHS["node"]())
    await stage.turn(agent, "Hello", "waiting")
    await stage.turn(agent, resume_input(*await stage.interrupts(), YES), "waiting")
    deaths = Deaths(monkeypatch)

    async def mortal(run: runlog.Run) -> Any:
        deaths.run = run
        return await agent(run)

    for _ in range(2):
        await to_end(stage, mortal, await stage.ask(resume_input(*await stage.interrupts(), YES)))
    assert await stage.contents("assistant") == ["{'first': 2} {'second': 3}"]
    assert (effects(), len(deaths.points) > 3) == ("plain first second", True)


async def test_a_loop_is_new_work(stage: Stage) -> None:
    graph = chain(node).add_conditional_edges("n0", lambda state: "n0" if len(state["messages"]) < 3 else END)
    await approve_all(stage, graph.compile())
    assert effects().split() == ["plain", "first", "second"] * 2


async def test_a_reused_call_id_is_new_work(stage: Stage) -> None:
    await approve_all(stage, loop(Script(rounds=[[("order", {})]] * 2, call_id="c1"), order_with_a_step))
    assert effects() == "pay pay"


@tool("order")
async def order_with_a_step() -> Any:
    """Pays, and then asks."""
    paid = await runlog.current_run().step("pay", lambda _: effect("pay"))
    interrupt("Fine?")
    return paid


@pytest.mark.parametrize(("amounts", "paid"), [([10, 10], "10"), ([10, 90], "10 90")])
async def test_a_call_that_the_model_makes_again(stage: Stage, amounts: list[int], paid: str) -> None:
    arguments = ({"euros": euros} for euros in amounts)

    async def pays(state: MessagesState) -> Any:
        reply = await Script(rounds=[[("pay", next(arguments))]], call_id="c1").ainvoke(state["messages"])
        [call] = reply.tool_calls
        await runlog.current_run().tool(call["id"], lambda _: effect(str(call["args"]["euros"])))
        interrupt("Fine?")

    await approve_all(stage, chain(pays).compile())
    assert effects() == paid


async def test_only_the_denial_of_its_own_node_repeats_a_step(stage: Stage) -> None:
    def asking(name: str) -> Any:
        async def acts(_: MessagesState) -> None:
            decision = interrupt(name)
            await runlog.current_run().step("act", lambda _: effect(f"{name}{decision}"), repeat=False)

        return acts

    def fails_once(_: MessagesState) -> None:
        if len(ledger.entries("effect")) < 3:
            raise ConnectionError

    graph = chain(asking("a"), fails_once).add_node("b", asking("b")).add_edge(START, "b")
    await stage.turn(agent := runs(graph.compile()), "Hello", "waiting")
    ids = {one["message"]: one["id"] for one in await stage.interrupts()}
    for decisions, status in [({"a": True, "b": False}, "failed"), ({"a": True, "b": True}, "completed")]:
        resume = [{"interruptId": ids[name], "status": "resolved", "payload": one} for name, one in decisions.items()]
        await stage.turn(agent, {"resume": resume}, status)
    assert sorted(effects().split()) == ["aTrue", "bFalse", "bTrue"]


@pytest.mark.parametrize(("first", "expected"), [({"approved": False}, "False True"), ({**YES, "note": "x"}, "True")])
async def test_a_changed_decision_repeats_a_step_only_after_a_denial(stage: Stage, first: Any, expected: str) -> None:
    async def acts(_: MessagesState) -> None:
        decision = interrupt("Pay?")
        await runlog.current_run().step("act", lambda _: effect(str(decision["approved"])), repeat=False)
        if decision == first:
            raise ConnectionError

    agent = runs(chain(acts).compile())
    await stage.turn(agent, "Hello", "waiting")
    await stage.turn(agent, resume_input(*await stage.interrupts(), first), "failed")
    await stage.turn(agent, resume_input(*await stage.interrupts(), YES))
    assert effects() == expected


@pytest.mark.parametrize(("trouble", "attempts"), [("raises", "pay pay"), ("is stopped", "pay")])
async def test_a_later_tool_that_has_not_finished(stage: Stage, trouble: str, attempts: str) -> None:
    async def pay(_: runlog.Step) -> Any:
        if effect("pay")["pay"] == 1 and trouble == "raises":
            raise ConnectionError
        await ledger.reach("paying")

    def calls(_: MessagesState) -> Any:
        interrupt("Go on?")
        return {"messages": [AIMessage("", tool_calls=[{"id": "c1", "name": "pay", "args": {}}])]}

    async def pays(_: MessagesState) -> None:
        await runlog.current_run().tool("c1", pay, repeat=False)

    await stage.turn(agent := runs(chain(calls, pays).compile()), "Hello", "waiting")
    run_id = await stage.ask(approval := resume_input(*await stage.interrupts(), YES))
    with ledger.holding(["paying"]):
        host = asyncio.create_task(stage.log.record(agent, run_id=run_id))
        await until(lambda: host.done() or ledger.entries("paying"))
        if not host.done():
            await stage.log.cancel(run_id)
        await host
    await stage.turn(agent, approval)
    assert effects() == attempts
