"""Stores how one attempt at a step has ended: with a value, with the step's final failure, or with `retry`.

Each ending is one append. It has the step record, and before it the events of the attempt, such as the ends of its
messages. For a tool, it also has the TOOL_CALL_RESULT.
"""

import asyncio
import json
from collections.abc import Awaitable
from typing import Any

from .._api_types import JsonObject
from .._events import HELD, HELD_RESULT, HELD_VALUE, TOOL_ERROR, WITHHELD, as_text, result_event, to_text
from .._records._failures import attempt_fields
from .._records._text_deduplication import with_text_references
from .._retry import Backoff
from .._step import Attempt
from .._values._step_results import ResultCodec
from ._execution import Execution
from ._held_results import own_result_fields


class AttemptRecorder:
    """Ends one attempt. Each `store_` method returns the record when it is in the log."""

    def __init__(self, execution: Execution, attempt: Attempt, call_id: str | None) -> None:
        """Only a tool has a `call_id`."""
        self._execution, self._attempt, self._call_id = execution, attempt, call_id

    async def store_value(self, value: Any, codec: ResultCodec | None, *, holds_result: bool) -> JsonObject:
        """Stores the function's value. Without a codec, it must be plain JSON."""
        attempt = self._attempt
        text, shape = self._encode(value, codec)
        # With `withholds_result`, a tool stores no TOOL_CALL_RESULT: its call has one already, or gets one later.
        result_call_id = None if attempt.withholds_result else self._call_id

        events = attempt.success_events()
        if result_call_id is None:
            record = attempt.record(value=json.loads(text))
        elif attempt.result_mode != "value":
            record = self._record_without_result(result_call_id, json.loads(text))
        elif attempt.error_for_readers is not None:
            record = attempt.record(value=json.loads(text), **{TOOL_ERROR: as_text(json.loads(text))})
            events.append(result_event(result_call_id, attempt.error_for_readers, {"failed": True}))
        elif holds_result:
            record = attempt.record(value=json.loads(text), **own_result_fields(result_call_id))
            # A cancel can arrive while the record is stored. The tool has finished all the same.
            self._execution.journal.held_results[result_call_id] = record
        else:
            if isinstance(value, str):
                text = json.loads(text)  # a tool's string is stored without JSON quotes
            # The value is in the result event. The record only says how to decode it.
            record = attempt.record(result="text" if isinstance(value, str) else "json")
            events.append(result_event(result_call_id, text, attempt.result_metadata))
        if shape:
            record["shape"] = shape

        # The stored record of a model call may refer to long texts in its events. This host keeps the full record.
        record_for_log = (record | with_text_references(record, events)) if attempt.is_model_call else record
        # The returned record also has the value's text as `content`, from which a tool's result is read.
        return await self._await_append(record | {"content": text}, self._execution.commit(events, record_for_log))

    async def store_failure(self, error_fields: JsonObject) -> JsonObject:
        """Stores the step's final failure."""
        attempt = self._attempt
        record = attempt.record(**error_fields, **attempt.prompt_mark)
        append = self._execution.store_failure(attempt.failure_events(), record, self._call_id)
        return await self._await_append(record, append)

    async def store_retry(self, error: Exception, backoff: Backoff, timeout: float | None) -> JsonObject:
        """Stores a `retry` record with the time of the next attempt."""
        execution, attempt = self._execution, self._attempt
        clock, measures = execution.held_run.clock, attempt.measures()
        try:
            await self._end_inner_steps(None if timeout is None else timeout - measures["tookMs"] / 1000)
            self._remove_notes()
        except BaseException:
            attempt.abandon()  # the attempt gets no record, so this withdraws its messages
            raise
        failures = execution.journal.retry_counts[attempt.name] + 1
        until = clock.after(backoff.pause(failures, error))
        record = {"retry": attempt.name, **clock.wait_fields(until), **attempt_fields(error), **measures}
        await self._await_append(record, execution.commit(attempt.failure_events(), record))
        execution.journal.add_record(record)
        return record

    def _record_without_result(self, call_id: str, value: Any) -> JsonObject:
        """Returns the record of a tool that has held its result, or has left its call open."""
        journal, is_held = self._execution.journal, self._attempt.result_mode == "held"
        fields = {"value": value}
        if journal.resumes_interrupts or call_id not in journal.has_result_by_call_id:
            # If the interrupt reopens, a node makes the call's result from `value`.
            fields = {"value": WITHHELD if is_held else {HELD: {"paused": True}}, HELD_VALUE: value}
        if not is_held:
            return self._attempt.record(**fields)
        record = self._attempt.record(**fields, **{HELD_RESULT: result_event(call_id, WITHHELD)})
        journal.held_results[call_id] = record  # a cancel can arrive while the record is stored
        return record

    def _encode(self, value: Any, codec: ResultCodec | None) -> tuple[str, object]:
        """Returns the JSON of a value, and its "shape": the types that JSON lacks, which a new host restores."""
        if codec is None:
            return to_text(value), {}
        text, shape = codec.write(value)
        if shape:
            codec.warn_of_losses(self._attempt.name)
        return text, shape

    async def _end_inner_steps(self, time_left: float | None) -> None:
        """Waits for the steps inside the attempt, because the next one reuses their names.

        After `time_left` seconds, the rest of the attempt's timeout, it cancels them.
        """
        execution, attempt = self._execution, self._attempt
        # The next attempt replaces this one. `_open_steps.py` reads the flag for the steps inside the attempt.
        attempt.is_superseded = True
        execution.wait_scheduler.recheck()  # abandons the waits inside the attempt
        timer = None
        if time_left is not None:
            timer = execution.held_run.call_later(time_left, execution.open_steps.cut_off, attempt)
        try:
            await execution.open_steps.wait_until(
                lambda: not execution.wait_scheduler.activity.has_steps_inside(attempt.name)
            )
        finally:
            if timer:
                timer.cancel()

    def _remove_notes(self) -> None:
        """Removes the failed attempt's notes, because a new host would not have them either.

        A note is something that the attempt has added to RUN_FINISHED, such as an interrupt.
        """
        execution = self._execution
        removed_ids = {id(note) for note in self._attempt.notes}
        for notes in (execution.notes, *(outer.notes for outer in execution.scopes.enclosing())):
            notes[:] = [note for note in notes if id(note) not in removed_ids]

    async def _await_append(self, record: JsonObject, append: Awaitable[None]) -> JsonObject:
        """Awaits the append of a record, and returns the record. A cancel ends only this wait, and not the append."""
        attempt = self._attempt
        try:
            await append
        except asyncio.CancelledError:
            # The outer step can have ended its attempt early, as after a timeout. The append continues, so the
            # next attempt of that outer step must find this step's outcome in the journal.
            is_outer_cut_off = attempt.outer is not None and attempt.outer.is_cut_off
            # So must the next attempt of a framework's part. A `retry` record has no field `step`.
            if (is_outer_cut_off or attempt.framework_scope) and "step" in record:
                self._execution.journal.add_inner_outcome(record)
            raise
        return record
