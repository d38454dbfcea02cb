"""Executes one tool call of a graph as a step, unless its result is known already.

For example, the model makes the call `c1` of the tool `pay`. The tool runs as the step `tool:c1#1`, and its result is
stored. If the host dies before the node has ended, the node runs again on a new host, and gets the stored result.

Models reuse ids, so `call.key` identifies a call in the graph's state. `call.repeat` is false for a tool that must not
run twice.
"""

import functools
import itertools
from dataclasses import dataclass
from typing import NamedTuple

from langgraph.errors import GraphBubbleUp, GraphInterrupt
from langgraph.prebuilt.tool_node import ToolInvocationError

from ..._api_types import JsonObject
from ..._events import INTERRUPTED
from ..._records._failures import error_fields, error_for_readers, failed_result, mark_failed_step, timeout_fields
from ..._runtime._around_hook import hooked_in_task
from ..._runtime._user_functions import run_detached
from ..._step import Attempt
from ..._steps._scope import escape_step_name
from .._drain import DrainHandler
from .._message_lookup import own_result
from .._resume._decision_consent import denies_call, says_no
from .._resume._tool_call_recovery import ToolCallRecovery
from .._state._checkpointer import Saver
from .._state._record_format import Operation
from .._state._runtime_context import RuntimeContexts
from .._transcript._live_events import LiveEvents
from ._enclosing_tool_calls import inside
from ._interrupt_isolation import interrupt_id
from ._tool_call import DurableCall, Result
from ._tool_interrupts import ToolInterrupts
from ._tool_state_writes import watch_writes
from ._tool_step_records import ToolStepRecords


class _Failure(NamedTuple):
    published_id: str | None
    """The call's id, or None if readers do not see the call."""
    record: JsonObject
    is_public: bool
    """Whether LangGraph has rejected the model's own arguments, which readers may learn."""


@dataclass
class ToolSteps:
    """The steps of the tool calls in one invocation."""

    _saver: Saver
    _live_events: LiveEvents
    _contexts: RuntimeContexts
    _drain: DrainHandler
    _recovery: ToolCallRecovery
    """The tool calls that failed runs have begun since the interrupt."""
    _interrupts: ToolInterrupts
    _timeout: float | None

    def __post_init__(self) -> None:
        self._store = self._saver.store
        self._execution = self._store.execution
        self._records = ToolStepRecords(self._saver, self._live_events.updates)
        # These two are keyed by call key.
        self._failures: dict[str, _Failure] = {}
        self._unfinished: dict[str, tuple[DurableCall, Attempt]] = {}  # still running, or cancelled

    async def result_of(self, call: DurableCall) -> Result:
        """Returns the result that a call has got before, or runs its tool."""
        state = self._store.state
        if call.key in state.tool_results:  # the node is running again
            return call.replay(self._saver.load(state.tool_results[call.key]))

        # A failed run can have run the tool, before a person changed the decision on the call.
        old_result: Result | None = self._recovery.take_old_result(call)
        if old_result is not None:
            await self._records.store_without_attempt(call, old_result)
            return call.replay(old_result)

        name = self.step_name(call.id)
        failed_on_this_host = self._failures.pop(call.key, None)
        self._unfinished.pop(call.key, None)
        # The tool has begun, and has neither returned nor raised here. Usually an earlier host has died during it.
        has_unknown_outcome = call.key in state.tools_in_progress and not failed_on_this_host
        if has_unknown_outcome and not call.repeat:
            return await self._end_as_interrupted(name, call)
        return await self._run_step(name, call)

    def step_name(self, call_id: str) -> str:
        """Returns `tool:CALL_ID#N`, with the lowest N that no finished step has.

        A counter would not work: a new host skips finished nodes, so it does not see their uses of the id.
        """
        names = (f"tool:{escape_step_name(call_id)}#{number}" for number in itertools.count(1))
        return next(name for name in names if name not in self._execution.journal.finished)

    async def _end_as_interrupted(self, name: str, call: DurableCall) -> Result:
        result = call.error(INTERRUPTED)
        # The call has its result now, so the next call with this id must not continue a failed run's step.
        self._recovery.forget(call.id)
        await self._records.store_without_attempt(call, result, {"step": name, "interrupted": True})
        return result

    async def _run_step(self, name: str, call: DurableCall) -> Result:
        # A draining host stops the node here, but lets a tool finish once it has begun.
        await self._execution.wait_until_step_may_begin(lambda: self._drain.cut_off(call.namespace))
        self._drain.let_finish(call.namespace)
        # If a failed run has begun this call, the step takes over its idempotency key, attempts and inner steps.
        self._recovery.continue_step(name, call.id)
        attempt = self._execution.new_attempt(name)
        gate, probe = self._execution.drain_gate, self._execution.held_run.probe
        # A drain waits for the attempt while it is in the gate. The probe lets a crash test end this host at the step.
        with gate.running(attempt), probe.step(name, repeat=call.repeat, ordered=False):
            await self._records.store_begin(name, call)
            return await self._attempt(attempt, call)

    async def _attempt(self, attempt: Attempt, call: DurableCall) -> Result:
        """Runs the tool once, and stores its result together with its changes of the context."""
        context_changes: list[Operation] = []
        with inside(call):
            try:
                with self._contexts.tool(call.request.tool_call["name"], call.id, call.namespace) as context_changes:
                    result = await self._execute(attempt, call)
            except Exception:
                if context_changes:  # the tool has changed the context before it raised
                    await self._store.commit(context_changes)
                raise
        return await self._records.store_end(attempt, call, result, context_changes)

    async def _execute(self, attempt: Attempt, call: DurableCall) -> Result:
        """Returns the tool's result, or an error message for the model after a timeout. All else is raised again."""
        resumption = self._interrupts.resume(call)  # gives the tool the decisions on its own interrupts
        if denies_call(self._store.decisions(), call.key):
            self._live_events.updates.results.mark_as_denied(call.id)
        # A tool can also write directly to the graph's state. Collect these writes, to store them with the result.
        call.writes = watch_writes(call.request.runtime.config)
        held_run, open_steps = self._execution.held_run, self._execution.open_steps
        try:
            self._unfinished[call.key] = call, attempt
            self._execution.errors_for_readers.pop(call.id, None)  # of an earlier attempt
            work = functools.partial(hooked_in_task, held_run, attempt, call.run)
            result = await run_detached(open_steps, held_run, attempt, work, self._timeout)
        except BaseException as error:
            if isinstance(error, Exception):  # after a cancel, the call stays unfinished
                del self._unfinished[call.key]
            if attempt.timeout and error is attempt.timeout:
                self._execution.errors_for_readers.pop(call.id, None)
                return call.error(failed_result(timeout_fields(attempt.timeout, repeat=call.repeat)))
            # Withdraw the messages that the attempt has streamed.
            attempt.abandon()
            if isinstance(error, GraphInterrupt):
                await self._interrupts.store(call, error, resumption)
            elif isinstance(error, Exception) and not isinstance(error, GraphBubbleUp):
                # A GraphBubbleUp, such as a command for the parent graph, is control flow and not a failure.
                self._defer_failure(attempt, call, error)
            raise
        del self._unfinished[call.key]
        self._hide_error_of_wrapper(call, result)
        return result

    def _hide_error_of_wrapper(self, call: DurableCall, result: Result) -> None:
        """Middleware inside the step can have raised. It can also have asked a person, and report the denial."""
        own, exceptions = own_result(result, call.id), self._live_events.updates.exceptions
        if own and not says_no(self._store.decisions(), interrupt_id(call.key)):
            exceptions.hide(exceptions.unexplained([own], call.edit))

    def _defer_failure(self, attempt: Attempt, call: DurableCall, error: Exception) -> None:
        """Keeps a failure for `store_failures`. A call has only one result, and its node may still retry it."""
        run_id = self._execution.held_run.run_id
        record = {"step": attempt.name, **error_fields(error, run_id), **attempt.measures()}
        errors = self._execution.errors_for_readers
        is_public = (
            isinstance(error, ToolInvocationError)
            and call.id not in errors
            and self._live_events.updates.exceptions.is_rejection(call.id, str(error), call.edit)
        )
        if not is_public and (text := error_for_readers(error)):  # middleware inside the step can have raised, too
            errors[call.id] = text
        self._failures[call.key] = _Failure(call.published_id, record, is_public)
        # The mark on the exception tells a retry of the run which step has ended the agent.
        mark_failed_step(error, run_id, attempt.name)

    # When the graph has ended.

    async def store_failures(self) -> None:
        """Stores the failures of the calls that nothing has retried."""
        for failure in self._failures.values():
            await self._execution.store_failure([], failure.record, failure.published_id, is_public=failure.is_public)

    def cancel_unfinished(self) -> None:
        """Cancels the tasks of the calls that are still running."""
        for call, attempt in self._unfinished.values():
            if not attempt.is_given_up and not attempt.returned:
                call.task.cancel()

    async def store_timeouts(self) -> None:
        """Ends the unfinished calls as timed out."""
        while self._unfinished:
            _, (call, attempt) = self._unfinished.popitem()
            await self._execution.store_timeout(attempt, call.published_id, repeat=call.repeat)
