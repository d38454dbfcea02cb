"""A step that runs a function of the user: its attempts, their timeouts and retries, and the records of these."""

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
from .._records._shared_texts import shared
from .._retry import Backoff
from .._runtime._user_functions import attached, call, detached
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
    call_id: str | None = None
    """The id of a tool call. With it, the step is a tool."""
    backoff: Backoff = field(default_factory=Backoff)
    timeout: float | None = None
    may_be_left: bool = False
    """Whether the step ends after a cancel even if its function does not. One with a timeout always does."""
    recall: Callable[[JsonObject], None] = lambda _: None
    """Gets the record with which the step has ended on another host, or in an earlier run."""
    keeps_types: bool = False
    """Whether the result can be more than JSON."""
    is_exact: bool = False
    """Whether a result keeps its tuples and keys even if JSON could take it."""


async def perform(
    execution: Execution, escaped: str, fn: Callable[[Step], Any], options: StepOptions | None = None
) -> Any:
    """Returns the result of the next step with an escaped name."""
    if not callable(fn):
        raise TypeError(f"a step needs a function that takes the step, not {type(fn).__name__}")
    return await _FunctionStep(execution, escaped, fn, options or StepOptions()).run()


async def changed(execution: Execution, escaped: str) -> bool:
    """Implements `Run.changed`. Returns False if an earlier host has passed this point without that call."""
    scopes, name = execution.scopes, f"%changed:{escaped}"
    order = scopes.order()
    # A call that is due can come from a parallel task now. For a later call, a wait would let other results overtake.
    if name not in order.changes and order.is_call_due and not scopes.is_recorded(name):
        await let_code_run()
    if name not in order.changes:
        order.changes[name] = not order.owes_calls or scopes.is_recorded(name)
        if order.changes[name]:
            await perform(execution, name, _true)
    return order.changes[name]


class _FunctionStep(StepCall):
    """Runs the function until an attempt has an outcome."""

    def __init__(self, execution: Execution, escaped: str, fn: Callable[[Step], Any], options: StepOptions) -> None:
        super().__init__(execution, escaped, options.recall, repeat=options.repeat, call_id=options.call_id)
        self._fn, self._options, self._pauses = fn, options, current_framework.get().pauses

    @functools.cached_property
    def _results(self) -> ResultCodec:
        """A replay rarely needs it."""
        return ResultCodec(self._fn, exact=self._options.is_exact)

    async def _produce(self, begin: JsonObject) -> Any:
        execution = self.execution
        while True:
            if (until := execution.journal.retry_times.pop(self.name, None)) is not None:
                await execution.waits.wait(Wait(self.name, execution.surroundings(), until, is_retry=True))
            await execution.admit()
            attempt = execution.new_attempt(self.name)
            attempt.repeat = self._repeat
            with execution.gate.running(attempt):
                record, raised = await self._attempt(attempt, begin)
            if "retry" not in record:
                return await self._hand_over(record, raised)
            begin = {"begin": self.name}

    async def _attempt(self, attempt: Attempt, begin: JsonObject) -> tuple[JsonObject, Exception | None]:
        """Runs the function once. It returns the stored record, and the function's exception."""
        self._cancel_fields = attempt.record_fields
        if not self._repeat:
            begin = begin | {"once": True}
        # The scope in a graph is part of the key. It comes from a checkpoint, which can still be on its way to the log.
        may_defer = self._repeat and not attempt.framework_scope and not self.order.replies.acts_on_reply(self.name)
        await self.execution.begin(begin, self._call_id, may_defer=may_defer)
        try:
            value = await self._call(attempt)
        except BaseException as error:
            if not isinstance(error, Exception) or not self._is_outcome(error):
                attempt.abandon()
                raise
            if attempt.has_output:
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

    async def _call(self, attempt: Attempt) -> Any:
        execution, call_id, options = self.execution, self._call_id, self._options
        execution.fatal.check()
        if call_id and execution.calls.get(call_id):  # the log would reject the result after the effect
            if f"result {call_id}" not in execution.journal.published_keys or not self.name.endswith("#1"):
                raise RunlogError("invalid_event", f"call {call_id} has a result. To try again, use the option retry")
            attempt.withholds_result = True  # no tool has given that result, but a model request with a placeholder
        if isinstance(self.order, ReplayOrder):
            attempt.order = execution.scopes.new_order(f"{self.name}/")
        work = functools.partial(call, self._fn, attempt.step)
        try:
            if options.timeout or options.may_be_left or (attempt.outer and attempt.outer.is_detached):
                value = await detached(execution.open_steps, execution.held_run, attempt, work, options.timeout)
            else:
                value = await attached(attempt, work)
        except Exception:
            if execution.held_run.has_stopped:  # the function has made an error of its cancel
                raise asyncio.CancelledError from None
            if attempt.fails_run:
                execution.fatal.check()
            raise
        if attempt.order:
            await attempt.order.caught_up()
        if attempt.fails_run:
            execution.fatal.check()
        return value

    def _is_outcome(self, error: Exception) -> bool:
        return not isinstance(error, self._pauses) and error is not self.execution.fatal.error

    def _may_retry(self, attempt: Attempt, error: Exception) -> bool:
        if attempt.timeout and not self._repeat:  # the function may still have its effect
            return False
        if self.execution.fatal.error or any("interrupt" in note for note in attempt.notes):
            return False
        return self._options.backoff.allows(self.execution.journal.failures[self.name] + 1, error)

    async def _store_value(self, attempt: Attempt, value: Any) -> JsonObject:
        call_id = self._call_id
        text, shape = self._results.write(value) if self._options.keeps_types else (to_text(value), {})
        if shape:
            self._results.warn_of_losses(self.name)
        if call_id is not None and isinstance(value, str) and not attempt.withholds_result:
            text = json.loads(text)
        events = attempt.success_events()
        if call_id is None or attempt.withholds_result:
            record = attempt.record(value=json.loads(text))
        else:
            record = attempt.record(result="text" if isinstance(value, str) else "json")
            events.append(result_event(call_id, text, attempt.result_metadata))
        if shape:
            record["shape"] = shape
        stored = (record | shared(record, events)) if attempt.is_model_call else record
        return await self._storing(attempt, record | {"content": text}, self.execution.commit(events, stored))

    async def _store_failure(self, attempt: Attempt, fields: JsonObject) -> JsonObject:
        record = attempt.record(**fields, **attempt.prompt_mark)
        storing = self.execution.store_failure(attempt.failure_events(), record, self._call_id)
        return await self._storing(attempt, record, storing)

    async def _store_retry(self, attempt: Attempt, error: Exception) -> JsonObject:
        execution, clock, measures = self.execution, self.execution.held_run.clock, attempt.measures()
        try:
            timeout = self._options.timeout
            await execution.retire(attempt, None if timeout is None else timeout - measures["tookMs"] / 1000)
        except BaseException:
            attempt.abandon()
            raise
        until = clock.after(self._options.backoff.pause(execution.journal.failures[self.name] + 1, error))
        record = {"retry": self.name, **clock.wait_fields(until), **attempt_fields(error), **measures}
        await self._storing(attempt, record, execution.commit(attempt.failure_events(), record))
        execution.journal.add_record(record)
        return record

    async def _storing(self, attempt: Attempt, record: JsonObject, append: Awaitable[None]) -> JsonObject:
        """Awaits the append with a record. It goes on if the step is cancelled or cut off meanwhile."""
        # The tokens must count only once, so the record of a cancel leaves them out.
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
