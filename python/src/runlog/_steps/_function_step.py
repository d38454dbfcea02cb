"""A step that runs a function of the user, as `Run.step` and `Run.tool` do.

The base class `StepCall` returns a stored outcome if there is one. Otherwise this module runs attempts. Each attempt
stores a `begin` record, calls the function, and then stores one of three records: the value, the final failure, or
`retry`. After `retry`, the step waits for its backoff and begins the next attempt.

An "escaped" name is a step's name after `escape`, without its scope prefix and its number. A scope is the code that
calls a step: the agent, or the function of another step. Its `order` replays the recorded calls and results of that
scope. `execution.fatal` holds the error with which the run must fail, and `fatal.check()` raises it if there is one.
"""

import asyncio
import functools
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import result_event, to_text
from .._records._failures import attempt_fields, error_fields, timeout_fields, unstored_fields
from .._records._replay_order import ReplayOrder, let_code_run
from .._records._text_deduplication import with_text_references
from .._retry import Backoff
from .._runtime._user_functions import call, run_attached, run_detached
from .._step import Attempt, Step
from .._values._step_results import ResultCodec
from ._execution import Execution
from ._scope import current_framework
from ._step_call import StepCall
from ._wait import Wait


@dataclass(frozen=True)
class StepOptions:
    """How a step runs its function."""

    repeat: bool = True
    """Whether the function may run again after a crash has cut it off."""
    call_id: str | None = None
    """The id of a tool call. With it, the step is a tool."""
    backoff: Backoff = field(default_factory=Backoff)
    timeout: float | None = None
    may_be_left: bool = False
    """Whether a cancel ends the step even if its function keeps running. A step with a timeout always ends."""
    recall: Callable[[JsonObject], None] = lambda _: None
    """Gets the record with which the step has ended on another host, or in an earlier run."""
    keeps_types: bool = False
    """Whether the result may contain types that JSON lacks, such as dataclasses."""
    is_exact: bool = False
    """Whether tuples and non-string keys in the result keep their types, although JSON could convert them."""


async def perform(
    execution: Execution, escaped: str, fn: Callable[[Step], Any], options: StepOptions | None = None
) -> Any:
    """Runs or replays a step, and returns its result."""
    if not callable(fn):
        raise TypeError(f"a step needs a function that takes the step, not {type(fn).__name__}")
    return await _FunctionStep(execution, escaped, fn, options or StepOptions()).run()


async def changed(execution: Execution, escaped: str) -> bool:
    """Implements `Run.changed`. Returns False if an earlier host has passed this point without that call."""
    scopes, name = execution.scopes, f"%changed:{escaped}"
    order = scopes.order()
    # If the history expects another call now, let parallel tasks make it first. Do not wait for a later call, because
    # other results could then overtake this one.
    if name not in order.change_markers and order.is_call_due and not scopes.is_recorded(name):
        await let_code_run()
    if name not in order.change_markers:
        # Take the new path if no recorded call is left to repeat, or if an earlier host has taken it. A step records
        # that decision for later hosts.
        order.change_markers[name] = not order.has_unrepeated_calls or scopes.is_recorded(name)
        if order.change_markers[name]:
            await perform(execution, name, _true)
    return order.change_markers[name]


class _FunctionStep(StepCall):
    """Runs the function until an attempt has an outcome."""

    def __init__(self, execution: Execution, escaped: str, fn: Callable[[Step], Any], options: StepOptions) -> None:
        super().__init__(execution, escaped, options.recall, repeat=options.repeat, call_id=options.call_id)
        self._fn, self._options = fn, options
        self._pause_exceptions = current_framework.get().pauses

    @functools.cached_property
    def _results(self) -> ResultCodec:
        """The codec for the function's results. It is created lazily, because a replay rarely needs it."""
        return ResultCodec(self._fn, exact=self._options.is_exact)

    async def _produce(self, begin: JsonObject) -> Any:
        execution = self.execution
        while True:
            # After a failed attempt, on this host or an earlier one, wait until the next attempt is due.
            if (until := execution.journal.retry_times.pop(self.name, None)) is not None:
                await execution.waits.wait(Wait(self.name, execution.surroundings(), until, is_retry=True))
            # `admit` waits until a new step may begin. A host that shuts down leaves the attempt to the next host.
            await execution.wait_until_step_may_begin()
            attempt = execution.new_attempt(self.name)
            attempt.repeat = self._repeat
            # A host that shuts down keeps the run while this block runs.
            with execution.drain_gate.running(attempt):
                record, raised = await self._attempt(attempt, begin)
            if "retry" not in record:
                return await self._hand_over(record, raised)
            # Only the first `begin` record has the fields that describe the call.
            begin = {"begin": self.name}

    async def _attempt(self, attempt: Attempt, begin: JsonObject) -> tuple[JsonObject, Exception | None]:
        """Runs the function once. It returns the stored record, and the function's exception."""
        self._cancel_fields = attempt.record_fields
        if not self._repeat:
            # `once` marks a step that must not run again after a crash.
            begin = begin | {"once": True}
        # Inside a graph, the idempotency key depends on a checkpoint that may not be stored yet. Waiting for the
        # `begin` ensures that the checkpoint is in the log before the function runs. And a later host may discard a
        # stored model reply that nothing has used. If this step may use one (`acts_on_reply`), only its `begin`
        # prevents that.
        may_defer = self._repeat and not attempt.framework_scope and not self.order.replies.acts_on_reply(self.name)
        await self.execution.begin(begin, self._call_id, may_defer=may_defer)
        try:
            value = await self._call_function(attempt)
        except BaseException as error:
            # A cancel, a framework's pause or the run's fatal error: the attempt gets no outcome.
            if not isinstance(error, Exception) or not self._is_outcome(error):
                # This withdraws the text that the attempt has streamed.
                attempt.abandon()
                raise
            if attempt.has_output:  # the user's code has returned, so it must not run again
                return await self._store_failure(attempt, unstored_fields(error)), error
            if self._may_retry(attempt, error):
                return await self._store_retry(attempt, error), error
            if attempt.timeout:
                return await self._store_failure(attempt, timeout_fields(attempt.timeout, repeat=self._repeat)), error
            return await self._store_failure(attempt, error_fields(error, self.execution.held_run.run_id)), error
        try:
            return await self._store_value(attempt, value), None
        except Exception as error:  # another attempt would repeat the effect, and its value could not be stored either
            return await self._store_failure(attempt, unstored_fields(error)), error

    def _result_of(self, record: JsonObject, raised: Exception | None = None) -> Any:
        value = super()._result_of(record, raised)
        return self._results.read(self.name, value, record["shape"]) if "shape" in record else value

    async def _call_function(self, attempt: Attempt) -> Any:
        """Calls the user's function, and returns its value when the steps inside it have been replayed."""
        execution, call_id, options = self.execution, self._call_id, self._options
        execution.fatal.check()
        # `execution.has_result_by_call_id` says for each tool call whether it has a result.
        if call_id and execution.has_result_by_call_id.get(call_id):
            # The tool call has a result, and the log would reject a second one. So fail before the tool has its effect,
            # unless that result is only a placeholder that was published for a model request.
            has_placeholder = f"result {call_id}" in execution.journal.published_keys and self.name.endswith("#1")
            if not has_placeholder:
                raise RunlogError("invalid_event", f"call {call_id} has a result. To try again, use the option retry")
            attempt.withholds_result = True  # the value then goes only into the record

        # The inner steps get a replay order only if this step has one. Inside a framework, it has none.
        if isinstance(self.order, ReplayOrder):
            attempt.order = execution.scopes.new_order(f"{self.name}/")
        work = functools.partial(call, self._fn, attempt.step)
        # Only a function in a separate task can be left behind after a timeout or a cancel.
        try:
            if options.timeout or options.may_be_left or (attempt.outer and attempt.outer.is_detached):
                value = await run_detached(execution.open_steps, execution.held_run, attempt, work, options.timeout)
            else:
                value = await run_attached(attempt, work)
        except Exception:
            if execution.held_run.has_stopped:  # the function has turned its cancel into another exception
                raise asyncio.CancelledError from None
            # `fails_run` says that an inner step has raised the run's fatal error, which the function may have caught.
            if attempt.fails_run:
                execution.fatal.check()
            raise

        # The function must have repeated all inner steps that earlier hosts have recorded.
        if attempt.order:
            await attempt.order.caught_up()
        if attempt.fails_run:
            execution.fatal.check()
        return value

    def _is_outcome(self, error: Exception) -> bool:
        """Returns whether an exception fails the step. A framework's pause and the run's fatal error do not."""
        return not isinstance(error, self._pause_exceptions) and error is not self.execution.fatal.error

    def _may_retry(self, attempt: Attempt, error: Exception) -> bool:
        if attempt.timeout and not self._repeat:  # the function may still have its effect
            return False
        # There is no further attempt if the run must fail anyway, or if this attempt has raised an interrupt.
        if self.execution.fatal.error or any("interrupt" in note for note in attempt.notes):
            return False
        return self._options.backoff.allows(self.execution.journal.retry_counts[self.name] + 1, error)

    async def _store_value(self, attempt: Attempt, value: Any) -> JsonObject:
        """Stores the function's value. For a tool, the value goes into a TOOL_CALL_RESULT instead of the record."""
        call_id = self._call_id
        # Encode the value. `shape` describes its types that JSON lacks, so that a new host can restore them.
        text, shape = self._results.write(value) if self._options.keeps_types else (to_text(value), {})
        if shape:
            self._results.warn_of_losses(self.name)
        if call_id is not None and isinstance(value, str) and not attempt.withholds_result:
            text = json.loads(text)  # a tool's string is stored without JSON quotes

        # Build the record. For a tool, the field `result` says how to decode the content of the result event.
        events = attempt.success_events()
        if call_id is None or attempt.withholds_result:
            record = attempt.record(value=json.loads(text))
        else:
            record = attempt.record(result="text" if isinstance(value, str) else "json")
            events.append(result_event(call_id, text, attempt.result_metadata))
        if shape:
            record["shape"] = shape

        # The stored record of a model call may refer to long texts in its events. This host keeps the full record.
        stored = (record | with_text_references(record, events)) if attempt.is_model_call else record
        return await self._await_append(attempt, record | {"content": text}, self.execution.commit(events, stored))

    async def _store_failure(self, attempt: Attempt, fields: JsonObject) -> JsonObject:
        # For a model call, `prompt_mark` names the prompt's attachments. Later runs look for rejected ones there.
        record = attempt.record(**fields, **attempt.prompt_mark)
        storing = self.execution.store_failure(attempt.failure_events(), record, self._call_id)
        return await self._await_append(attempt, record, storing)

    async def _store_retry(self, attempt: Attempt, error: Exception) -> JsonObject:
        """Ends a failed attempt, and stores a `retry` record with the time of the next attempt."""
        execution, clock, measures = self.execution, self.execution.held_run.clock, attempt.measures()
        try:
            timeout = self._options.timeout
            # The inner steps of the attempt get the rest of its timeout to end.
            await execution.end_failed_attempt(
                attempt, None if timeout is None else timeout - measures["tookMs"] / 1000
            )
        except BaseException:
            attempt.abandon()
            raise
        until = clock.after(self._options.backoff.pause(execution.journal.retry_counts[self.name] + 1, error))
        record = {"retry": self.name, **clock.wait_fields(until), **attempt_fields(error), **measures}
        await self._await_append(attempt, record, execution.commit(attempt.failure_events(), record))
        execution.journal.add_record(record)
        return record

    async def _await_append(self, attempt: Attempt, record: JsonObject, append: Awaitable[None]) -> JsonObject:
        """Awaits the append of a record, and returns the record. A cancel ends only this wait, and not the append."""
        # This record has the `usage` already. A `cancelled` record must omit it, or the tokens would count twice.
        self._cancel_fields = {name: value for name, value in attempt.record_fields.items() if name != "usage"}
        try:
            await append
        except asyncio.CancelledError:
            if self._is_cut_off() and "step" in record:  # the next attempt of the outer step must find it
                self.execution.journal.add_inner_outcome(record)
            raise
        return record


async def _true(_: Step) -> bool:
    return True
