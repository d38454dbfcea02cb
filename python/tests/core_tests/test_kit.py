"""runlog.testing, `check`, and an old host that gives a run back during a deploy."""

import asyncio
import itertools
import time
from collections.abc import Awaitable
from dataclasses import dataclass
from typing import Any

import httpx
import pytest

import runlog
from runlog.testing import CrashTestFailed, Effect, TestCluster, crash_test, runlog_cluster  # noqa: F401

HOURS = 8 * 3600
pytestmark = pytest.mark.usefixtures("kit")


@pytest.fixture
def node(kit: None, request: pytest.FixtureRequest) -> TestCluster:
    return request.getfixturevalue("runlog_cluster")


def bakery(effect: Effect) -> Any:
    async def agent(run: runlog.Run) -> str:
        await run.step("model", lambda step: step.text("One bread."))
        await run.step("charge", lambda step: effect("charge", step.key))
        await run.sleep("bake", HOURS)
        return "delivered"

    return agent


async def test_a_skip_ends_a_sleep(node: TestCluster) -> None:
    serving = asyncio.create_task(node.log.serve(bakery(lambda *_: None), result=True))
    run_id = await node.log.ask({})
    await node.skip(HOURS)
    assert await asyncio.wait_for(node.log.result(run_id), 60) == "delivered"
    serving.cancel()


async def test_a_skip_ends_a_sleep_that_the_host_keeps(node: TestCluster) -> None:
    began = asyncio.Event()
    recording = asyncio.create_task(node.log.record(lambda run: began.set() or run.sleep("bake", HOURS)))
    await began.wait()
    await node.skip(HOURS)
    assert (await asyncio.wait_for(recording, 60)).status == "completed"


async def test_a_correct_agent_survives_each_point() -> None:
    assert (await crash_test(bakery)).points == 10


async def test_children_interrupts_and_timeouts() -> None:
    def create(effect: Effect) -> Any:
        async def agent(run: runlog.Run) -> Any:
            if run.input.get("resume"):
                return await run.step("pay", lambda _: effect("pay"), repeat=False)
            with pytest.raises(runlog.StepFailed):
                await run.call("slow", {"seconds": HOURS}, agent="child", timeout=3600)
            run.interrupt("q", message=await run.call("quick", {"seconds": 60}, agent="child"))

        return agent

    async def child(run: runlog.Run) -> str:
        await run.sleep("nap", run.input["seconds"])
        return "Pay?"

    with pytest.warns(UserWarning, match="the child child .* fails even without a crash"):
        assert (await crash_test(create, agents={"child": child}, answer=lambda _: True)).points >= 12


async def test_changed_beside_a_parallel_step() -> None:
    await crash_test(lambda _: lambda run: asyncio.gather(later(run.changed("new")), run.step("a", lambda _: None)))


async def later(work: Awaitable[Any]) -> Any:
    await asyncio.sleep(0)
    return await work


@dataclass
class Order:
    breads: int


async def test_typed_agents() -> None:
    shop, oven = runlog.TypedAgent("shop", Order, int), runlog.TypedAgent("oven", Order, Order)
    baked = set()

    async def sell(run: runlog.Run[Order]) -> int:
        baked.add((run.agent, breads := (await run.call("bake", run.input, agent=oven)).breads))
        return breads

    async def bake(run: runlog.Run[Order]) -> Order:
        return Order(run.input.breads + 1)

    await crash_test(lambda _: sell, agent=shop, input=Order(2), agents={oven: bake})
    assert baked == {("shop", 3)}
    with pytest.raises(TypeError, match="pass the TypedAgent"):
        await crash_test(lambda _: sell, input=Order(2))


async def test_passing_the_agent_instead_of_its_factory() -> None:
    with pytest.raises(TypeError, match="takes `effect` and returns the agent, but it has raised AttributeError"):
        await crash_test(bakery(print))


async def writes_a_variable(run: runlog.Run, _: Effect) -> list[int]:
    prices: list[int] = []
    await run.step("price", lambda _: prices.append(12))
    return prices


async def decides_by_the_clock(run: runlog.Run, _: Effect) -> None:
    began = time.monotonic()
    opened = await run.step("open", lambda _: time.monotonic())
    await run.step("answer", lambda step: step.text("late" if began <= opened else "early"))


async def has_an_effect_outside_steps(run: runlog.Run, effect: Effect) -> None:
    await run.step("price", lambda _: 12)
    effect("mail")


async def has_no_key(run: runlog.Run, effect: Effect) -> None:
    await run.step("charge", lambda _: effect("charge"))


async def loops_over_a_set(run: runlog.Run, _: Effect) -> None:
    for city in {"Bern", "Genf"}:
        await run.step(city, lambda _: None)


async def changes_its_order(run: runlog.Run, _: Effect) -> None:
    for name in "ba" if run.taken_over else "ab":
        await run.step(name, lambda _: None)


async def has_no_script(run: runlog.Run, _: Effect, numbers: Any = itertools.count()) -> int:  # noqa: B008
    return await run.step("model", lambda _: next(numbers))


@pytest.mark.parametrize(
    ("agent", "message"),
    [
        (writes_a_variable, r"step price#1 is stored \(.*test_kit.py:\d+\).\nThe result is \[\], but \[12\]"),
        (decides_by_the_clock, r'test_kit.py:\d+\).\nMessage 1 .*"early"'),
        (has_an_effect_outside_steps, r'"mail" \(.*test_kit.py:\d+\) happens 2 times.*\nIt is outside steps'),
        (has_no_key, r'"charge" \(.*test_kit.py:\d+\) happens 2 times.*\nIt has no key'),
        (loops_over_a_set, r"A loop over a set calls the step \w+#1 \(.*test_kit.py:\d+\)"),
        (changes_its_order, r"step a#1 \(.*test_kit.py:\d+\).\nThe status is failed \(.*steps_diverged.*a#1"),
        (has_no_script, "Two runs without a crash differ"),
    ],
)
async def test_mistakes(agent: Any, message: str) -> None:
    with pytest.raises(CrashTestFailed, match=message):
        await crash_test(lambda effect: lambda run: agent(run, effect))


def with_steps(*names: str) -> Any:
    async def agent(run: runlog.Run) -> None:
        for name in names:
            await run.step(name, lambda _: None)
        await run.sleep("bake", HOURS)
        await run.step("deliver", lambda _: None)

    return agent


async def sleeping_run(node: TestCluster, agent: Any) -> str:
    run_id = await node.log.ask({}, agent="bakery")
    async with runlog.Client(node.url) as log:
        serving = asyncio.create_task(log.serve(agent, agent="bakery"))
        while (await log.run(run_id)).get("wait", {}).get("for") != "time":
            await asyncio.sleep(0.01)
        serving.cancel()
    return run_id


async def test_check_finds_a_renamed_step_and_writes_nothing(node: TestCluster) -> None:
    run_id = await sleeping_run(node, with_steps("charge"))
    before = await node.log.run(run_id)
    assert await node.log.check(with_steps("charge"), agent="bakery") == runlog.Checked(1, [])
    assert await node.log.check(with_steps("pay")) == runlog.Checked(0, [])
    [diverged] = (await node.log.check(with_steps("pay"), agent="bakery")).diverged
    assert (diverged.run_id, diverged.step) == (run_id, "charge#1")
    after = await node.log.run(run_id)
    assert (after["tail"], after["epoch"]) == (before["tail"], before["epoch"])


async def test_an_old_host_gives_the_run_back(node: TestCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """A rolling deploy with `changed`."""
    monkeypatch.setattr("runlog._records._replay_order.GRACE", 0.05)
    old_began = asyncio.Event()

    async def new(run: runlog.Run) -> None:
        await (with_steps("check", "charge") if await run.changed("fraud") else with_steps("charge"))(run)

    async def old(run: runlog.Run) -> None:
        old_began.set()
        await with_steps("charge")(run)

    run_id = await sleeping_run(node, new)
    async with runlog.Client(node.url) as first, runlog.Client(node.url) as second:
        serving = [asyncio.create_task(first.serve(old, agent="bakery"))]
        skipping = asyncio.create_task(node.skip(HOURS))
        await old_began.wait()
        serving.append(asyncio.create_task(second.serve(new, agent="bakery")))
        await node.log.result(run_id)
        await skipping
        for task in serving:
            task.cancel()
    assert (await node.log.run(run_id))["epoch"] == 3


async def test_check_counts_the_runs_that_it_leaves_out(node: TestCluster, caplog: pytest.LogCaptureFixture) -> None:
    for thread_id in ("a:1", "a:2", "b:1"):
        await node.log.ask({}, agent="bakery", thread_id=thread_id)
    async with runlog.Client(node.url, tenant="a") as log:
        for options, left_out in ({}, 0), ({"max": 1}, 1), ({"prefix": "1"}, 1):
            assert (await log.check(with_steps(), agent="bakery", **options)).left_out == left_out
        found = await log.check(with_steps(), agent="bakery")
        assert (found.checked, found.skipped) == (0, 2)  # they have no steps yet
        assert "left out" not in caplog.text
        assert (await log.check(with_steps())).left_out == 2
    assert "all 2 open runs. The oldest has agent='bakery'" in caplog.text


async def test_status_and_metadata_apply_after_a_resume() -> None:
    async def agent(run: runlog.Run) -> None:
        assert run.metadata == {"user": "ann"}
        await run.step("look", lambda _: None)
        if not run.input.get("resume"):
            run.interrupt("ok")
        elif not run.input["resume"][0]["payload"]:
            raise ValueError("no money")

    options: dict[str, Any] = {"status": "completed", "metadata": {"user": "ann"}}
    await crash_test(lambda _: agent, answer=lambda _: True, **options)
    with pytest.raises(CrashTestFailed, match=r"after decision 1 ends as failed, not as completed.\n.*no money"):
        await crash_test(lambda _: agent, answer=lambda _: False, **options)
    with pytest.raises(CrashTestFailed, match="Pass answer"):
        await crash_test(lambda _: agent, **options)


async def test_a_skip_warns_of_a_run_in_work(node: TestCluster) -> None:
    httpx.post(f"{node.url}/v1/runs", json={"runId": "busy", "holder": "h"}).raise_for_status()
    with pytest.warns(UserWarning, match="still works on run busy"):
        await node.skip(1)


async def test_a_mocked_httpx_and_a_frozen_date(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(httpx.AsyncClient, "send", None)
    monkeypatch.setattr(time, "time", lambda: 1e9)
    await crash_test(bakery, status="completed")


async def test_a_skip_ends_a_sleep_under_a_frozen_date(node: TestCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: 1e9 + 0.0005)
    serving = asyncio.create_task(node.log.serve(lambda run: run.sleep("short", 3)))
    run_id = await node.log.ask({})
    await node.skip(3)
    await node.skip(0)
    assert (await node.log.run(run_id))["status"] == "completed"
    serving.cancel()


def test_a_frozen_event_loop_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(asyncio.BaseEventLoop, "time", lambda _: 1.0)
    with pytest.raises(RuntimeError, match="frozen"):
        asyncio.run(crash_test(bakery))


async def test_summaries_in_a_crash_test_and_a_check(node: TestCluster) -> None:
    async def agent(run: runlog.Run) -> None:
        assert run.messages[0]["content"].endswith("GIST")
        await run.sleep("bake", HOURS)

    roles = enumerate(["user", "assistant", "user"])
    input = {"messages": [{"id": f"m{n}", "role": role, "content": "Hi"} for n, role in roles]}
    summarize = runlog.Summarize(1, lambda messages, step: "GIST")
    await crash_test(lambda _: agent, input=input, summarize=summarize, status="completed")

    await node.log.ask(input)
    await node.log.serve(agent, summarize=summarize, idle=0)
    assert await node.log.check(agent, summarize=summarize) == runlog.Checked(1, [])
    assert [one.step for one in (await node.log.check(agent)).diverged] == ["%summary#1"]
    with pytest.raises(TypeError, match="keep_chars"):
        runlog.Summarize(1, summarize.write, keep_chars=1)
