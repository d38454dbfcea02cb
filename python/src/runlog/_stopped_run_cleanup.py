"""Leaves a run that has stopped before its agent has ended: cancels the agent, and tells the cluster.

The reason of the stop is a RunlogError. Its code decides what the host still writes:

- `fenced`, `producer_fenced`: another host has the run, so this one writes nothing.
- `too_large`, or the run's fatal error: the run fails, unless a host with other code may be able to continue it.
- `run_ended`, `run_deleted`: the cluster has ended the run. The host only reads how.
- `cancelled`: the host closes what is open, and has the cluster end the run.
- `released`: the host gives up its lease, because it shuts down or the run only waits.

These final requests go through `last_requests.send`, which limits their time.
"""

import asyncio
import contextlib
import time
from typing import Any, NamedTuple

from ._api_types import JsonObject
from ._cluster._api_paths import run_path
from ._cluster._levels import LEVEL_11_JOBS
from ._errors import RUN_TIMEOUT, RunlogError
from ._events import CANCELLED, result_event, step_record
from ._hosted_run_state import HostedRun
from ._run_end_delay import delay_end, delay_end_after_cancel
from ._run_ending import store_failure
from ._steps._execution import Execution

_POLL_INTERVAL = 0.5  # between two checks of a stopped run whose code has not returned


class Stop(NamedTuple):
    """The fields of the `Outcome` of a stopped run."""

    status: str
    error: RunlogError | None = None


async def leave_stopped_run(hosted: HostedRun, agent_task: asyncio.Task[Any]) -> Stop:
    """Stops the run unless it has stopped already, and returns when this host has nothing more to tell the cluster."""
    hosted.held_run.release()  # only sets the reason `released`, if there is no reason yet
    reason = hosted.held_run.stopped.result()
    # Withdraw unfinished live text at once, because the cluster may end a cancelled run before the agent's cleanup.
    if reason.code == "cancelled" and hosted.execution:
        hosted.execution.provisional_texts.withdraw()
    await _cancel_tasks(hosted, agent_task)

    if reason.code in ("fenced", "producer_fenced"):
        return Stop("fenced", reason)
    # `too_large` means that a proxy rejects what a step sends. Another host would repeat the step, and fail in the same
    # way. A fatal error is one that ends the run even if the agent catches it.
    has_fatal_error = hosted.execution and reason is hosted.execution.fatal.error
    if reason.code == "too_large" or has_fatal_error:
        return await _give_back_or_fail(hosted, reason)
    if reason.code == "cancelled" and hosted.execution:
        await _close_cancelled_run(hosted, hosted.execution, agent_task)
    return await _report_stop(hosted, reason)


async def _cancel_tasks(hosted: HostedRun, agent_task: asyncio.Task[Any]) -> None:
    """Cancels the tasks of the agent and of its open steps, and waits for them for at most the cleanup time."""
    tasks = {agent_task, *(hosted.execution.open_steps.tasks if hosted.execution else ())}
    for task in tasks:
        task.cancel()
    began = time.monotonic()
    while tasks:
        left = began + hosted.held_run.cleanup_time - time.monotonic()  # the end of a drain shortens this time
        if left <= 0:
            break
        _, tasks = await asyncio.wait(tasks, timeout=min(left, _POLL_INTERVAL))


async def _give_back_or_fail(hosted: HostedRun, reason: RunlogError) -> Stop:
    """Handles a run that this host cannot continue: gives it back for a host with other code, or else fails it."""
    # If a request fails, the next host meets the same error and ends the run.
    with contextlib.suppress(RunlogError, asyncio.TimeoutError):
        if await hosted.host.leases.last_requests.send(_give_back(hosted, reason)):
            return Stop("released", reason)
        await delay_end(hosted, "failed")  # the end can start other work, which must not overlap with running steps
        await hosted.host.leases.last_requests.send(store_failure(hosted, reason))
    return Stop("failed", reason)


async def _give_back(hosted: HostedRun, reason: RunlogError) -> bool:
    """Leaves a run whose records this code cannot follow to other hosts. It returns False if the run must fail."""
    # Only diverged steps can fit the code of another host, and only a claimed run is offered to other hosts.
    if reason.code != "steps_diverged" or not hosted.held_run.claim or hosted.held_run.probe.is_test:
        return False
    if not await hosted.host.levels.has(LEVEL_11_JOBS):
        return False
    hosted.writer.add_after_stop(step_record({"released": True}))
    await hosted.writer.drain()
    return await hosted.host.leases.give_back(hosted.held_run, reason.detail)


async def _close_cancelled_run(hosted: HostedRun, execution: Execution, agent_task: asyncio.Task[Any]) -> None:
    """Writes the last events of a cancelled run, and waits for its running code if other work follows its end."""
    execution.provisional_texts.withdraw()  # again, for the text of the agent's cleanup
    _cancel_open_calls(hosted, execution)
    # `delay_end_after_cancel` waits for the functions of steps. An agent without steps counts as such a function.
    if not execution.journal.attempt_counts and not agent_task.done():
        end_function = hosted.held_run.functions.begin()
        agent_task.add_done_callback(lambda _: end_function())
    await delay_end_after_cancel(hosted)


def _cancel_open_calls(hosted: HostedRun, execution: Execution) -> None:
    """Gives the result "cancelled" to each tool call that this host has begun, and that the cluster will not close.

    The cluster closes only the calls that this run has made. So this host closes those that an earlier run has made:
    a call that this run has approved, or a call of a failed run that this run retries.
    """
    has_result_by_call_id = execution.has_result_by_call_id
    begun_by_failed_runs = execution.journal.retried_calls  # in a retry: the calls of the runs before it
    # These calls need no result from this host: they have one, or this run has made them, so the cluster adds it.
    needs_no_result = {
        call_id
        for call_id, has_result in has_result_by_call_id.items()
        if has_result or call_id not in begun_by_failed_runs
    }
    for call_id in sorted(execution.begun_calls - needs_no_result):
        hosted.writer.add_after_stop(result_event(call_id, CANCELLED, {"interrupted": True}))


async def _report_stop(hosted: HostedRun, reason: RunlogError) -> Stop:
    """Releases a stopped run, or reads it if the cluster has ended it already."""
    run_id = hosted.held_run.run_id
    ended = reason.code in ("run_ended", "run_deleted")
    run: JsonObject = {}  # stays empty if the run is still open, or if the request fails
    with contextlib.suppress(RunlogError, asyncio.TimeoutError):
        run = await hosted.host.leases.last_requests.send(_ended_run(hosted) if ended else _give_up(hosted, reason))
    # The timeout of a run reaches its host as a cancel. Only the error of the ended run tells them apart.
    if (run.get("error") or {}).get("code") == RUN_TIMEOUT:
        return Stop("failed", RunlogError(RUN_TIMEOUT, f"run {run_id} has timed out", run))
    if "cancelled" in (run.get("status"), reason.code):
        return Stop("cancelled")
    if ended:
        return Stop("ended", reason)
    return Stop("released", None if reason.code == "released" else reason)


async def _give_up(hosted: HostedRun, reason: RunlogError) -> JsonObject:
    """Releases the lease of a stopped run. Returns the run if this ends it, or else an empty object."""
    # `waits_for` is set if the run has stopped because it only sleeps, or waits for a message or a child. The release
    # passes that condition to the cluster, which makes the run ready when it holds.
    if hosted.held_run.waits_for and hosted.execution:
        await hosted.writer.drain()
        await hosted.execution.wait_requests.release(hosted.held_run.waits_for)
        return {}
    if reason.code == "released" and hosted.execution:
        # `_leases.py` sets `is_cut_off` if a serverless invocation runs out of time. Too many in a row fail the run.
        record = {"released": True} | ({"cutOff": True} if hosted.held_run.is_cut_off else {})
        hosted.writer.add_after_stop(step_record(record))  # the next host does not count this one as a death
    await hosted.writer.drain()
    # An error has stopped a claimed run. After a release, the next claim would get the run and the error again at
    # once. So the lease is left to expire.
    if hosted.held_run.claim and reason.code not in ("released", "cancelled"):
        return {}
    is_cancelled = reason.code == "cancelled"
    await _release_lease(hosted, end_run=is_cancelled)
    return await _ended_run(hosted) if is_cancelled else {}


async def _release_lease(hosted: HostedRun, *, end_run: bool) -> None:
    """With `end_run`, the cluster ends the cancelled run, and closes its open messages and tool calls."""
    try:
        await hosted.host.leases.release(hosted.held_run, end=end_run)
    except RunlogError as error:
        if error.code != "run_ended":
            raise


async def _ended_run(hosted: HostedRun) -> JsonObject:
    """Polls until the run has ended, and returns it."""
    while True:
        run = await hosted.host.nodes.read(run_path(hosted.held_run.run_id), urgent=True)
        if run["ended"]:
            return run
        await asyncio.sleep(0.02)
