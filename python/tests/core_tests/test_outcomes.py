"""An outcome has the status of a run only if a node has confirmed it."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

import pytest

import ledger
import runlog
from proxy import refusal
from runlog._cluster._http import Request, Response
from stage import Stage

Send = Callable[[Request], Awaitable[Response]]
Fault = Callable[[Request, Send], Awaitable[Response]]


def intercept(stage: Stage, monkeypatch: pytest.MonkeyPatch, fault: Fault) -> None:
    """Gives all requests of the stage's client to a function."""
    transport = stage.log._session.nodes._transport
    send = transport.send
    monkeypatch.setattr(transport, "send", lambda request: fault(request, send))


def refused(request: Request, status: int, code: str) -> Response:
    chunks = [b"", refusal(status, code)[1]]

    async def next_chunk() -> bytes:
        return chunks.pop()

    return Response(request.node, status, [], next_chunk, lambda: asyncio.sleep(0))


async def catches_a_divergence(run: runlog.Run) -> None:
    while True:
        with contextlib.suppress(Exception):
            await run.step("new", lambda _: None)


async def streams_too_much(run: runlog.Run) -> None:
    await run.step("old", lambda _: None)
    await run.step("say", lambda step: step.text("too much"))


@pytest.mark.parametrize("fault", ["silence", "refusal"])
@pytest.mark.parametrize(("agent", "code"), [(catches_a_divergence, "steps_diverged"), (streams_too_much, "too_large")])
async def test_a_run_whose_error_is_not_stored_is_released(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, fault: str, agent: Callable[[runlog.Run], Awaitable[None]], code: str
) -> None:
    monkeypatch.setattr("runlog._records._replay_order.GRACE", 0.1 if agent is catches_a_divergence else 600)
    monkeypatch.setattr("runlog._stopped_run_cleanup._END_TIME", 0.05 if fault == "silence" else 600)

    async def old(run: runlog.Run) -> None:
        await run.step("old", lambda _: None)
        ledger.note("old")
        await asyncio.Event().wait()

    async def blocks_the_error(request: Request, send: Send) -> Response:
        if b"RUN_ERROR" in request.body:
            return refused(request, 403, "forbidden") if fault == "refusal" else await asyncio.Future()
        return refused(request, 413, "too_large") if b"too much" in request.body else await send(request)

    run_id = await stage.ask()
    await stage.release_at(old, run_id, "old")
    intercept(stage, monkeypatch, blocks_the_error)
    outcome = await stage.take(agent, run_id, "released")
    assert (outcome.error.code, (await stage.log.run(run_id))["status"]) == (code, "running")


@pytest.mark.parametrize(
    ("status", "code", "wanted"), [(403, "forbidden", "released"), (410, "run_deleted", "cancelled")]
)
async def test_a_cancel_is_the_outcome_only_if_the_run_is_over(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, status: int, code: str, wanted: str
) -> None:
    async def blocks_the_release(request: Request, send: Send) -> Response:
        return refused(request, status, code) if request.method == "DELETE" else await send(request)

    async def agent(run: runlog.Run) -> None:
        await stage.log.cancel(run.run_id, within=600)
        await asyncio.Event().wait()

    intercept(stage, monkeypatch, blocks_the_release)
    await stage.turn(agent, status=wanted)


async def test_a_run_that_has_completed_before_its_cancel_is_completed(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog._lease._drain_deadline.DrainDeadline.send.__defaults__", (0,))
    run_id, has_given_up = await stage.ask(), asyncio.Event()

    async def delays_the_end(request: Request, send: Send) -> Response:
        response = await send(request)
        if b"RUN_FINISHED" in request.body:
            stage.log._session.leases._held_runs[run_id].cancel()  # as a late response to a renewal does
            await has_given_up.wait()
        return response

    async def cancel_tasks(*_: object) -> None:
        has_given_up.set()

    async def agent(_: runlog.Run) -> int:
        return 42

    monkeypatch.setattr("runlog._stopped_run_cleanup._cancel_tasks", cancel_tasks)
    intercept(stage, monkeypatch, delays_the_end)
    assert (await stage.take(agent, run_id, "completed")).result == 42


@pytest.mark.parametrize("value", ["private", 0, None])
async def test_result_raises_if_the_host_has_dropped_a_value(stage: Stage, value: object) -> None:
    async def agent(_: runlog.Run) -> object:
        return value

    run_id = (await stage.turn(agent)).run_id
    assert "private" not in str(await stage.events(run_id, "RUN_FINISHED"))
    if value is None:
        assert await stage.log.result(run_id) is None
    else:
        with pytest.raises(runlog.RunlogError, match="result=True") as raised:
            await stage.log.result(run_id)
        assert raised.value.code == "result_dropped"
