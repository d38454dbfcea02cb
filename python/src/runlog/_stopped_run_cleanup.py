"""Leaves a run that has stopped before its agent has ended: cancels the agent, and tells the cluster.

The reason of the stop is a RunlogError. Its code decides what the host still writes:

- `fenced`, `producer_fenced`: another host has the run, so this one writes nothing.
- `too_large`, or an error that the agent cannot catch: the run fails, unless other code may be able to continue it.
- `run_ended`, `run_deleted`: the cluster has ended the run. The host only reads how.
- `cancelled`: the host closes what is open, and has the cluster end the run.
- `released`: the host gives up its lease, because it shuts down or the run only waits.

These final requests go through `drain_deadline.send`, which limits their time. If no node confirms the end of the run,
the status is `released`, because the run may still be open.
"""

import asyncio
import contextlib
import time
from typing import Any, NamedTuple

from ._api_types import JsonObject
from ._cancelled_run_closing import close_cancelled_run
from ._cluster._api_paths import run_path
from ._errors import RUN_TIMEOUT, RunlogError
from ._events import step_record
from ._hosted_run_state import HostedRun
from ._run_end_delay import delay_end
from ._run_ending import store_failure

_POLL_INTERVAL = 0.5  # between two checks of a stopped run whose code has not returned
# For the requests that end a run. An election alone can delay a write for 10 s, which is all that a release gets.
_END_TIME = 30.0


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
    # After `too_large`, another host would repeat the step, and a proxy would reject its events again.
    has_fatal_error = hosted.execution and reason is hosted.execution.fatal.error
    if reason.code == "too_large" or has_fatal_error:
        return await _fail_or_offer_to_other_code(hosted, reason)
    if reason.code == "cancelled" and hosted.execution:
        await close_cancelled_run(hosted, hosted.execution, agent_task)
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


async def _fail_or_offer_to_other_code(hosted: HostedRun, reason: RunlogError) -> Stop:
    # If a request fails, the next host meets the same error and ends the run.
    with contextlib.suppress(RunlogError, asyncio.TimeoutError):
        if not await hosted.host.leases.drain_deadline.send(_offer_to_other_code(hosted, reason)):
            await delay_end(hosted, "failed")  # the end can start other work, which must not overlap with running steps
            await hosted.host.leases.drain_deadline.send(store_failure(hosted, reason), _END_TIME)
            return Stop("failed", reason)
    return Stop("released", reason)


async def _offer_to_other_code(hosted: HostedRun, reason: RunlogError) -> bool:
    """Leaves a run whose records this code cannot follow to other hosts. It returns False if the run must fail."""
    # Only diverged steps can fit the code of another host, and only a claimed run is offered to other hosts.
    # A crash test lets the run fail instead.
    if reason.code != "steps_diverged" or not hosted.held_run.claim or hosted.held_run.probe.is_crash_test:
        return False
    # With this record, the next host does not count this one as a death.
    hosted.writer.add_after_stop(step_record({"released": True}))
    await hosted.writer.drain()
    await hosted.host.leases.give_back(hosted.held_run, reason.detail)
    return True


async def _report_stop(hosted: HostedRun, reason: RunlogError) -> Stop:
    """Releases a stopped run, or reads it if the cluster has ended it already."""
    run_id = hosted.held_run.run_id
    drain_deadline = hosted.host.leases.drain_deadline
    has_ended = reason.code in ("run_ended", "run_deleted")
    run: JsonObject = {}  # stays empty if the run is still open, or if the request fails
    try:
        if reason.code == "cancelled":
            run = await drain_deadline.send(_release(hosted, reason), _END_TIME)
        else:
            run = await drain_deadline.send(_ended_run(hosted) if has_ended else _release(hosted, reason))
    except RunlogError as error:
        if (reason.code, error.code) == ("cancelled", "run_deleted"):  # as by `delete_thread` with `cancel`
            return Stop("cancelled")
    except TimeoutError:
        pass
    # The timeout of a run reaches its host as a cancel. Only the error of the ended run tells them apart.
    if (run.get("error") or {}).get("code") == RUN_TIMEOUT:
        return Stop("failed", RunlogError(RUN_TIMEOUT, f"run {run_id} has timed out", run))
    if run.get("status") == "cancelled":
        return Stop("cancelled")
    # The agent's own terminal event may have arrived before the cancel took effect.
    if reason.code == "cancelled" and run.get("status") in ("completed", "waiting", "failed"):
        return Stop(run["status"])
    if run or has_ended:
        return Stop("ended", reason)
    return Stop("released", None if reason.code == "released" else reason)


async def _release(hosted: HostedRun, reason: RunlogError) -> JsonObject:
    """Releases the lease of a stopped run. Returns the run if this ends it, or else an empty object."""
    # The run only sleeps, or waits for a message or a child. The cluster makes it ready when that wait is over.
    if hosted.held_run.waits_for and hosted.execution:
        await hosted.writer.drain()
        await hosted.execution.wait_requests.release(hosted.held_run.waits_for)
        return {}
    if reason.code == "released" and hosted.execution:
        record = {"released": True}
        if hosted.held_run.is_cut_off:  # a serverless host is out of time. Too many in a row fail the run
            record["cutOff"] = True
        hosted.writer.add_after_stop(step_record(record))  # the next host does not count this one as a death
    await hosted.writer.drain()
    # An error has stopped a claimed run. After a release, the next claim would get the run and the error again at
    # once. So the lease is left to expire.
    if hosted.held_run.claim and reason.code not in ("released", "cancelled"):
        return {}
    is_cancelled = reason.code == "cancelled"
    await _delete_lease(hosted, end_run=is_cancelled)
    return await _ended_run(hosted) if is_cancelled else {}


async def _delete_lease(hosted: HostedRun, *, end_run: bool) -> None:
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
