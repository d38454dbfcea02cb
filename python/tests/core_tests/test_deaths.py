"""What happens to a run when its host is stopped or cancelled. test/steps has the rules of all languages."""

import asyncio
import signal
import time
from unittest.mock import ANY

import pytest
import travel

import ledger
import runlog
from stage import Stage, resume_input, until, user_input


async def assert_one_conversation(stage: Stage, outcome: runlog.Outcome) -> None:
    first, weather, booking, second = outcome.result
    assert weather == {"celsius": 21}
    assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]
    assert await stage.contents("assistant") == [first, second]
    assert set(await stage.contents("tool")) == {'{"celsius":21}', booking}


@pytest.mark.short
async def test_a_paused_host_is_fenced_and_stores_nothing(stage: Stage) -> None:
    run_id = await stage.ask()
    paused = await stage.hang(travel.agent, run_id, "model 1")
    paused.send_signal(signal.SIGSTOP)
    woken = asyncio.Event()

    async def successor(run: runlog.Run) -> object:
        assert (run.taken_over, run.epoch) == (True, 2)
        paused.send_signal(signal.SIGCONT)
        await woken.wait()
        return await travel.agent(run)

    taking = asyncio.create_task(stage.take(successor, run_id))
    assert (await asyncio.to_thread(paused.communicate))[0] == "fenced\n"
    woken.set()
    await assert_one_conversation(stage, await taking)


@pytest.mark.parametrize("kind", ["no repeat", "inner", "old confirmation", "earlier call", "after an answer"])
async def test_a_replaced_host_starts_no_step(stage: Stage, kind: str) -> None:
    def pay(_: runlog.Step) -> None:
        ledger.note("pay")

    async def agent(run: runlog.Run) -> None:
        if kind == "after an answer":
            await run.step("model", lambda step: step.tool_call("c", "pay", {}))
        stage.cluster.post(f"/v1/runs/{run.run_id}/lease", {"holder": "other", "steal": True, "ifEpoch": run.epoch})
        if kind == "old confirmation":
            time.sleep(0.34)  # a third of the lease. The blocked loop learns of no renewal
            await run.step("pay", pay)
        elif kind == "inner":
            await run.step("outer", lambda _: run.step("pay", pay, repeat=False))
        else:
            await (run.step("pay", pay, repeat=False) if kind == "no repeat" else run.tool("c", pay))

    async def asks(run: runlog.Run) -> None:
        run.interrupt("q")

    await stage.turn(asks, status="waiting")
    run_id = await stage.ask(resume_input({"id": "q"}, True) if kind == "after an answer" else "Hello")
    async with runlog.Client(stage.cluster.urls, lease=1 if kind == "old confirmation" else 600) as log:
        assert (await log.record(agent, run_id=run_id)).status == "fenced"
    assert ledger.entries() == []


async def test_a_replaced_host_gets_no_result_of_a_step_that_has_begun_early(stage: Stage) -> None:
    async def look(_: runlog.Step) -> str:
        ledger.note("look")
        return "result"

    async def agent(run: runlog.Run) -> None:
        stage.cluster.post(f"/v1/runs/{run.run_id}/lease", {"holder": "other", "steal": True, "ifEpoch": run.epoch})
        ledger.note(await run.step("look", look))

    async with runlog.Client(stage.cluster.urls, lease=600) as log:
        outcome = await log.record(agent)
    assert (outcome.status, ledger.entries(), stage.cluster.step_records(outcome.run_id)) == ("fenced", ["look"], [])


async def test_a_blocked_event_loop_keeps_the_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> int:
        lease = {"holder": "other", "waitMs": 5000}  # this request blocks the loop for longer than the lease
        return stage.cluster.http.post(f"/v1/runs/{run.run_id}/lease", json=lease).json()["code"]

    async with runlog.Client(stage.cluster.urls, lease=3) as log:
        outcome = await log.record(agent)
    assert (outcome.status, outcome.result) == ("completed", "lease_held")


async def hangs_in_answer(run: runlog.Run) -> None:
    async def model(step: runlog.Step) -> None:
        step.text("half")
        ledger.note("hangs")
        try:
            await asyncio.Event().wait()
        finally:
            ledger.note("stopped")

    await run.step("model", model)


@pytest.mark.parametrize("how", ["record", "serve", "close"])
async def test_released_runs_continue_at_once_and_do_not_count(stage: Stage, how: str) -> None:
    run_id = await stage.ask()
    for hosts in (1, 2, 3):
        async with runlog.Client(stage.cluster.urls, lease=600, max_takeovers=0) as log:
            serve = how == "serve"
            task = asyncio.create_task(
                log.serve(hangs_in_answer, prefix=stage.thread_id)
                if serve
                else log.record(hangs_in_answer, run_id=run_id)
            )
            await until(lambda hosts=hosts: len(ledger.entries("hangs")) == hosts)
            if how != "close":
                task.cancel()
                await asyncio.wait([task])
        assert (await task).status == "released" if how == "close" else task.cancelled()
        assert len(ledger.entries("stopped")) == hosts
    assert stage.cluster.step_records(run_id) == [{"begin": "model#1", "host": ANY}, {"released": True}] * 3
    await assert_one_conversation(stage, await stage.take(travel.agent, run_id))


async def test_closing_the_client_ends_serve(stage: Stage) -> None:
    run_id = await stage.ask()
    async with runlog.Client(stage.cluster.urls, lease=600) as log:
        serving = asyncio.create_task(log.serve(hangs_in_answer, prefix=stage.thread_id))
        await until(ledger.entries)
    with pytest.raises(runlog.RunlogError, match="closed"):
        await serving
    lease = (await stage.log.run(run_id))["lease"]
    assert (lease["state"], ledger.entries()) == ("released", ["hangs", "stopped"])


@pytest.mark.short
async def test_ctrl_c_releases_the_run(stage: Stage) -> None:
    run_id = await stage.ask()
    process = await stage.hang(travel.agent, "-", "between")
    process.send_signal(signal.SIGINT)
    await asyncio.to_thread(process.wait)
    assert (await stage.log.run(run_id))["lease"]["state"] == "released"
    assert stage.cluster.step_records(run_id)[-1] == {"released": True}


@pytest.mark.short
async def test_a_cancel_stops_the_agent_and_closes_its_calls(stage: Stage) -> None:
    run_id = await stage.ask()
    process = await stage.hang(travel.agent, run_id, "book")
    await stage.log.cancel(run_id, reason="enough")
    assert (await asyncio.to_thread(process.communicate))[0] == "cancelled\n"
    assert (await stage.log.run(run_id))["status"] == "cancelled"
    assert await stage.roles() == ["user", "assistant", "tool", "tool"]
    await stage.log.cancel(run_id)


async def test_a_cancelled_run_keeps_its_half_text(stage: Stage) -> None:
    run_id = await stage.ask()
    async with runlog.Client(stage.cluster.urls, lease=600) as log:
        recording = asyncio.create_task(log.record(hangs_in_answer, run_id=run_id))
        await until(lambda: stage.contents("assistant"))
        await log.cancel(run_id)
        assert await recording == runlog.Outcome(run_id, "cancelled")
    assert ledger.entries() == ["hangs", "stopped"]
    assert await stage.contents("assistant") == ["half"]


async def test_a_run_that_ends_without_its_host(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await stage.lose(run.run_id)

    assert (await stage.turn(agent, status="ended")).error.code == "run_ended"


async def test_serve_continues_the_run_of_a_dead_server(stage: Stage) -> None:
    run_id = await stage.ask()
    first = await stage.hang(travel.agent, "-", "model 2")
    stage.spawn(travel.agent, "-")
    first.kill()
    assert [event async for _, event in stage.log.tail(run_id)][-1]["type"] == "RUN_FINISHED"
    assert ledger.entries("model") == ["model 1", "model 2", "model 2"]
    second = await stage.ask()
    assert [event async for _, event in stage.log.tail(second)][-1]["type"] == "RUN_FINISHED"


async def test_serve_leaves_other_runs_alone(stage: Stage) -> None:
    other = await stage.log.ask(user_input("Hello"), thread_id=f"other-{time.time_ns()}")
    own = stage.cluster.post("/v1/runs", {"threadId": f"{stage.thread_id}-own", "holder": "a", "takeoverMs": 60_000})
    stage.cluster.http.delete(f"/v1/runs/{own['runId']}/lease", headers={"Run-Epoch": "1"}).raise_for_status()
    stage.spawn(travel.agent, "-")
    assert [event async for _, event in stage.log.tail(await stage.ask())][-1]["type"] == "RUN_FINISHED"
    assert [(await stage.log.run(run_id))["epoch"] for run_id in (other, own["runId"])] == [0, 1]
