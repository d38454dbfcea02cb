"""The base class of the steps that wait instead of running a function: sleep, inbox, and the call of a child run.

Each stores one `begin` record, waits (see `_wait_scheduler.py`), and stores its outcome. The host can release the run
during the wait. The next host then finds the `begin`, and continues the same wait with the same deadline.
"""

from abc import abstractmethod
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError, describe
from .._events import step_record
from .._records._exception_codec import cause_of
from ._execution import Execution
from ._scope import StepName
from ._step_call import StepCall
from ._wait_surroundings import surroundings_of_caller


class WaitStepCall(StepCall):
    """One call of a step that waits. `until` is its deadline, if it has one."""

    def __init__(self, execution: Execution, name: StepName, until: int | None = None) -> None:
        super().__init__(execution, name)
        self._until = until
        # The steps and the parts of a framework, such as graph nodes, inside which this step is called. They decide
        # whether the host may release the run during the wait.
        self._surroundings = surroundings_of_caller(execution.scopes, execution.drain_gate)

    @abstractmethod
    async def _wait(self) -> JsonObject:
        """Waits, and returns the step's record when it is stored."""

    async def _produce_outcome(self, begin: JsonObject) -> Any:
        """Begins or continues the wait, and returns the step's result. `StepCall` calls it if no outcome is stored."""
        await self.execution.wait_until_step_may_begin()
        # A new host expects the agent's own steps in their recorded order. But a step that a framework calls is found
        # by its name alone. So if this is such a step, remove it from that order, or the replay would wait for it.
        self.execution.scopes.leave_to_framework(self.name)
        if earlier_begin := self.execution.journal.begin_records.get(self.name):
            self._until = earlier_begin.get("until", self._until)
        else:
            self._continue_wait_before_pause()
            await self._store_begin(begin)
        try:
            record = await self._wait()
        except (RunlogError, ValueError) as error:  # for example, the log does not take the value
            record = await self._store(error=describe(error), cause=cause_of(error))
        return await self._return_in_order(record)

    def _continue_wait_before_pause(self) -> None:
        """A wait that was not over when its framework paused keeps its deadline."""
        if self._paused.begin and "until" in (begin := {**self._paused.begin}):
            self.execution.held_run.clock.convert(begin)
            self._until = begin["until"]

    async def _store_begin(self, begin: JsonObject) -> None:
        execution = self.execution
        if self._until is not None:
            begin |= execution.held_run.clock.wait_fields(self._until)
        execution.journal.add_record(begin)
        await execution.writer.commit_shared(step_record(execution.with_host_name_once(begin)))

    async def _store(self, **outcome: Any) -> JsonObject:
        record = {"step": self.name, **outcome}
        await self.execution.writer.commit_shared(step_record(record))
        return record
