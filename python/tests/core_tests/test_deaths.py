"""What happens to a run when its host is killed, paused, stopped or cancelled."""

import asyncio
import hashlib
import signal
import time

import pytest
import travel

import ledger
import runlog
from stage import INTERRUPTED, Stage, question, until


async def assert_one_conversation(stage: Stage, outcome: runlog.Outcome) -> None:
    first, weather, booking, second = outcome.result
    assert weather == {"celsius": 21}
    assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]
    assert await stage.contents("assistant") == [first, second]
    assert set(await stage.contents("tool")) == {'{"celsius":21}', booking}


@pytest.mark.parametrize(
    ("point", "shown", "twice"),
    [
        ("model 1", "answer1", "model 1"),
        ("between", "", None),
        ("book", "celsius", "book"),
        ("model 2", "answer2", "model 2"),
        ("after", "", None),
    ],
)
async def test_only_the_step_that_was_cut_off_runs_again(stage: Stage, point: str, shown: str, twice: str) -> None:
    run_id = await stage.ask()
    await stage.kill_at(travel.agent, run_id, point, shown=shown)
    await assert_one_conversation(stage, await stage.take(travel.agent, run_id))
    for work in ("model 1", "weather", "book", "model 2"):
        assert ledger.entries().count(work) == (2 if work == twice else 1)
    key = hashlib.sha256(f"{run_id}\0tool:book#1".encode()).hexdigest()[:32]
    assert ledger.entries("key") == [f"key {key} 1", f"key {key} 2"][: 2 if twice == "book" else 1]


async def test_a_tool_without_repeat_does_not_run_again(stage: Stage) -> None:
    run_id = await stage.ask("only once")
    await stage.kill_at(travel.agent, run_id, "book", shown="celsius")
    await stage.kill_at(travel.agent, run_id, "model 2")
    outcome = await stage.take(travel.agent, run_id)
    await assert_one_conversation(stage, outcome)
    assert outcome.result[2] == INTERRUPTED
    assert ledger.entries("book") == ["book"]
    assert (await stage.events(run_id, "TOOL_CALL_RESULT"))[-1]["metadata"] == {"interrupted": True}


async def pays_once(run: runlog.Run) -> None:
    await run.step("pay", lambda _: ledger.reach("pay"), repeat=False)


async def test_a_step_without_repeat_raises(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.kill_at(pays_once, run_id, "pay")
    assert isinstance((await stage.take(pays_once, run_id, "failed")).error, runlog.StepInterrupted)
    assert ledger.entries() == ["pay"]
    assert stage.cluster.step_records(run_id) == [{"begin": "pay#1"}, {"step": "pay#1", "interrupted": True}]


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


async def test_a_replaced_host_starts_no_step(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        stage.cluster.post(f"/v1/runs/{run.run_id}/lease", {"holder": "other", "steal": True, "ifEpoch": run.epoch})
        await run.step("pay", lambda _: ledger.note("pay"))

    await stage.turn(agent, status="fenced")
    assert ledger.entries() == []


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
    assert stage.cluster.step_records(run_id) == [{"begin": "model#1"}, {"released": True}] * 3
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


async def test_ctrl_c_releases_the_run(stage: Stage) -> None:
    run_id = await stage.ask()
    process = await stage.hang(travel.agent, "-", "between")
    process.send_signal(signal.SIGINT)
    await asyncio.to_thread(process.wait)
    assert (await stage.log.run(run_id))["lease"]["state"] == "released"
    assert stage.cluster.step_records(run_id)[-1] == {"released": True}


async def test_a_cancel_stops_the_agent_and_closes_its_calls(stage: Stage) -> None:
    run_id = await stage.ask()
    process = await stage.hang(travel.agent, run_id, "book")
    await stage.log.cancel(run_id, reason="enough")
    assert (await asyncio.to_thread(process.communicate))[0] == "cancelled\n"
    assert (await stage.log.run(run_id))["status"] == "cancelled"
    assert await stage.roles() == ["user", "assistant", "tool", "tool"]
    await stage.log.cancel(run_id)


async def test_a_cancel_closes_the_call_of_an_earlier_run(stage: Stage) -> None:
    async def cancels(run: runlog.Run, step: runlog.Step) -> None:
        await stage.log.cancel(run.run_id)
        step.text("an append tells the host of the cancel")
        await asyncio.Event().wait()

    await stage.turn(lambda run: run.step("model", lambda step: step.tool_call("c", "pay", "")))
    await stage.turn(lambda run: run.tool("c", lambda step: cancels(run, step)), status="cancelled")
    assert await stage.contents("tool") == ['{"status":"interrupted","reason":"cancelled"}']


async def test_a_cancelled_run_keeps_its_half_text(stage: Stage) -> None:
    run_id = await stage.ask()
    async with runlog.Client(stage.cluster.urls, lease=2) as log:
        recording = asyncio.create_task(log.record(hangs_in_answer, run_id=run_id))
        await until(lambda: stage.contents("assistant"))
        await log.cancel(run_id)
        assert await recording == runlog.Outcome(run_id, "cancelled")
    assert ledger.entries() == ["hangs", "stopped"]
    assert await stage.contents("assistant") == ["half"]


async def test_after_a_lost_run_each_call_has_a_result(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.kill_at(travel.agent, run_id, "book", shown="celsius")
    await stage.lose(run_id)

    async def agent(run: runlog.Run) -> list[str]:
        return [message["content"] for message in run.messages if message["role"] == "tool"]

    assert (await stage.turn(agent)).result == ['{"celsius":21}', INTERRUPTED]


async def test_a_run_that_ends_without_its_host(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await stage.lose(run.run_id)

    assert (await stage.turn(agent, status="ended")).error.code == "run_ended"


@pytest.mark.parametrize(("points", "status"), [(("model 1",) * 2, "failed"), (("model 1", "model 2"), "completed")])
async def test_takeovers_count_until_a_step_finishes(stage: Stage, points: tuple[str, str], status: str) -> None:
    run_id = await stage.ask()
    for point in points:
        await stage.kill_at(travel.agent, run_id, point, shown="answer")
    async with runlog.Client(stage.cluster.urls, max_takeovers=1) as log:
        assert (await log.record(travel.agent, run_id=run_id, wait=60)).status == status
    if status == "failed":
        assert ledger.entries() == ["model 1", "model 1"]
        assert (await stage.log.run(run_id))["error"]["code"] == "too_many_takeovers"
        assert await stage.roles() == ["user"]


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
    other = await stage.log.ask(question("Hello"), thread_id=f"other-{time.time_ns()}")
    own = stage.cluster.post("/v1/runs", {"threadId": f"{stage.thread_id}-own", "holder": "a", "takeoverMs": 60_000})
    stage.cluster.http.delete(f"/v1/runs/{own['runId']}/lease", headers={"Run-Epoch": "1"}).raise_for_status()
    stage.spawn(travel.agent, "-")
    assert [event async for _, event in stage.log.tail(await stage.ask())][-1]["type"] == "RUN_FINISHED"
    assert [(await stage.log.run(run_id))["epoch"] for run_id in (other, own["runId"])] == [0, 1]
