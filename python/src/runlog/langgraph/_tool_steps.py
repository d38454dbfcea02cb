"""Executes one tool call of a graph as a step, unless its result is known already.

The step record, the result for the graph's state and the events for readers go into one append. So a new host finds
either all of them or none. A failure is stored only when the graph has ended, because a node can retry the call.

A tool call has these names:

- `graph_id` is the provider's id, which the graph's messages have.
- `call.id` is its id in the log. `call.published_id` is the same, or None if the call is hidden from readers.
- `call.key`, the *call key*, identifies it in the graph's stored state, even if the model reuses its id.

`call.repeat` is false for a tool that must not run twice. `self._store.decisions()` has this run's decisions on the
graph's interrupts, so it is empty unless the run resumes one.
"""

import functools
import itertools
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from langgraph.errors import GraphBubbleUp, GraphInterrupt

from .._api_types import JsonObject
from .._events import INTERRUPTED
from .._records._failures import error_fields, failed_result, mark_failed_step, timeout_fields, unstored_fields
from .._runtime._around_hook import hooked_in_task
from .._runtime._determinism_warnings import check_pause
from .._runtime._user_functions import run_detached
from .._step import Attempt
from .._steps._scope import escape
from .._tool_call_ids import logged_id
from ._checkpointer import Saver
from ._drain import DrainHandler
from ._enclosing_tool_calls import inside
from ._live_events import LiveEvents
from ._message_lookup import results_in
from ._namespaces import graph_of
from ._record_format import Operation
from ._runtime_context import RuntimeContexts
from ._tool_call import DurableCall, Result
from ._tool_call_recovery import EarlierCalls
from ._tool_interrupts import ToolInterrupts
from ._tool_state_writes import watch_writes, with_writes


class _Failure(NamedTuple):
    """The failure record of a tool call that has raised. It is stored at the end, unless the call is retried."""

    published_id: str | None
    record: JsonObject


@dataclass
class ToolSteps:
    """The steps of the tool calls in one invocation."""

    _saver: Saver
    _live_events: LiveEvents
    _contexts: RuntimeContexts
    _drain: DrainHandler
    _earlier: EarlierCalls
    _interrupts: ToolInterrupts
    _timeout: float | None

    def __post_init__(self) -> None:
        self._store = self._saver.store
        self._execution = self._store.execution
        # These two are keyed by call key.
        self._failures: dict[str, _Failure] = {}
        self._unfinished: dict[str, tuple[DurableCall, Attempt]] = {}  # still running, or cancelled

    async def result_of(self, call: DurableCall) -> Result:
        """Returns the result that a call has got before, or runs its tool."""
        state = self._store.state
        if call.key in state.tool_results:  # the node is running again
            return call.replay(self._saver.load(state.tool_results[call.key]))

        # For example, a person approves a call, the tool runs, and the run fails. The person then decides otherwise,
        # and the graph reaches the call again. If the tool must not run again, the graph gets its old result.
        graph_id = call.request.tool_call["id"] or ""
        result: Result | None = self._earlier.outcome(graph_id, call.key, repeat=call.repeat, is_edited=bool(call.edit))
        if result is not None:
            await self._store_result(call, result, self._result_events(call, result), None)
            return call.replay(result)

        name = self.step_name(call.id)
        failed_on_this_host = self._failures.pop(call.key, None)
        self._unfinished.pop(call.key, None)
        # `tools_in_progress` has the calls without `repeat` that have begun and have no result. Unless the call has
        # raised on this host, nobody knows what became of it.
        has_unknown_outcome = call.key in state.tools_in_progress and not failed_on_this_host
        if has_unknown_outcome and not call.repeat:
            return await self._end_as_interrupted(name, call)
        return await self._run_step(name, call)

    def step_name(self, call_id: str) -> str:
        """Returns `tool:CALL_ID#N`, with the lowest N that no finished step has.

        A counter would not work: a new host skips finished nodes, so it does not see their uses of the id.
        """
        names = (f"tool:{escape(call_id)}#{number}" for number in itertools.count(1))
        return next(name for name in names if name not in self._execution.journal.finished)

    async def store_failures(self) -> None:
        """Stores the failures of the calls that nothing has retried."""
        for call_id, record in self._failures.values():
            await self._execution.store_failure([], record, call_id)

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

    async def _end_as_interrupted(self, name: str, call: DurableCall) -> Result:
        result = call.error(INTERRUPTED)
        self._earlier.forget(call.id)
        record = {"step": name, "interrupted": True}
        await self._store_result(call, result, self._result_events(call, result), record)
        return result

    async def _run_step(self, name: str, call: DurableCall) -> Result:
        # A draining host stops the node here, but lets a tool finish once it has begun.
        await self._execution.wait_until_step_may_begin(lambda: self._drain.cut_off(call.namespace))
        self._drain.let_finish(call.namespace)
        self._earlier.continue_as(name, call.id)
        attempt = self._execution.new_attempt(name)
        gate, probe = self._execution.drain_gate, self._execution.held_run.probe
        with gate.running(attempt), probe.step(name, repeat=call.repeat, ordered=False):
            await self._begin(name, call)
            return await self._attempt(attempt, call)

    async def _begin(self, name: str, call: DurableCall) -> None:
        """Stores that a tool call begins. After a decision, it first shows readers the arguments that the tool gets."""
        if not call.is_hidden:
            self._execution.begun_calls.add(call.id)
        if self._store.decisions():
            has_interrupted = call.key in self._store.state.tool_interrupts
            if corrections := self._live_events.of_earlier_call(call.id, call.edit, has_interrupted=has_interrupted):
                await self._store.commit([], corrections=corrections)

        held_run = self._execution.held_run
        record = {"begin": name}
        if self._store.decisions():  # if this run fails, the run with the next decision looks for the call
            record["call"] = call.key
            if held_run.is_retry:
                record["firstRunId"] = held_run.first_run_id

        # `tool_begin` tells a new host that a `no_repeat` tool has begun, and must not run again.
        operations: list[Operation] = [] if call.repeat else [["tool_begin", call.key]]
        if call.id in self._store.state.effects:
            # `effects` has the calls that had begun before the state was rolled back to an interrupt. This one runs
            # again, so its old outcome no longer counts. The operation `settle` removes it.
            operations.append(["settle", call.id])
        if operations:
            await self._store.commit(operations, record=self._execution.with_host(record))
        else:
            await self._execution.begin(record, call.published_id, may_defer=call.repeat)

    async def _attempt(self, attempt: Attempt, call: DurableCall) -> Result:
        """Runs the tool once, and stores its result together with its changes of the context."""
        changes: list[Operation] = []
        with inside(call):
            try:
                with self._contexts.tool(call.request.tool_call["name"], call.id, call.namespace) as changes:
                    result = await self._execute(attempt, call)
            except Exception:
                if changes:  # the tool has changed the context before it raised
                    await self._store.commit(changes)
                raise
        try:
            await self._store_outcome(attempt, call, result, changes)
        except Exception as error:  # a retry of the node or of the run would repeat the effect
            record = {"step": attempt.name, **unstored_fields(error), **attempt.measures()}
            content = f"The tool has run, but its result could not be stored: {record['error']}"
            result, call.writes = call.error(content), []
            events = [*attempt.failure_events(), *self._result_events(call, result)]
            await self._store_result(call, result, events, record, changes)
        return result

    async def _execute(self, attempt: Attempt, call: DurableCall) -> Result:
        """Runs the tool with its own resume values. It stores the interrupts that the tool raises.

        The tool can end in five ways:

        1. It returns. This method returns its result.
        2. It exceeds `tool_timeout`. This method returns an error message for the model.
        3. It raises an interrupt. That is stored, and raised again.
        4. It raises an ordinary exception. That is kept in `_failures`, and raised again.
        5. It is cancelled, or raises LangGraph's other control flow. That is only raised again.
        """
        resumption = self._interrupts.resume(call)
        # A tool can also write directly to the graph's state. Collect these writes, to store them with the result.
        call.writes = watch_writes(call.request.runtime.config)
        held_run, open_steps = self._execution.held_run, self._execution.open_steps
        try:
            self._unfinished[call.key] = call, attempt
            work = functools.partial(hooked_in_task, held_run, attempt, call.run)
            result = await run_detached(open_steps, held_run, attempt, work, self._timeout)
        except BaseException as error:
            if isinstance(error, Exception):  # after a cancel, the call stays unfinished
                del self._unfinished[call.key]
            if attempt.timeout and error is attempt.timeout:
                return call.error(failed_result(timeout_fields(attempt.timeout, repeat=call.repeat)))
            attempt.abandon()
            if isinstance(error, GraphInterrupt):
                check_pause(attempt.name, self._execution.journal.attempt_counts)  # warns of steps that will run again
                await self._interrupts.store(call, error, resumption)
            elif isinstance(error, Exception) and not isinstance(error, GraphBubbleUp):
                # A GraphBubbleUp, such as a command for the parent graph, is control flow and not a failure.
                self._defer_failure(attempt, call, error)
            raise
        del self._unfinished[call.key]
        return result

    def _defer_failure(self, attempt: Attempt, call: DurableCall, error: Exception) -> None:
        """Keeps a failure for `store_failures`. A call has only one result, and its node may still retry it."""
        run_id = self._execution.held_run.run_id
        record = {"step": attempt.name, **error_fields(error, run_id), **attempt.measures()}
        self._failures[call.key] = _Failure(call.published_id, record)
        mark_failed_step(error, run_id, attempt.name)

    async def _store_outcome(
        self, attempt: Attempt, call: DurableCall, result: Result, changes: list[Operation]
    ) -> None:
        """Stores the result of an attempt, with the step record that says how the attempt has ended."""
        result_events = self._result_events(call, result)
        # `result` says that the value of the step is in the result event. Without such an event, the step has no value.
        outcome: JsonObject = {"result": "text"} if result_events else {"value": None}
        # The tool has raised an interrupt, and the person has denied it. Store that as a failure, because a successful
        # step would not run again after a later approval.
        if self._earlier.is_denied(call.key, repeat=call.repeat):
            outcome = {"error": "a person has refused the call"}
        if attempt.timeout:
            outcome = timeout_fields(attempt.timeout, repeat=call.repeat)
        ends = attempt.failure_events() if attempt.timeout else attempt.success_events()
        record = {"step": attempt.name, **outcome, **attempt.measures()}
        await self._store_result(call, result, [*ends, *result_events], record, changes)

    async def _store_result(
        self,
        call: DurableCall,
        result: Result,
        events: list[JsonObject],
        record: JsonObject | None,
        changes: Sequence[Operation] = (),
    ) -> None:
        for message in results_in(result):
            message.id = message.id or str(uuid.uuid4())
        stored = self._saver.dump(with_writes(result, call.writes))
        await self._store.commit([["tool_result", call.key, stored], *changes], events, record)
        if record:
            self._execution.journal.finished[record["step"]] = record

    def _result_events(self, call: DurableCall, result: Result) -> list[JsonObject]:
        results = [message for message in results_in(result) if logged_id(message.tool_call_id) == call.id]
        return self._live_events.result_events(graph_of(call.namespace), results[0]) if results else []
