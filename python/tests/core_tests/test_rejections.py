"""A proxy rejects a write of which a node may have carried out an earlier attempt. The nodes are real."""

import asyncio
import itertools
import re
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import pytest

import runlog
from runlog._cluster import _proxy_rejection_detection, _retry_policy
from runlog._cluster._http import NoAnswer, Request, Response
from runlog._lease import _acquisition, _append_sender, _held_run, _renewal
from stage import Stage


def marked(status: int, first: str) -> str:
    """Returns a text that a proxy rejects. If its first attempt `passes`, the response of the node gets lost.

    If that attempt is `late`, it arrives after the next request with the same path has had its response.
    """
    return f"<{status} {first} {uuid.uuid4()}>".ljust(5000 if status == 413 else 0)


@pytest.fixture
async def proxied(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[runlog.Client]:
    """A client whose proxy rejects marked texts. After a rejection, 20 seconds pass with each renewal."""
    seen: set[bytes] = set()
    late: dict[str, Request] = {}
    skew, rejects = 0, False
    for module in (_proxy_rejection_detection, _retry_policy, _acquisition, _append_sender, _held_run, _renewal):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + skew))

    async def nothing() -> Any:
        return b""

    async def deliver(request: Request) -> None:
        response = await pass_on(request)
        await response.read()
        await response.close()

    async def send(request: Request) -> Response:
        nonlocal rejects
        if not (marks := re.findall(rb"<\d+ \w+ .{36}>", request.body)):
            response = await pass_on(request)
            if request.path in late:
                await deliver(late.pop(request.path))
            return response
        if status := next((int(mark[1:4]) for mark in marks if b"stops" in mark or mark in seen), None):
            rejects |= status != 413
            return Response(request.node, status, [], nothing, nothing)
        seen.update(marks)
        if b"late" in marks[0]:
            late[request.path] = request
        else:
            await deliver(request)
        raise NoAnswer("the connection broke")

    def renewed(*arguments: Any) -> None:
        nonlocal skew
        renew(*arguments)
        skew += 20 * rejects

    async with runlog.Client(stage.cluster.urls[0], lease=1, takeover=30) as log:  # less than the minute of a firewall
        transport, renewer = log._session.nodes._transport, log._session.leases._renewer
        pass_on, renew = transport.send, renewer._renew
        monkeypatch.setattr(transport, "send", send)
        monkeypatch.setattr(renewer, "_renew", renewed)
        yield log


async def test_a_step_has_the_outcome_that_is_stored_and_runs_once(stage: Stage, proxied: runlog.Client) -> None:
    writes: dict[str, Callable[[runlog.Run, str], Awaitable[Any]]] = {
        "step": lambda run, text: run.step("work", lambda _: text),
        "call": lambda run, text: run.call("child", {"state": text}),
    }

    async def check(kind: str, status: int, first: str) -> None:
        async def agent(run: runlog.Run) -> list[Any]:
            try:
                await writes[kind](run, marked(status, first))
                outcome = "stored"
            except runlog.StepFailed as error:
                outcome = "too_large" if "too_large" in str(error) else str(error)
            return [outcome, await run.step("next", lambda _: 2)]

        done = await proxied.record(agent, thread_id=f"{stage.thread_id}.{kind}.{status}.{first}")
        wanted = ["stored" if first == "passes" else "too_large", 2]
        assert (kind, status, done.status, done.result) == (kind, status, "completed", wanted)

    async def child(_: runlog.Run) -> None:
        pass

    async with stage.serving(child):
        cases = [*itertools.product(writes, [413, 403], ["passes", "stops"]), ("step", 200, "stops")]
        await asyncio.gather(*itertools.starmap(check, cases))


async def test_a_late_append_is_not_stored(stage: Stage, proxied: runlog.Client) -> None:
    async def agent(run: runlog.Run) -> None:
        with pytest.raises(runlog.StepFailed, match="too_large"):
            await run.step("work", lambda _: marked(413, "late"))
        await run.step("next", lambda _: 2)

    done = await proxied.record(agent)
    assert done.status == await stage.status(done.run_id) == "completed"


async def test_a_call_that_can_still_arrive_fails_the_run_and_not_its_step(
    stage: Stage, proxied: runlog.Client
) -> None:
    async def agent(run: runlog.Run) -> None:
        with pytest.raises(runlog.StepFailed):
            await run.call("child", {"state": marked(413, "late")}, agent="nobody")

    done = await proxied.record(agent)
    assert done.status == await stage.status(done.run_id) == "failed"
    assert "may still create the child" in str(done.error)


async def test_rejected_text_ends_the_run_so_that_no_host_repeats_it(stage: Stage, proxied: runlog.Client) -> None:
    done = await proxied.record(lambda run: run.step("say", lambda step: step.text(marked(413, "stops"))))
    assert done.status == await stage.status(done.run_id) == "failed"
    assert str(done.error).startswith("too_large: a proxy")


async def test_a_plain_write_is_too_large_only_if_it_is_not_stored(stage: Stage, proxied: runlog.Client) -> None:
    with pytest.raises(runlog.RunlogError, match="too_large"):
        await proxied.ask({"state": marked(413, "stops")})
    with pytest.raises(runlog.RunlogError, match=r"unreachable: .* may have been carried out"):
        await proxied.ask({"state": marked(413, "passes")}, thread_id=stage.thread_id, agent="nobody")

    run_id = str(uuid.uuid4())
    started = {"type": "RUN_STARTED", "threadId": run_id, "runId": run_id}
    with pytest.raises(runlog.RunlogError, match="too_large"):
        await proxied.append(run_id, [started | {"rawEvent": marked(413, "stops")}])
    for tail, event in enumerate([started, {"type": "RUN_ERROR", "message": "failed"}], 1):
        response = await proxied.append(run_id, [event | {"rawEvent": marked(413, "passes")}])
        assert (response["tail"], response["duplicate"]) == (tail, True)
    with pytest.raises(runlog.RunlogError, match=r"unreachable: .* may have been carried out"):
        await proxied.append(f"{run_id}.2", [started | {"runId": f"{run_id}.2", "rawEvent": marked(413, "late")}])
