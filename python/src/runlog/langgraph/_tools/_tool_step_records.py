"""Stores how the step of a graph's tool call begins and ends.

For example, the call `c1` of the tool `pay` makes these appends:

    step record                               for the graph's state    for readers
    {"begin": "tool:c1#1"}
    {"step": "tool:c1#1", "result": "text"}   ["tool_result", ...]     TOOL_CALL_RESULT

Each row is one append, so a new host finds either all of it or nothing. If middleware can mask the result, readers get
it later.

`call.id` is the id of the tool call in the log. A node can reuse it, so `call.key` identifies the call across hosts and
runs. `call.writes` is what the tool has written directly to the graph's state.
"""

import uuid
from collections.abc import Sequence

from ..._api_types import JsonObject
from ..._events import WITHHELD
from ..._records._failures import timeout_fields, unstored_fields
from ..._step import Attempt
from .._message_lookup import own_result, results_in
from .._namespaces import graph_of
from .._resume._decision_consent import forbids_effect
from .._state._checkpointer import Saver
from .._state._record_format import Operation
from .._transcript._reader_updates import ReaderUpdates
from ._tool_call import DurableCall, Result
from ._tool_state_writes import with_writes


class ToolStepRecords:
    """Writes the records for one call of `invoke`. `call.repeat` is false for a tool that must not run twice."""

    def __init__(self, saver: Saver, reader_updates: ReaderUpdates) -> None:
        self._saver, self._reader_updates = saver, reader_updates
        self._store, self._execution = saver.store, saver.store.execution

    async def store_begin(self, name: str, call: DurableCall) -> None:
        """Stores the begin record of the step `name`. For a tool that may be repeated, the append can be deferred."""
        # If the run is cancelled, `begun_calls` tells which calls may need a result. Readers never see a hidden call.
        if not call.is_hidden:
            self._execution.begun_calls.add(call.id)
        if self._resumes_interrupts():
            await self._publish_edited_arguments(call)

        held_run = self._execution.held_run
        record = {"begin": name}
        if self._resumes_interrupts():  # if this run fails, the run with the next decision looks for the call
            record["call"] = call.key
            if held_run.is_retry:
                record["firstRunId"] = held_run.first_run_id

        operations: list[Operation] = []
        if not call.repeat:
            operations.append(["tool_begin", call.key])  # keeps a new host from running the tool again
        # The *effects* are the calls of failed runs whose results the graph lacks.
        if call.id in self._store.state.effects:  # a failed run has begun this call, too
            operations.append(["settle", call.id])  # drops the outcome that it had there
        if operations:
            await self._store.commit(operations, record=self._execution.with_host_name_once(record))
        else:
            # The idempotency key depends on the call's id, so the checkpoint with the call must be in the log first.
            may_defer = call.repeat and not self._store.has_deferred_record
            await self._execution.begin(record, call.published_id, may_defer=may_defer)

    def _resumes_interrupts(self) -> bool:
        return bool(self._store.decisions())

    async def _publish_edited_arguments(self, call: DurableCall) -> None:
        """A person can edit a call while approving it. Readers must see the arguments that the tool gets."""
        has_interrupted = call.key in self._store.state.tool_interrupts
        if corrections := self._reader_updates.of_earlier_call(call.id, call.edit, has_interrupted=has_interrupted):
            await self._store.commit([], corrections=corrections)

    async def store_end(
        self, attempt: Attempt, call: DurableCall, result: Result, context_changes: list[Operation]
    ) -> Result:
        """Stores and returns the result of an attempt. If that fails, an error message for the model replaces it."""
        try:
            result_events = self._result_events(call, result, may_hold=call.can_be_masked and not attempt.timeout)
            outcome = self._outcome(attempt, call, result_events)
            end_events = attempt.failure_events() if attempt.timeout else attempt.success_events()
            record = {"step": attempt.name, **outcome, **attempt.measures()}
            await self._commit(call, result, [*end_events, *result_events], record, context_changes)
        except Exception as error:  # it is not raised, because a retry of the node or the run would repeat the effect
            record = {"step": attempt.name, **unstored_fields(error), **attempt.measures()}
            result = call.error(f"The tool has run, but its result could not be stored: {record['error']}")
            call.writes = []
            self._execution.errors_for_readers.pop(call.id, None)
            events = [*attempt.failure_events(), *self._result_events(call, result, may_hold=False)]
            await self._commit(call, result, events, record, context_changes)
        return result

    def _outcome(self, attempt: Attempt, call: DurableCall, result_events: list[JsonObject]) -> JsonObject:
        """Returns the fields of the step record that say how an attempt has ended."""
        if attempt.timeout:
            return timeout_fields(attempt.timeout, repeat=call.repeat)
        if self._is_denied(call):  # a successful step would not run again after a later approval
            return {"error": "a person has refused the call"}
        if result_events and result_events[-1]["type"] == "TOOL_CALL_RESULT":
            return {"result": "text"}  # the step's value is the text of that event
        # If a later run continues this step, a node of the cluster can make the call's result from the value.
        return {"value": WITHHELD if call.id in self._execution.journal.held_results else None}

    def _is_denied(self, call: DurableCall) -> bool:
        """Reports whether the tool has raised interrupts, and this run's decisions on them are all clear denials."""
        decisions = self._store.decisions()
        given = [decisions[id] for id in self._store.state.tool_interrupts.get(call.key, ()) if id in decisions]
        return bool(given) and all(forbids_effect(decision, repeat=call.repeat) for decision in given)

    async def store_without_attempt(self, call: DurableCall, result: Result, record: JsonObject | None = None) -> None:
        """Stores a result for which the tool has not run now."""
        is_interrupted = record is not None
        events = self._result_events(call, result, may_hold=call.can_be_masked and not is_interrupted)
        await self._commit(call, result, events, record)

    def _result_events(self, call: DurableCall, result: Result, *, may_hold: bool) -> list[JsonObject]:
        own = own_result(result, call.id)
        return self._reader_updates.of_tool_result(graph_of(call.namespace), own, may_hold=may_hold) if own else []

    async def _commit(
        self,
        call: DurableCall,
        result: Result,
        events: list[JsonObject],
        record: JsonObject | None,
        context_changes: Sequence[Operation] = (),
    ) -> None:
        for message in results_in(result):
            message.id = message.id or str(uuid.uuid4())
        stored = self._saver.dump(with_writes(result, call.writes))
        await self._store.commit([["tool_result", call.key, stored], *context_changes], events, record)
        if record:
            self._execution.journal.finished[record["step"]] = record
