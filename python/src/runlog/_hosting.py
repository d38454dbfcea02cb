"""Executes the agent of one held run, and ends or releases the run.

`Hosting.run` waits for one of two things. If the agent returns or raises, `_work` stores the terminal event. If the run
stops first, for example after a cancel, a drain or a lost lease, `_leave` cancels the agent and tells the cluster.
"""

import asyncio
import contextlib
import math
import time
from collections.abc import Awaitable, Callable
from contextvars import copy_context
from dataclasses import dataclass, field
from typing import Any

from ._api_types import JsonObject
from ._around_option import Around, hook_for
from ._cluster._append_batching import AppendBatcher
from ._cluster._conversation_cache import ConversationCache
from ._cluster._levels import LEVEL_9_RETRIES, LEVEL_11_JOBS, LEVEL_13_LIFETIMES, Levels
from ._cluster._nodes import Nodes, run_path
from ._cluster._run_reads import find_run, read_first_input
from ._cluster._tenant import Tenant
from ._errors import RUN_TIMEOUT, RunlogError, original_of
from ._events import CANCELLED, EXPECTS, NEEDS, UNSET, result_event, step_record, with_metadata
from ._lease._leases import HeldRun, Leases
from ._lease._run_writer import REJECTIONS, RunWriter
from ._records._failures import failure_of
from ._records._journal import Journal, read_journal
from ._records._terminal_event import error_event, finished_event, usage_field
from ._run import Agent, Run, run_of_agent
from ._runtime._agent_tasks import current_run, watch_tasks, working_runs
from ._runtime._around_hook import hooked_in_task
from ._runtime._exit_guard import contain_exits
from ._runtime._threads import watch_threads
from ._runtime._user_functions import uninterrupted
from ._steps._execution import Execution
from ._steps._test_clock import TestClockFollower
from ._steps._wait_scheduler import Waits
from ._typed import result_to_json, unset_of_result

_NOT_THE_AGENTS_FAULT = ("unreachable", "unavailable", "overloaded", "closed")
_POLL_INTERVAL = 0.5  # between two checks of a stopped run whose code has not returned
_END_TIME = 10.0  # how long an end waits for functions. A cancel has the same default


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
    - `released`: this host gave the run up. Another host can continue it.
    """
    result: Any = None
    """What the agent returned."""
    error: BaseException | None = None


@dataclass(frozen=True)
class Host:
    """What the runs of one call of `serve` or `record` share."""

    nodes: Nodes
    appends: AppendBatcher
    leases: Leases
    levels: Levels
    test_clock: TestClockFollower
    max_takeovers: int
    publishes_result: bool
    """Whether RUN_FINISHED gets what the agent returns."""
    tenant: Tenant
    around: Around | None = None
    global_hooks: bool = True
    summarizes: bool = False
    """Whether the agent reads its conversation itself, after its summaries."""
    conversations: ConversationCache = field(default_factory=ConversationCache)


class Hosting:
    """Runs an agent for as long as this process has the run."""

    def __init__(self, host: Host, held_run: HeldRun) -> None:
        self._host = host
        self._nodes = host.nodes
        self._leases = host.leases
        self._held_run = held_run
        # A run of `record` retries an append until its lease and its takeover time are surely over.
        retry_timeout = held_run.retry_timeout if held_run.claim else host.leases.lease + host.leases.takeover + 10
        self._writer = RunWriter(host.appends, held_run, retry_timeout)
        self._journal: Journal | None = None
        self._execution: Execution | None = None
        self._ending: Outcome | None = None  # set while the terminal event is on its way

    async def run(self, agent: Agent) -> Outcome:
        """Returns when this host is done. If its task is cancelled, it releases the run."""
        self._held_run.has_global_hooks = self._host.global_hooks
        if self._host.global_hooks:
            watch_tasks(self._held_run.loop)
            watch_threads()
        self._host.test_clock.watch(self._held_run, self._idle_waits)
        # The agent's task gets a context that names the run. Tasks and threads that the agent starts inherit it.
        context = copy_context()
        context.run(current_run.set, self._held_run)
        work = context.run(asyncio.create_task, self._work(agent))
        try:
            await _WorkOrStop(work, self._held_run)
            # The run can stop while its terminal event is on its way. Only the result of that append says how the run
            # has ended, so wait for it.
            if self._ending:
                with contextlib.suppress(asyncio.TimeoutError):
                    await self._leases.last_requests.send(asyncio.wait([work]))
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

    async def _clean_up(self) -> None:
        """Ends all that this process still does for the run: its lease renewal, its waits and its appends."""
        self._held_run.stop(RunlogError("run_ended"))  # has no effect if the run has stopped for another reason
        self._host.test_clock.forget(self._held_run)
        self._leases.drop(self._held_run)
        if self._execution:
            self._execution.waits.close()
            for racer in self._execution.race_tasks:
                racer.cancel()
        await self._writer.close()

    def _idle_waits(self) -> Waits | None:
        """Returns the waits of the run for the test clock, if all its events are stored."""
        return self._execution.waits if self._execution and self._writer.is_idle else None

    def _stop_diverged(self, error: RunlogError) -> None:
        """Stops a claimed run whose agent has diverged from its records.

        Another host may have the right code. It must not find records of how this agent has handled the error.
        """
        if self._held_run.claim and not self._held_run.probe.is_test:
            self._held_run.stop(error)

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
        # Let the open steps finish. A fatal error, such as a divergence, fails the run even if the agent has caught it.
        if self._execution:
            if not self._held_run.has_stopped:
                await self._execution.finish(returned=failure is None)
            failure = self._execution.fatal.error or failure
            self._held_run.probe.reach("end")  # a crash point for tests
        elif isinstance(failure, RunlogError) and failure.code in _NOT_THE_AGENTS_FAULT:
            # `_prepare` could not reach the cluster, so the agent never began. The run must not fail for that.
            self._held_run.stop(failure)
        self._held_run.raise_if_stopped()
        # Store the terminal event.
        if failure is None:
            try:
                return await self._complete(result)
            except (RunlogError, TypeError, ValueError) as error:  # for example, the agent has left a message open
                failure = error
        await self._await_functions_before("failed")
        self._held_run.raise_if_stopped()
        self._ending = Outcome(self._held_run.run_id, "failed", error=original_of(failure))
        await self._fail(failure)
        return self._ending

    async def _call(self, agent: Agent) -> Any:
        """Prepares the run, and calls the agent inside the hook `around`."""
        execution = await self._prepare()
        run: Run[Any] = Run(execution, self._host.tenant)
        run_of_agent.set(run)
        self._held_run.around_hook = hook_for(self._host.around, run) if self._host.around else None
        working_runs.add(self._held_run)
        self._held_run.stopped.add_done_callback(lambda _: working_runs.remove(self._held_run))

        def begin() -> Awaitable[Any]:
            self._held_run.context = copy_context()
            return agent(run)

        with execution.spans.of_run():
            return await hooked_in_task(self._held_run, None, begin)

    async def _prepare(self) -> Execution:
        """Reads what earlier hosts have stored, and everything else that the agent needs."""
        held_run = self._held_run
        if held_run.replaced:  # this process still works on the same run with an older lease
            await held_run.replaced.dropped.wait()
            held_run.replaced = None
        if held_run.slots:
            await held_run.slots.granted(held_run)

        # Repair what an earlier host has left unfinished: a missing first event, and open messages and tool calls.
        journal = self._journal = await read_journal(self._nodes, held_run)
        if journal.started is None:
            await self._writer.commit(
                [{"type": "RUN_STARTED", "threadId": held_run.thread_id, "runId": held_run.run_id}]
            )
        for withdrawal in journal.withdrawals.values():
            self._writer.stream(withdrawal)
        self._check_takeovers(journal)

        await self._read_missing_fields(journal)
        branch = await self._branch()
        execution = Execution(self._nodes, self._host.levels, held_run, self._writer, journal, branch)
        execution.result_is_stored |= self._host.publishes_result
        execution.fatal.on_divergence = self._stop_diverged
        await execution.publish_earlier_results()
        self._execution = execution
        return execution

    def _check_takeovers(self, journal: Journal) -> None:
        """Raises `too_many_takeovers` if too many hosts in a row have made no progress with the run."""
        # For a claimed run, the cluster counts the hosts that have died.
        if not self._held_run.claim and journal.takeovers > self._host.max_takeovers:
            raise RunlogError("too_many_takeovers", f"{journal.takeovers} hosts in a row died without finishing a step")
        times = journal.cut_offs
        if self._leases.is_invocation and times > self._host.max_takeovers:
            why = f"A step was cut off {times} times in a row. It takes longer than one invocation of the handler."
            raise RunlogError("too_many_takeovers", why, {"cutOffs": times})

    async def _read_missing_fields(self, journal: Journal) -> None:
        """Reads the facts about the run that have not come with its lease."""
        held_run = self._held_run
        if held_run.is_retry and not held_run.claim:  # a retry works for the creator of the first run
            held_run.created_by = (await find_run(self._nodes, held_run.first_run_id) or {}).get("createdBy")
        if held_run.metadata is None:  # the response to the claim has left it out
            held_run.metadata = (await find_run(self._nodes, held_run.run_id) or {}).get("metadata") or {}
        # A run that resumes interrupts continues work that began in an earlier run, and needs that run's input.
        # A deferred child, the only kind of run with a `callerStatus`, has no metadata, and needs the same read.
        if journal.has_decisions or held_run.run.get("callerStatus"):
            journal.first_input, journal.first_unset = await read_first_input(self._nodes, held_run.run_id)

    async def _branch(self) -> JsonObject:
        """Returns the conversation of the run. A short one has come with the claim."""
        held_run = self._held_run
        if held_run.claim and held_run.claim.get("messages") is not None:
            branch: JsonObject = {
                name: held_run.claim[name] for name in ("messages", "runIds") if name in held_run.claim
            }
        elif self._host.summarizes:  # the agent reads its conversation itself
            branch = {"messages": []}
        else:
            branch = await self._host.conversations.read_branch(self._nodes, held_run.thread_id, held_run.first_run_id)
        # A retry gets the conversation of its first run. The `runIds` of that branch lack the retry, so they are left
        # out. Code that needs them reads them itself.
        return {"messages": branch["messages"]} if held_run.is_retry else branch

    async def _complete(self, result: Any) -> Outcome:
        """Stores RUN_FINISHED for an agent that has returned."""
        execution, held_run = self._execution, self._held_run
        assert execution is not None
        event = finished_event(held_run.run_id, held_run.thread_id, execution.notes) | self._usage()
        interrupts = event["outcome"]["interrupts"] if "outcome" in event else []
        await self._require_levels_for(interrupts)
        # `returned` is the JSON of the result, or None if the log does not get it. `unset` describes the fields of
        # pydantic models in it that were not set.
        is_stored = execution.result_is_stored and not interrupts
        returned = result_to_json(execution.result_for_caller(result), execution.typed_agent) if is_stored else None
        unset = [] if returned is None else unset_of_result(execution.result_for_caller(result), execution.typed_agent)
        # A caller reads the result from a step record, unless RUN_FINISHED has it.
        for_caller: JsonObject = {"unset": unset} if unset else {}
        if returned is not None and self._host.publishes_result:
            if unset:
                event = with_metadata(event, event.get("metadata", {}) | {UNSET: unset})
            event["result"] = returned
        elif returned is not None:
            for_caller["returned"] = returned
        records = [step_record(for_caller)] if for_caller else []
        status = "waiting" if interrupts else "completed"
        await self._await_functions_before(status)
        held_run.raise_if_stopped()
        self._ending = Outcome(held_run.run_id, status, result)
        await self._writer.end(*records, event)
        return self._ending

    async def _require_levels_for(self, interrupts: list[JsonObject]) -> None:
        """Checks that the cluster is new enough for the options of these interrupts."""
        levels, retry_timeout = self._host.levels, self._held_run.retry_timeout
        if any(EXPECTS in interrupt.get("metadata", ()) for interrupt in interrupts):
            await levels.require(LEVEL_13_LIFETIMES, "what an interrupt expects", retry_timeout=retry_timeout)
        if any(NEEDS in interrupt.get("metadata", ()) for interrupt in interrupts):
            await levels.require(LEVEL_9_RETRIES, "who may resume an interrupt", retry_timeout=retry_timeout)

    async def _fail(self, failure: Exception) -> None:
        """Stores RUN_ERROR, after a record with the details of the failure if the log accepts that."""
        if self._execution:
            self._execution.provisional_texts.withdraw()  # the live text of unfinished work leaves the transcript
        if self._journal:  # the journal was read, so all nodes hide step records from readers
            try:
                record = step_record(failure_of(failure, self._held_run.run_id))
                return await self._writer.end(record, error_event(failure) | self._usage())
            except RunlogError as error:
                if error.code not in REJECTIONS:
                    raise
        await self._writer.end(error_event(failure))

    def _usage(self) -> JsonObject:
        assert self._journal is not None
        return usage_field(self._journal.usage, self._execution.notes if self._execution else [])

    async def _leave(self, work: asyncio.Task[Outcome]) -> Outcome:
        """Cancels the agent, and tells the cluster what it needs to know after the run has stopped."""
        self._held_run.release()  # has no effect if the run has stopped for another reason
        reason = self._held_run.stopped.result()
        # Withdraw unfinished live text at once, because the cluster may end a cancelled run before the agent's cleanup.
        if reason.code == "cancelled" and self._execution:
            self._execution.provisional_texts.withdraw()
        await self._cancel_tasks(work)

        if reason.code in ("fenced", "producer_fenced"):  # another host has the run, so this one can write nothing
            return Outcome(self._held_run.run_id, "fenced", error=reason)
        # After too_large, a proxy rejects live events or a call. Another host would only repeat their step.
        has_fatal_error = self._execution and reason is self._execution.fatal.error
        if reason.code == "too_large" or has_fatal_error:
            return await self._give_back_or_fail(reason)
        if reason.code == "cancelled" and self._execution:
            self._execution.provisional_texts.withdraw()  # again, for the text of the agent's cleanup
            self._cancel_open_calls(self._execution)
            await self._await_functions(self._execution, work)
        return await self._report_stop(reason)

    async def _cancel_tasks(self, work: asyncio.Task[Outcome]) -> None:
        """Cancels the tasks of the agent and of its open steps, and waits for them for at most the cleanup time."""
        tasks = {work, *(self._execution.open_steps.tasks if self._execution else ())}
        for task in tasks:
            task.cancel()
        began = time.monotonic()
        while tasks:
            left = began + self._held_run.cleanup_time - time.monotonic()  # the end of a drain shortens this time
            if left <= 0:
                break
            _, tasks = await asyncio.wait(tasks, timeout=min(left, _POLL_INTERVAL))

    async def _give_back_or_fail(self, reason: RunlogError) -> Outcome:
        """Fails a run that this host cannot continue, unless a host with other code may be able to."""
        run_id = self._held_run.run_id
        # If a request fails, the next host meets the same error and ends the run.
        with contextlib.suppress(RunlogError, asyncio.TimeoutError):
            if await self._leases.last_requests.send(self._give_back(reason)):
                return Outcome(run_id, "released", error=reason)
            await self._await_functions_before("failed")
            await self._leases.last_requests.send(self._fail(reason))
        return Outcome(run_id, "failed", error=reason)

    async def _report_stop(self, reason: RunlogError) -> Outcome:
        """Releases a stopped run, or reads it if the cluster has ended it already. Returns the outcome."""
        run_id = self._held_run.run_id
        ended = reason.code in ("run_ended", "run_deleted")
        run: JsonObject = {}  # stays empty if the run is still open, or if the request fails
        with contextlib.suppress(RunlogError, asyncio.TimeoutError):
            run = await self._leases.last_requests.send(self._ended_run() if ended else self._give_up(reason))
        # The timeout of a run reaches its host as a cancel. Only the error of the ended run tells them apart.
        if (run.get("error") or {}).get("code") == RUN_TIMEOUT:
            return Outcome(run_id, "failed", error=RunlogError(RUN_TIMEOUT, f"run {run_id} has timed out", run))
        if "cancelled" in (run.get("status"), reason.code):
            return Outcome(run_id, "cancelled")
        return Outcome(run_id, "ended" if ended else "released", error=None if reason.code == "released" else reason)

    def _cancel_open_calls(self, execution: Execution) -> None:
        """Gives the begun tool calls of a cancelled run their results.

        After a cancel, the cluster closes only the calls of this run. An approved call belongs to an earlier one.
        """
        has_result_by_call_id = execution.has_result_by_call_id
        begun_by_failed_runs = execution.journal.retried_calls  # in a retry: the calls of the runs before it
        # These calls need no result from this host: they have one, or the cluster will add it.
        closed = {
            call_id
            for call_id, has_result in has_result_by_call_id.items()
            if has_result or call_id not in begun_by_failed_runs
        }
        for call_id in sorted(execution.begun_calls - closed):
            self._writer.add_after_stop(result_event(call_id, CANCELLED, {"interrupted": True}))

    async def _await_functions(self, execution: Execution, work: asyncio.Task[Outcome]) -> None:
        """Keeps a cancelled run while its functions run, if its end would let other work begin."""
        if not execution.journal.attempt_counts and not work.done():  # an agent without steps is its only function
            end = self._held_run.functions.begin()
            work.add_done_callback(lambda _: end())
        # The cluster sets `cancelWaits` if other work follows the run, such as a deferred child. It limits this wait.
        await self._await_functions_while(lambda run: run.get("cancelWaits"))

    async def _await_functions_before(self, status: str) -> None:
        """Delays an end that starts a deferred child. The function of a step that has timed out can still run."""
        # `endWaits` lists the statuses with which the end of this run starts a deferred child.
        await self._await_functions_while(lambda run: status in run.get("endWaits", ()), _END_TIME)

    async def _await_functions_while(self, waits: Callable[[JsonObject], object], within: float | None = None) -> None:
        """Waits until the user's functions have returned, but only while `waits` is true for the run in the cluster."""

        async def poll() -> None:
            with contextlib.suppress(RunlogError):
                while waits(
                    await self._nodes.read(run_path(self._held_run.run_id), retry_timeout=math.inf, urgent=True)
                ):
                    await asyncio.sleep(_POLL_INTERVAL)

        returned = self._held_run.functions.returned()
        if not returned.done():
            polling = asyncio.create_task(poll())
            try:
                await asyncio.wait([returned, polling], timeout=within, return_when=asyncio.FIRST_COMPLETED)
            finally:
                polling.cancel()

    async def _give_back(self, reason: RunlogError) -> bool:
        """Leaves a run whose records this code cannot follow to other hosts. It returns False if the run must fail."""
        # Only diverged steps can fit the code of another host, and only a claimed run is offered to other hosts.
        if reason.code != "steps_diverged" or not self._held_run.claim or self._held_run.probe.is_test:
            return False
        if not await self._host.levels.has(LEVEL_11_JOBS):
            return False
        self._writer.add_after_stop(step_record({"released": True}))
        await self._writer.drain()
        return await self._leases.give_back(self._held_run, reason.detail)

    async def _give_up(self, reason: RunlogError) -> JsonObject:
        """Releases the lease of a stopped run. Returns the run if this ends it, or else an empty object."""
        # The run sleeps, or waits for a message or a child. The release tells the cluster when the run is ready again.
        if self._held_run.waits_for and self._execution:
            await self._writer.drain()
            await self._execution.wait_requests.release(self._held_run.waits_for)
            return {}
        if reason.code == "released" and self._execution:
            record = {"released": True} | ({"cutOff": True} if self._held_run.is_cut_off else {})
            self._writer.add_after_stop(step_record(record))  # the next host does not count this one as a death
        await self._writer.drain()
        # An error has stopped a claimed run. After a release, the next claim would get the run and the error again at
        # once. So the lease is left to expire.
        if self._held_run.claim and reason.code not in ("released", "cancelled"):
            return {}
        try:
            # With `end`, the cluster ends the cancelled run, and closes its open messages and tool calls.
            await self._leases.release(self._held_run, end=reason.code == "cancelled")
        except RunlogError as error:
            if error.code != "run_ended":
                raise
        return await self._ended_run() if reason.code == "cancelled" else {}

    async def _ended_run(self) -> JsonObject:
        """Polls until the run has ended, and returns it."""
        while not (run := await self._nodes.read(run_path(self._held_run.run_id), urgent=True))["ended"]:
            await asyncio.sleep(0.02)
        return run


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
