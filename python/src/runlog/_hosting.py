"""Executes the agent of one held run, and ends or releases the run.

`Hosting.run` waits for one of two things. If the agent returns or raises, the host stores the terminal event
(`_run_ending.py`). If the run stops first, for example after a cancel, a drain or a lost lease, the host cancels the
agent and tells the cluster (`_stopped_run_cleanup.py`).
"""

import asyncio
import contextlib
from collections.abc import Awaitable
from contextvars import copy_context
from dataclasses import dataclass
from typing import Any

from ._around_option import hook_for
from ._errors import NOT_THE_AGENTS_FAULT, RunlogError, original_of
from ._failed_last_call_check import reject_failed_last_call
from ._hosted_run_state import Host, HostedRun
from ._lease._held_run import HeldRun
from ._run import Agent, Run, run_of_agent
from ._run_end_delay import delay_end
from ._run_ending import build_completion, finish_steps, store_failure
from ._run_startup import start_up
from ._runtime._around_hook import hooked_in_task
from ._runtime._deferred_cancels import uninterrupted
from ._runtime._own_tasks import start_task
from ._runtime._task_factory import current_run, watch_tasks, working_runs
from ._runtime._thread_origins import watch_threads
from ._runtime._user_functions import contain_exits
from ._steps._wait_scheduler import WaitScheduler
from ._stopped_run_cleanup import leave_stopped_run


@dataclass(frozen=True)
class Outcome:
    """How the work of this host on a run ended."""

    run_id: str
    status: str
    """
    - `completed`: the agent returned.
    - `waiting`: the agent returned after an interrupt.
    - `failed`: the agent raised `error`, or that is a RunlogError with the code `run_timeout`.
    - `cancelled`: somebody cancelled the run.
    - `fenced`: another host took the run over.
    - `ended`: the run ended without this host, for example as lost.
    - `released`: this host gave the run up, or no node has confirmed its end. Another host can continue an open run.
    """
    result: Any = None
    """What the agent returned."""
    error: BaseException | None = None


class Hosting:
    """Runs an agent for as long as this process has the run."""

    def __init__(self, host: Host, held_run: HeldRun) -> None:
        self._host, self._held_run = host, held_run
        self._hosted = HostedRun(host, held_run)
        self._ending: Outcome | None = None  # set while the terminal event is on its way

    async def run(self, agent: Agent) -> Outcome:
        """Returns when this host is done. If its task is cancelled, it releases the run."""
        work = self._start_work(agent)
        try:
            await _WorkOrStop(work, self._held_run)
            # The run can stop while its terminal event is on its way. Only the result of that append says how the run
            # has ended, so wait for it.
            if self._ending:
                with contextlib.suppress(asyncio.TimeoutError):
                    await self._host.leases.drain_deadline.send(asyncio.wait([work]))
            if work.done() and not work.cancelled():
                return work.result()
        except asyncio.CancelledError:
            # The caller has cancelled this task. Release the run without waiting for the user's functions.
            self._held_run.functions.abandon()
            await uninterrupted(self._leave(work))
            raise
        else:
            # The run has stopped before the work was done.
            return await uninterrupted(self._leave(work), hurry=self._held_run.functions.abandon)
        finally:
            await self._clean_up()

    def _start_work(self, agent: Agent) -> asyncio.Task[Outcome]:
        self._held_run.has_global_hooks = self._host.global_hooks
        # These hooks patch asyncio's task factory and Python's threads, to follow those that an agent starts.
        if self._host.global_hooks:
            watch_tasks(self._held_run.loop)
            watch_threads()
        self._host.test_clock.watch(self._held_run, self._scheduler_if_writer_is_idle)
        # The agent's task gets a context that names the run. Tasks and threads that the agent starts inherit it.
        context = copy_context()
        context.run(current_run.set, self._held_run)
        return context.run(start_task, self._work(agent))

    async def _work(self, agent: Agent) -> Outcome:
        """Calls the agent, and stores the end of the run. It raises CancelledError if the run has stopped."""
        result, failure = None, None
        try:
            result = await contain_exits(self._call(agent))
        except Exception as error:
            failure = error
        except asyncio.CancelledError as error:
            # If the run has stopped, `raise_if_stopped` below discards this failure. Otherwise it is the agent's own.
            failure = RuntimeError("the agent raised CancelledError")
            failure.__cause__ = error
        failure = await self._finish_steps(failure)
        self._held_run.raise_if_stopped()
        if failure is None:
            try:
                return await self._complete(result)
            except (RunlogError, TypeError, ValueError) as error:  # for example, the agent has left a message open
                failure = error
        return await self._fail(failure)

    async def _call(self, agent: Agent) -> Any:
        """Prepares the run, and calls the agent inside the hook `around`."""
        execution = await start_up(self._hosted)
        run: Run[Any] = Run(execution, self._host.tenant)
        run_of_agent.set(run)
        self._held_run.around_hook = hook_for(self._host.around, run) if self._host.around else None
        # The run is in `working_runs`, the runs whose agents work in this process, until it stops.
        working_runs.add(self._held_run)
        self._held_run.stopped.add_done_callback(lambda _: working_runs.remove(self._held_run))

        def begin() -> Awaitable[Any]:
            # Keep the agent's context, with what the hook has set, for the functions that `bind_to_run` binds.
            self._held_run.context = copy_context()
            return agent(run)

        with execution.spans.of_run():
            return await hooked_in_task(self._held_run, None, begin)

    async def _finish_steps(self, failure: Exception | None) -> Exception | None:
        """Lets the open steps finish. `failure` is what the agent has raised. Returns the error that fails the run."""
        execution = self._hosted.execution
        if not execution:
            # The agent never began. If the cluster could not be reached, the run must not fail for that.
            if isinstance(failure, RunlogError) and failure.code in NOT_THE_AGENTS_FAULT:
                self._held_run.stop(failure)
            return failure
        if not self._held_run.has_stopped:
            await finish_steps(execution, agent_has_returned=failure is None)
        # A fatal error, such as a divergence, fails the run even if the agent has caught it.
        failure = execution.fatal.error or failure
        self._held_run.probe.reach("end")  # a crash point for tests
        return failure

    async def _complete(self, result: Any) -> Outcome:
        completion = build_completion(self._hosted, result)
        # A result that somebody gets can be the agent's fallback for a failed call. The caller of `record` gets each.
        delivered = completion.stored_result if self._held_run.claim else result
        if completion.status == "completed" and (delivered is None or (isinstance(delivered, str) and not delivered)):
            await reject_failed_last_call(self._hosted)
        # This end can start a deferred child, such as one that cleans up. If so, first wait for the functions of steps
        # that still run after a timeout.
        await delay_end(self._hosted, completion.status)
        self._held_run.raise_if_stopped()
        self._ending = Outcome(self._held_run.run_id, completion.status, result)
        await self._hosted.writer.end(*completion.events)
        return self._ending

    async def _fail(self, failure: Exception) -> Outcome:
        await delay_end(self._hosted, "failed")
        self._held_run.raise_if_stopped()
        self._ending = Outcome(self._held_run.run_id, "failed", error=original_of(failure))
        await store_failure(self._hosted, failure)
        return self._ending

    async def _leave(self, work: asyncio.Task[Outcome]) -> Outcome:
        stop = await leave_stopped_run(self._hosted, work)
        if self._ending and self._ending.status == stop.status and not stop.error:  # the terminal event was only late
            return self._ending
        return Outcome(self._held_run.run_id, stop.status, error=stop.error)

    async def _clean_up(self) -> None:
        """Ends all that this process still does for the run: its lease renewal, its waits and its appends."""
        self._held_run.stop(RunlogError("run_ended"))  # has no effect if the run has stopped for another reason
        self._host.test_clock.forget(self._held_run)
        self._host.leases.drop(self._held_run)
        if self._hosted.execution:
            self._hosted.execution.wait_scheduler.close()
            for racer in self._hosted.execution.race_tasks:
                racer.cancel()
        await self._hosted.writer.close()

    def _scheduler_if_writer_is_idle(self) -> WaitScheduler | None:
        return self._hosted.execution.wait_scheduler if self._hosted.execution and self._hosted.writer.is_idle else None


class _WorkOrStop(asyncio.Future[None]):
    """Is done when the work is done or the run has stopped. A cancel of the task that awaits it stops the run.

    asyncio.run cancels all tasks at its end. The run must stop before the first of them continues. Otherwise a step
    would record that the agent has cancelled it.
    """

    def __init__(self, work: asyncio.Task[Outcome], held_run: HeldRun) -> None:
        super().__init__()
        self._held_run = held_run
        work.add_done_callback(self._end)
        held_run.stopped.add_done_callback(self._end)

    def cancel(self, msg: Any | None = None) -> bool:
        self._held_run.release()
        return super().cancel(msg)

    def _end(self, _: object) -> None:
        if not self.done():
            self.set_result(None)
