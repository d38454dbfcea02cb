"""A node with a `retry_policy` runs from its start in each attempt. Its finished steps, waits and children run once."""

import asyncio
from typing import Any

import pytest
from graphs import runs
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import RetryPolicy, interrupt

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from stage import Stage, resume_input, until


def retried(node: Any, name: str = "node") -> Any:
    policy = RetryPolicy(initial_interval=0, jitter=False, retry_on=Exception)
    return StateGraph(MessagesState).add_node(name, node, retry_policy=policy).add_edge(START, name).compile()


def count(name: str) -> int:
    return len(ledger.entries(name))


def charge(step: runlog.Step) -> str:
    ledger.note(f"charge {step.key}")
    return step.key


def fail_once(name: str, detail: str = "") -> None:
    ledger.note(f"{name} {detail}")
    if count(name) == 1:
        raise ConnectionError


async def saga(_: MessagesState) -> Any:
    run = runlog.current_run()
    receipt = await run.step("charge", charge)
    await run.step("ship", lambda step: fail_once("ship", step.key))
    return {"messages": [("ai", receipt)]}


def synchronous_saga(state: MessagesState) -> Any:
    return asyncio.run(saga(state))


async def calls_subgraph(state: MessagesState) -> Any:
    return await StateGraph(MessagesState).add_node(saga).add_edge(START, "saga").compile().ainvoke(state)


SUBGRAPH = StateGraph(MessagesState).add_node(saga).add_edge(START, "saga").compile(name="node")


@pytest.mark.parametrize("node", [saga, synchronous_saga])
async def test_only_the_failed_step_runs_again_with_its_key(stage: Stage, node: Any) -> None:
    state = (await stage.turn(runs(retried(node)))).result
    assert ledger.entries("charge") == [f"charge {state['messages'][-1].text}"]
    first, second = ledger.entries("ship")
    assert first == second


@pytest.mark.parametrize("node", [SUBGRAPH, calls_subgraph])
async def test_the_run_fails_before_a_subgraph_repeats_a_finished_step(stage: Stage, node: Any) -> None:
    outcome = await stage.turn(runs(retried(node)), status="failed")
    assert "would repeat the finished step charge. Give retry_policy only to" in str(outcome.error)
    assert count("charge") == 1


async def test_a_subgraph_retries_its_own_node(stage: Stage) -> None:
    await stage.turn(runs(retried(retried(saga))))
    assert (count("charge"), count("ship")) == (1, 2)


async def test_a_subgraph_whose_only_step_has_failed_runs_again(stage: Stage) -> None:
    async def ship(_: MessagesState) -> None:
        await runlog.current_run().step("ship", lambda _: fail_once("ship"))

    await stage.turn(runs(retried(StateGraph(MessagesState).add_node(ship).add_edge(START, "ship").compile())))
    assert count("ship") == 2


@pytest.mark.parametrize(("repeat", "status", "shipments"), [(True, "completed", 3), (False, "failed", 2)])
async def test_a_takeover_in_the_second_attempt(stage: Stage, repeat: bool, status: str, shipments: int) -> None:
    async def ship(step: runlog.Step) -> None:
        fail_once("ship", step.key)
        if count("ship") == 2:
            ledger.note("left")
            await asyncio.Event().wait()

    async def node(_: MessagesState) -> None:
        await runlog.current_run().step("charge", charge)
        await runlog.current_run().step("ship", ship, repeat=repeat)

    agent, run_id = runs(retried(node)), await stage.ask()
    await stage.release_at(agent, run_id, "left")
    await stage.take(agent, run_id, status)
    assert (count("charge"), count("ship"), len({*ledger.entries("ship")})) == (1, shipments, 1)


async def test_a_retry_of_the_run_repeats_the_step_that_has_failed_each_attempt(stage: Stage) -> None:
    def ship(_: runlog.Step) -> None:
        ledger.note("ship")
        if count("ship") <= 4:
            raise ConnectionError

    async def node(_: MessagesState) -> None:
        await runlog.current_run().step("charge", charge)
        await runlog.current_run().step("ship", ship)

    agent, run_id = runs(retried(node)), await stage.ask()
    await stage.take(agent, run_id, "failed")
    await stage.take(agent, await stage.log.retry(run_id))
    assert (count("charge"), count("ship")) == (1, 5)


async def test_a_parallel_step_that_still_runs_is_awaited(stage: Stage) -> None:
    async def slow(step: runlog.Step) -> str:
        await until(lambda: count("ship") == 2)
        return charge(step)

    async def pay() -> None:
        await runlog.current_run().step("charge", slow)
        await runlog.current_run().step("mail", lambda _: ledger.note("mail"))

    async def node(_: MessagesState) -> None:
        await asyncio.gather(pay(), runlog.current_run().step("ship", lambda _: fail_once("ship")))

    await stage.turn(runs(retried(node)))
    assert (count("charge"), count("mail")) == (1, 1)


async def test_parallel_steps_with_one_name_keep_their_results(stage: Stage) -> None:
    async def node(_: MessagesState) -> None:
        is_first_done = asyncio.Event()

        async def bill(who: str) -> str:
            if (who == "ann") == bool(count("node")):
                await is_first_done.wait()
            invoice: str = await runlog.current_run().step("bill", lambda _: ledger.note(f"bill {who}") or who)
            is_first_done.set()
            return invoice

        invoices = await asyncio.gather(bill("ann"), bill("bob"))
        fail_once("node", " ".join(invoices))

    await stage.turn(runs(retried(node)))
    assert (count("bill"), ledger.entries("node")) == (2, ["node ann bob"] * 2)


async def test_a_failed_child_is_called_anew_and_a_finished_one_is_not(stage: Stage) -> None:
    async def child(run: runlog.Run) -> None:
        await run.step("work", charge if run.input["job"] == "charge" else lambda _: fail_once("ship"))

    async def node(_: MessagesState) -> None:
        for job in ("charge", "ship"):
            await runlog.current_run().call(job, {"job": job}, agent=stage.thread_id)

    host = asyncio.create_task(stage.log.serve(child, agent=stage.thread_id))
    try:
        await stage.turn(runs(retried(node)))
    finally:
        host.cancel()
        await asyncio.wait([host])
    assert (count("charge"), count("ship")) == (1, 2)


async def test_retries_before_and_after_a_decision(stage: Stage) -> None:
    async def node(state: MessagesState) -> None:
        run = runlog.current_run()
        await saga(state)
        await run.sleep("nap", 0.01)
        ledger.note(f"inbox {await run.inbox('news')}")
        if count("inbox") == 3:
            raise ConnectionError
        interrupt("Go on?")
        await run.step("mail", lambda _: ledger.note("mail"))

    agent = runs(retried(node))
    await stage.turn(agent, status="waiting")
    ledger.note("inbox")
    await stage.turn(agent, resume_input(*await stage.interrupts(), True))
    assert (count("charge"), count("ship"), count("inbox"), count("mail")) == (1, 2, 4, 1)


async def ships_and_packs(_: MessagesState) -> None:
    await saga(_)
    await ledger.reach("packing")


async def packing_agent(run: runlog.Run) -> None:
    await runs(retried(ships_and_packs))(run)


async def test_a_run_of_the_last_release_continues_in_its_second_attempt(
    stage: Stage, last_release: LastRelease
) -> None:
    run_id = await stage.ask()
    await last_release.kill_at(packing_agent, run_id, "packing")
    effects = count("charge"), count("ship")
    await stage.take(packing_agent, run_id)
    assert (count("charge"), count("ship")) == effects


async def test_a_run_of_level_18_continues_in_its_second_attempt(own_stage: Stage) -> None:
    await own_stage.take(packing_agent, await load_old_chat(own_stage, "18-second-attempt-of-a-node"))
    assert ledger.entries() == ["packing"]
