"""The steps `Run.call` and `Run.defer`, which create a child run.

`call` waits for the child's end, and stores its result. A deferred child runs after this run has ended, so `defer` only
stores whether the child was created. The request has an idempotency key, so a new host finds the same child.

A pydantic model knows which of its fields were set, but its JSON has all of them. So an input and a result come with a
list of their *unset* fields, and the receiver gets a model with the same `model_fields_set`.
"""

from typing import Any, NamedTuple

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import step_record, without_none
from .._records._exception_codec import cause_of
from .._records._steps_of_earlier_resumes import StepOrigin
from .._step import key_of
from ._execution import Execution
from ._framework import Reuse
from ._scope import StepName
from ._wait import Wait
from ._wait_step_call import WaitStepCall


class ChildResult(NamedTuple):
    """What a child's agent has returned."""

    value: Any
    unset: Any
    """The description of the pydantic fields that were not set in the value."""


class ChildStep(WaitStepCall):
    """One call or deferred child."""

    def __init__(self, execution: Execution, name: StepName, fields: JsonObject) -> None:
        super().__init__(execution, name)
        self._fields = fields
        self._unstored_begin: list[JsonObject] = []  # of a deferred child, unless an earlier host has stored it

    def _reuse(self) -> Reuse | None:
        if "defer" not in self._fields:
            return super()._reuse()
        # A deferred child belongs to the end of one run. If the pause has not started it, this run needs its own.
        has_started_at_pause = "waiting" in self._fields["defer"].get("on", ["waiting"])
        return Reuse.NEVER if has_started_at_pause else None

    def _origin_field(self) -> JsonObject:
        if not self._repeats_failure:
            return super()._origin_field()
        # The old key would find the child that has failed.
        attempts = self.execution.journal.attempt_counts[self.name]
        return {"origin": StepOrigin(self.execution.held_run.run_id, f"{self.name}/{attempts}")}

    async def _wait(self) -> JsonObject:
        # The key comes from the run and the name with which this step first began, so a retry of the run keeps it.
        stored = self.execution.journal.begin_records.get(self.name, {}).get("origin")
        origin = StepOrigin(*stored) if stored else self.execution.origin_of(self.name)
        request = {"key": key_of(origin), **self._fields}
        if "defer" in request:
            return await self._defer(request)
        return await self._store_outcome(await self._create_and_wait(request))

    async def _store_begin(self, begin: JsonObject) -> None:
        if "defer" not in self._fields:
            return await super()._store_begin(begin)
        self.execution.journal.add_record(begin)
        self._unstored_begin = [step_record(self.execution.with_host_name_once(begin))]

    async def _defer(self, request: JsonObject) -> JsonObject:
        """Creates the child in one append with the step's records, and returns the outcome."""
        writer, outcome = self.execution.writer, {"step": self.name, "value": None}
        # If a run that resumes an interrupt fails, the next such run needs the `begin` record to find the child's key.
        is_alone = self.execution.journal.resumes_interrupts
        try:
            records = [*self._unstored_begin, step_record(outcome)]
            state = await writer.commit_with_child(request, records, is_alone=is_alone)
        except (RunlogError, ValueError) as error:
            state = {"error": str(error), "cause": cause_of(error)}
        if state is None:
            return outcome
        for begin in self._unstored_begin:
            await writer.commit_shared(begin)
        return await self._store_outcome(state)

    async def _create_and_wait(self, request: JsonObject) -> JsonObject:
        """Returns the final state of the child. The wait creates it, in one request with other new children."""
        wait = Wait(self.name, self._surroundings, child_request=request)
        await self.execution.wait_scheduler.wait(wait)
        return wait.child_state

    async def _store_outcome(self, state: JsonObject) -> JsonObject:
        """Stores the child's value or error, from the state that the cluster has reported."""
        if state.get("error") is None:
            return await self._store(value=state.get("value"), **without_none({"unset": state.get("unset")}))
        details = {name: state[name] for name in ("cause", "code", "runId") if state.get(name)}
        return await self._store(error=state["error"], **details)

    def _result_of(self, record: JsonObject, raised: Exception | None = None) -> ChildResult:
        return ChildResult(super()._result_of(record, raised), record.get("unset"))
