"""One call of a step, from the call to its result."""

import asyncio
import copy
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ._errors import StepFailed
from ._events import Json, step_record
from ._wait import Abandoned

if TYPE_CHECKING:
    from ._execution import Execution


class Task(ABC):
    """Returns the outcome that another host has stored, or gets a new one."""

    def __init__(self, execution: "Execution", escaped: str, recall: Callable[[Json], None] = lambda _: None) -> None:
        """`recall` gets the record with which the step has ended elsewhere."""
        self.execution, self.name, self.order = execution, execution.next_name(escaped), execution.order()
        self._recall = recall
        self._members: Json = {}  # what an integration adds to the record of a cancel

    async def run(self) -> Any:
        """Returns the step's result when it is its turn."""
        journal, called = self.execution.journal, self.order.call(self.name)
        try:
            return await self._perform({"begin": self.name} | ({} if self.name in self.order.recorded else called))
        except Abandoned:
            raise asyncio.CancelledError from None
        except asyncio.CancelledError:
            if self.execution.hold.stopped.done():  # the agent has not cancelled the step
                raise
            if cancel := self.order.cancel(self.name):
                self.execution.writer.stream(step_record(cancel | self._members))
            elif record := journal.cancelled.get(self.name) or journal.finished.get(self.name):
                self._recall(record)
            raise

    @abstractmethod
    async def _produce(self, begin: Json) -> Any:
        """Stores the outcome of a step that has none, and returns its result when it is its turn."""

    async def _perform(self, begin: Json) -> Any:
        record = self.execution.journal.finished.get(self.name)
        await self.order.stored_result(self.name, finished=record is not None)
        self.execution.verdict.check()
        return self._recalled(record) if record else await self._produce(begin)

    async def _hand_over(self, record: Json, cause: Exception | None = None) -> Any:
        """Returns the result of a record that this host has just stored."""
        if self.execution.is_inside_step():  # a retry or a framework can run the outer step again on this host
            self.execution.journal.note_inner_outcome(record)
        await self.order.new_result(self.name)
        self.execution.verdict.check()
        if cause:
            raise StepFailed(record["error"]) from cause
        return self._result_of(record)

    def _recalled(self, record: Json) -> Any:
        for note in record.get("notes") or ():
            self.execution.note(note)
        self._recall(record)
        return self._result_of(record)

    def _result_of(self, record: Json) -> Any:
        if "error" in record:
            raise StepFailed(record["error"])
        return copy.deepcopy(record.get("value"))
