"""One call of a step, from the call to its result."""

import asyncio
import copy
import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ._calling import call
from ._earlier import value_of
from ._errors import RunlogError, StepFailed, StepInterrupted, describe
from ._events import INTERRUPTED, Json, result_event, step_record, to_text
from ._order import ByName, Order
from ._step import Attempt, Step

if TYPE_CHECKING:
    from ._execution import Execution


@dataclass
class Task:
    """Returns the outcome that another host or an earlier run has stored, or runs the step's function."""

    execution: "Execution"
    name: str
    fn: Callable[[Step], Any]
    repeat: bool
    call_id: str | None
    """Only a tool has one."""
    order: ByName
    """That of the caller's scope."""
    recall: Callable[[Json], None]
    """Gets the record with which the step has ended elsewhere."""
    pauses: tuple[type[BaseException], ...]
    """The exceptions that are no outcome."""
    _members: Json = field(default_factory=dict, init=False)  # those of the attempt

    async def run(self) -> Any:
        """Returns the step's result when it is its turn."""
        journal, called = self.execution.journal, self.order.call(self.name)
        try:
            return await self._perform({"begin": self.name} | ({} if self.name in self.order.recorded else called))
        except asyncio.CancelledError:
            if self.execution.hold.stopped.done():  # the agent has not cancelled the step
                raise
            if cancel := self.order.cancel(self.name):
                self.execution.writer.stream(step_record(cancel | self._members))
            elif record := journal.cancelled.get(self.name) or journal.finished.get(self.name):
                self.recall(record)
            raise

    async def _perform(self, begin: Json) -> Any:
        execution, earlier = self.execution, self.execution.earlier_step(self.name, self.call_id, repeat=self.repeat)
        record, cause = execution.journal.finished.get(self.name), None
        await self.order.stored_result(self.name, finished=record is not None)
        execution.verdict.check()
        if record:
            return self._recalled(record)
        if earlier and (record := earlier.copy_of_outcome(self.name)):
            await execution.commit([step_record(begin)], record)
            await self.order.new_result(self.name)
            return self._recalled(record)
        if not self.repeat and (earlier or execution.journal.begun[self.name]):
            record = {"step": self.name, "interrupted": True}
            unanswered = None if earlier and earlier.answered else self.call_id
            await execution.store_failure([step_record(begin)] if earlier else [], record, unanswered)
        else:
            await execution.admit()
            attempt = execution.new_attempt(self.name)
            with execution.gate.running(attempt):
                record, cause = await self._attempt(attempt, begin)
        await self.order.new_result(self.name)
        execution.verdict.check()
        if cause:
            raise StepFailed(record["error"]) from cause
        return self._result_of(record)

    def _recalled(self, record: Json) -> Any:
        for note in record.get("notes") or ():
            self.execution.note(note)
        self.recall(record)
        return self._result_of(record)

    async def _attempt(self, attempt: Attempt, begin: Json) -> tuple[Json, Exception | None]:
        """Runs the function and stores its outcome. It returns the record, and the function's exception."""
        execution, call_id = self.execution, self.call_id
        self._members = attempt.members
        if call_id:
            execution.begun_calls.add(call_id)
        await execution.commit([], begin)
        storing = False
        try:
            value = await self._call(attempt)
            text = value if call_id is not None and isinstance(value, str) else to_text(value)
            events = attempt.success_events()
            if call_id is None or attempt.holds_result:
                record = attempt.record(value=json.loads(text))
            else:
                record = attempt.record(result="text" if isinstance(value, str) else "json")
                events.append(result_event(call_id, text, attempt.result_metadata))
            storing = True
            await execution.commit(events, record)
        except BaseException as error:
            if isinstance(error, Exception) and not (
                isinstance(error, self.pauses) or error is execution.verdict.error
            ):
                record = attempt.record(error=describe(error))
                await execution.store_failure(attempt.failure_events(), record, call_id)
                return record, error
            if not storing:  # otherwise the append goes on, and it ends the messages
                attempt.abandon()
            raise
        record["content"] = text
        if attempt.outer:  # a framework can run the outer step again on this host
            execution.journal.finished[self.name] = record
        return record, None

    async def _call(self, attempt: Attempt) -> Any:
        execution = self.execution
        execution.verdict.check()
        if self.call_id and execution.calls.get(self.call_id):  # the log would reject the result after the effect
            raise RunlogError("invalid_event", f"call {self.call_id} has a result. To try again, use step in the tool")
        if isinstance(self.order, Order):
            attempt.order = execution.new_order(f"{self.name}/")
        try:
            with attempt.as_current():
                value = await call(self.fn, attempt.step)
        except Exception:
            if attempt.spoiled:
                execution.verdict.check()
            raise
        if attempt.order:
            await attempt.order.caught_up()
        if attempt.spoiled:
            execution.verdict.check()
        return value

    def _result_of(self, record: Json) -> Any:
        if "error" in record:
            raise StepFailed(record["error"])
        if record.get("interrupted"):
            if self.call_id is None:
                raise StepInterrupted(f"a host died during the step {self.name}")
            return INTERRUPTED
        return value_of(record) if "result" in record else copy.deepcopy(record.get("value"))
