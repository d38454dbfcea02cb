"""The hook `around`, what a log filter can learn, and a client without global hooks."""

import asyncio
import contextvars
import logging
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext
from typing import Any

import pytest

import ledger
import runlog
from cluster import REPOSITORY
from runlog._lease._held_run import HeldRun
from runlog._records._event_loop_turns import let_code_run
from stage import DAY, Stage

label: contextvars.ContextVar[str | None] = contextvars.ContextVar("label", default=None)


async def record(stage: Stage, around: Any, agent: Any) -> runlog.Outcome:
    async with runlog.Client(stage.cluster.urls, around=around) as log:
        return await log.record(agent, thread_id=stage.thread_id)


def example_of(heading: str) -> str:
    section = (REPOSITORY / "docs/reference/packages.md").read_text().split(f"\n{heading}\n")[1]
    return section.split("```python\n")[1].split("```")[0]


def task_or_thread() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return threading.current_thread()


async def pays(_: runlog.Step) -> str:
    ledger.note("pay")
    return "paid"


def pays_blocking(_: runlog.Step) -> str:
    ledger.note("pay")
    return "paid"


@pytest.mark.short
@pytest.mark.parametrize("timeout", [None, DAY])
async def test_the_hook_runs_in_the_thread_or_task_of_the_code(stage: Stage, timeout: int | None) -> None:
    entered, entered_in = [], []

    @contextmanager
    def around(scope: runlog.Scope) -> Iterator[None]:
        assert (scope.run, scope.step) == (runlog.current_run(), runlog.current_step() or scope.step)
        entered.append((scope.name, scope.in_thread))
        entered_in.append(task_or_thread())
        token = label.set(scope.name or "agent")
        yield
        label.reset(token)
        assert entered_in.pop() is task_or_thread()

    def check_scope(_: object = None) -> str | None:
        assert entered_in[-1] is task_or_thread()
        return label.get()

    async def check_scope_async(_: object = None) -> str | None:
        return check_scope()

    async def agent(run: runlog.Run) -> list[Any]:
        async def outer(_: runlog.Step) -> list[Any]:
            return [await run.step("inner", check_scope), await asyncio.to_thread(check_scope), check_scope()]

        functions = {
            "sync": check_scope,
            "async": check_scope_async,
            "both": lambda _: check_scope_async(),
            "outer": outer,
        }
        return [check_scope(), *[await run.step(name, fn, timeout=timeout) for name, fn in functions.items()]]

    outcome = await record(stage, around, agent)
    assert outcome.result == ["agent", "sync#1", "async#1", "both#1", ["outer#1/inner#1", "outer#1", "outer#1"]]
    assert not entered_in
    assert entered == [
        *[(None, False), ("sync#1", True), ("async#1", False), ("both#1", True), ("both#1", False)],
        *[("outer#1", False), ("outer#1/inner#1", True), ("outer#1", True)],
    ]


@pytest.mark.parametrize("error", [OSError, SystemExit, asyncio.CancelledError])
@pytest.mark.parametrize("fn", [pays, pays_blocking])
async def test_an_error_at_the_exit_discards_no_result(
    stage: Stage, caplog: pytest.LogCaptureFixture, fn: Any, error: type[BaseException]
) -> None:
    @contextmanager
    def around(_: runlog.Scope) -> Iterator[None]:
        yield
        raise error

    outcome = await record(stage, around, lambda run: run.step("pay", fn, retry={"attempts": 3, "delay": 0.01}))
    assert (outcome.status, outcome.result, ledger.entries()) == ("completed", "paid", ["pay"])
    assert [one.exc_info[0] for one in caplog.records if "around" in one.message and one.exc_info] == [error] * 2


@pytest.mark.parametrize("replaces", [False, True])
@pytest.mark.parametrize("is_async", [False, True])
async def test_the_hook_sees_an_exception_and_cannot_change_it(stage: Stage, is_async: bool, replaces: bool) -> None:
    seen = []

    @contextmanager
    def around(_: runlog.Scope) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            seen.append(type(error))
            if replaces:
                raise OSError("of the hook") from None

    async def divides(_: runlog.Step) -> float:
        return 1 / 0

    outcome = await record(stage, around, lambda run: run.step("divide", divides if is_async else lambda _: 1 / 0))
    assert outcome.status == "failed"
    assert "ZeroDivisionError" in str(outcome.error)
    assert seen == [ZeroDivisionError, runlog.StepFailed]


@pytest.mark.parametrize("fn", [pays, pays_blocking])
async def test_an_error_at_the_entry_fails_the_attempt_before_its_function(stage: Stage, fn: Any) -> None:
    def around(scope: runlog.Scope) -> Any:
        if scope.step and scope.step.attempt == 1:
            raise OSError("no connection")
        return nullcontext()

    outcome = await record(stage, around, lambda run: run.step("pay", fn, retry={"attempts": 2, "delay": 0.01}))
    assert (outcome.result, ledger.entries()) == ("paid", ["pay"])
    assert len([one for one in stage.cluster.step_records(outcome.run_id) if "retry" in one]) == 1


async def test_an_async_hook_works_only_in_tasks(stage: Stage) -> None:
    @asynccontextmanager
    async def around(scope: runlog.Scope) -> AsyncIterator[None]:
        await ledger.reach(f"enter {scope.name}")
        yield
        await ledger.reach(f"exit {scope.name}")

    async def agent(run: runlog.Run) -> None:
        await run.step("pay", pays)
        with pytest.raises(runlog.StepFailed, match=r"synchronous context manager if scope\.in_thread"):
            await run.step("blocking", pays_blocking)

    assert (await record(stage, around, agent)).status == "completed"
    assert ledger.entries() == ["enter None", "enter pay#1", "pay", "exit pay#1", "exit None"]


async def test_an_async_hook_lets_asyncio_resolve_names(stage: Stage) -> None:
    @asynccontextmanager
    async def around(_: runlog.Scope) -> AsyncIterator[None]:
        yield

    async def resolve(_: runlog.Step) -> bool:
        return bool(await asyncio.get_running_loop().getaddrinfo("localhost", 80))

    assert (await record(stage, around, lambda run: run.step("resolve", resolve))).result is True


@pytest.mark.parametrize("fn", [pays, pays_blocking])
async def test_a_step_that_has_returned_does_not_time_out_in_the_exit(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, fn: Any
) -> None:
    loop, timers, later = asyncio.get_running_loop(), [], HeldRun.call_later

    def noting_later(hold: HeldRun, seconds: float, callback: Any) -> Any:
        if seconds == DAY:
            timers.append(callback)
        return later(hold, seconds, callback)

    async def pass_the_day() -> None:
        timers.pop()()
        await let_code_run()

    @contextmanager
    def in_thread() -> Iterator[None]:
        yield
        asyncio.run_coroutine_threadsafe(pass_the_day(), loop).result()

    @asynccontextmanager
    async def in_task() -> AsyncIterator[None]:
        yield
        await pass_the_day()

    def around(scope: runlog.Scope) -> Any:
        return nullcontext() if not scope.step else in_thread() if scope.in_thread else in_task()

    monkeypatch.setattr(HeldRun, "call_later", noting_later)
    outcome = await record(stage, around, lambda run: run.step("pay", fn, timeout=DAY))
    assert (outcome.result, ledger.entries(), timers) == ("paid", ["pay"], [])


async def test_a_cancel_during_the_exit_stays_a_cancel(stage: Stage) -> None:
    exits = asyncio.Event()

    @asynccontextmanager
    async def around(scope: runlog.Scope) -> AsyncIterator[None]:
        yield
        if scope.step:
            exits.set()
            await asyncio.Event().wait()

    async def agent(run: runlog.Run) -> bool:
        step = asyncio.create_task(run.step("pay", pays))
        await exits.wait()
        step.cancel()
        await asyncio.wait([step])
        return step.cancelled()

    assert (await record(stage, around, agent)).result is True


async def test_an_invalid_hook_is_rejected(stage: Stage) -> None:
    def undecorated(_: runlog.Scope) -> Iterator[None]:
        yield

    for wrong in (undecorated, pays, "close"):
        with pytest.raises(TypeError, match="around must be a function"):
            runlog.Client(stage.cluster.urls, around=wrong)
    outcome = await record(stage, lambda _: None, lambda run: run.step("pay", pays))
    assert "around must return a context manager, not NoneType" in str(outcome.error)
    assert not ledger.entries()


async def test_the_hook_of_the_reference_gives_each_step_a_scope_of_sentry(stage: Stage) -> None:
    sentry_sdk = pytest.importorskip("sentry_sdk")
    names = {"contextmanager": contextmanager, "runlog": runlog, "sentry_sdk": sentry_sdk, "urls": stage.cluster.urls}
    exec(example_of("### around"), names)

    def tags(_: object = None) -> Any:
        return sentry_sdk.get_isolation_scope().apply_to_event({}, {})["tags"]

    async def agent(run: runlog.Run) -> list[Any]:
        return [await run.step("pay", tags), tags()]

    async with names["log"] as log:
        outcome = await log.record(agent)
    assert outcome.result == [{"run": outcome.run_id, "step": name} for name in ("pay#1", None)]


@pytest.fixture
def logged(caplog: pytest.LogCaptureFixture) -> Iterator[pytest.LogCaptureFixture]:
    """Has the filter of the reference."""
    handler = logging.Handler()
    handler.emit = lambda record: ledger.note(f"{record.run_id} {record.getMessage()}")
    exec(example_of("## Logs of an agent"), {"logging": logging, "runlog": runlog, "handler": handler})
    logging.getLogger("shop").addHandler(handler)
    caplog.set_level(logging.INFO, "shop")
    yield caplog
    logging.getLogger("shop").removeHandler(handler)


@pytest.mark.short
@pytest.mark.usefixtures("logged")
async def test_a_log_filter_knows_the_run_and_leaves_a_replay_out(stage: Stage) -> None:
    say = logging.getLogger("shop").info

    def in_own_thread(_: runlog.Step) -> None:
        (thread := threading.Thread(target=say, args=["thread"])).start()
        thread.join()

    async def agent(run: runlog.Run) -> None:
        async def outer(_: runlog.Step) -> None:
            say("outer begins")
            await run.step("inner", lambda _: say("inner"))
            say("outer goes on")
            if run.epoch == 1:
                await ledger.reach("leave")
                await asyncio.Event().wait()

        say("start")
        await run.step("first", in_own_thread)
        say("between")
        await run.step("outer", outer)
        say("end")

    run_id = await stage.ask()
    await stage.release_at(agent, run_id, "leave")
    await stage.take(agent, run_id)
    say("outside")
    first = ["start", "thread", "between", "outer begins", "inner", "outer goes on"]
    assert ledger.entries(run_id) == [f"{run_id} {text}" for text in [*first, "outer goes on", "end"]]
    assert ledger.entries()[-1] == "None outside"


async def test_a_retry_replays_up_to_the_failed_step(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[bool]:
        before = run.is_replaying()
        await run.step("pay", pays)
        return [before, await run.step("send", lambda _: run.is_replaying() if run.retry_of else 1 / 0)]

    failed = await stage.turn(agent, status="failed")
    assert (await stage.take(agent, await stage.log.retry(failed.run_id))).result == [True, False]


WITHOUT_GLOBAL_HOOKS = """
import asyncio, sys, threading, runlog
from concurrent.futures import ThreadPoolExecutor

def hooks():
    return threading.Thread.start, ThreadPoolExecutor.submit, asyncio.get_running_loop().get_task_factory()

async def agent(run):
    def inner():
        return asyncio.run(run.step("inner", lambda step: runlog.current_run() is run))

    async def outer(step):
        return await asyncio.create_task(asyncio.to_thread(inner))

    print(await run.step("outer", outer), await run.step("synchronous", lambda step: inner()))
    await asyncio.get_running_loop().run_in_executor(None, inner)

async def main():
    before = hooks()
    async with runlog.Client(sys.argv[2:], global_hooks=False) as log:
        print((await log.record(agent, run_id=sys.argv[1])).error)
    assert hooks() == before

asyncio.run(main())
"""


async def test_a_client_without_global_hooks(stage: Stage) -> None:
    run_id = await stage.ask()
    command = [sys.executable, "-c", WITHOUT_GLOBAL_HOOKS, run_id, *stage.cluster.urls]
    output = await asyncio.to_thread(subprocess.check_output, command, cwd=REPOSITORY / "python/src", text=True)
    results, error = output.splitlines()
    assert results == "True True"
    assert "global_hooks=False" in error
    names = [record["step"] for record in stage.cluster.step_records(run_id) if "step" in record]
    assert names == ["outer#1/inner#1", "outer#1", "synchronous#1/inner#1", "synchronous#1"]
