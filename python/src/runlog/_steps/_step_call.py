"""One call of a step, from the call to its result. This is the base class of all kinds of steps.

It decides whether the call replays a stored outcome, adopts that of an earlier run, or produces a new one.
"""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import step_record
from .._records._failures import error_of, failed_result
from .._records._replay_order import ReplayOrder
from .._records._unfinished_steps import EarlierStep, value_of
from .._runtime._agent_tasks import this_task
from ._execution import Execution
from ._race_inboxes import racers_around
from ._wait import Abandoned

_MAX_LATE_CALLS = 100  # an agent that calls so many steps after a fatal error catches it in a loop


class StepCall(ABC):
    """Returns the outcome that another host has stored, or gets a new one."""

    def __init__(
        self,
        execution: Execution,
        escaped: str,
        recall: Callable[[JsonObject], None] = lambda _: None,
        *,
        repeat: bool = True,
        call_id: str | None = None,
    ) -> None:
        """`recall` gets the record with which the step has ended elsewhere. Only a tool has a `call_id`."""
        scopes = execution.scopes
        self.execution = execution
        self.name = scopes.next_name(escaped)
        self.order = scopes.order()
        self._outer = scopes.attempt()
        self._recall = recall
        self._repeat = repeat
        self._call_id = call_id
        self._cancel_fields: JsonObject = {}  # what an integration adds to the record of a cancel

    async def run(self) -> Any:
        """Returns the step's result when it is its turn."""
        execution, open_steps, fatal = self.execution, self.execution.open_steps, self.execution.fatal
        if fatal.error:
            fatal.late_calls += 1
            if fatal.late_calls > _MAX_LATE_CALLS:
                execution.held_run.stop(fatal.error)
        if rejection := open_steps.rejection(self._outer):
            await open_steps.reject(rejection)
        running = open_steps.begin_step(self.name, self._outer)
        execution.waits.begin_step(self.name, of_agent=not self._outer)
        execution.callers[self.name] = (*racers_around.get(), this_task())
        try:
            with execution.held_run.probe.step(
                self.name, repeat=self._repeat, ordered=isinstance(self.order, ReplayOrder)
            ):
                return await self._finish_or_record_why()
        except Abandoned:
            pass
        finally:
            execution.callers.pop(self.name, None)
            execution.waits.end_step(self.name, of_agent=not self._outer)
            open_steps.end(running)
        await open_steps.count_rejection()
        raise asyncio.CancelledError

    async def finish(self) -> Any:
        """Chooses what the call does."""
        journal, earlier = self.execution.journal, self._earlier_step()
        if journal.is_optional(self.name):
            self.order.forget(self.name)
            if journal.has_turns:
                await self.order.optional_result(journal.finished[self.name].get("turn", 0))
            return self._recalled(journal.finished[self.name])

        begin, stored = self._begin(), journal.finished.get(self.name)
        await self.order.stored_result(self.name, finished=stored is not None)
        if not stored and journal.has_turns and journal.begun[self.name]:
            await self.order.optional_result(math.inf)  # the code may cancel the step again after such a result
        self.execution.fatal.check()
        if stored:
            return self._recalled(stored)
        if earlier and (outcome := earlier.copy_of_outcome(self.name)):
            return await self._adopt(begin, outcome)
        if not self._repeat and (journal.is_cut_off(self.name) or (earlier and not journal.failures[self.name])):
            return await self._interrupt(begin, earlier)
        return await self._produce(begin)

    @abstractmethod
    async def _produce(self, begin: JsonObject) -> Any:
        """Stores the outcome of a step that has none, and returns its result when it is its turn."""

    async def _finish_or_record_why(self) -> Any:
        """Records why a step gets no outcome, if a later host or the steps around it must know that."""
        execution = self.execution
        try:
            return await self.finish()
        except RunlogError as error:
            if error is execution.fatal.error:
                execution.fail(error)
            raise
        except asyncio.CancelledError as error:
            if not (isinstance(error, Abandoned) or execution.held_run.has_stopped or self._is_cut_off()):
                self._record_cancel()
            raise

    def _record_cancel(self) -> None:
        """Handles a cancel by the agent: stores it, or applies the record that an earlier host has stored."""
        journal = self.execution.journal
        if not journal.is_optional(self.name) and (cancel := self.order.cancel(self.name)):
            self.execution.writer.stream(step_record(cancel | self._cancel_fields))
        elif record := journal.cancelled.get(self.name) or journal.finished.get(self.name):
            self._recall(record)

    def _is_cut_off(self) -> bool:
        return self._outer is not None and self._outer.is_cut_off

    def _earlier_step(self) -> EarlierStep | None:
        """Returns the step of an earlier run whose outcome also counts for this one."""
        journal = self.execution.journal
        if self._call_id is not None:
            return journal.continue_earlier_tool(self._call_id, self.name)
        return None if self._repeat else journal.earlier.others.get(self.name)

    def _begin(self) -> JsonObject:
        """Records the call, and returns the record with which the step would begin."""
        begin = {"begin": self.name, **self.order.call(self.name)}
        return begin | {"late": True} if self.execution.scopes.has_raised() else begin

    async def _adopt(self, begin: JsonObject, outcome: JsonObject) -> Any:
        """Stores the outcome that the step has had in an earlier run."""
        await self.execution.commit([step_record(self.execution.with_host(begin))], outcome)
        await self.order.new_result(self.name)
        return self._recalled(outcome)

    async def _interrupt(self, begin: JsonObject, earlier: EarlierStep | None) -> Any:
        """Stores that the step was cut off and must not run again."""
        record = {"step": self.name, "interrupted": True}
        begins = [step_record(self.execution.with_host(begin))] if earlier else []
        has_result = earlier is not None and earlier.has_result_in_branch
        await self.execution.store_failure(begins, record, None if has_result else self._call_id)
        return await self._hand_over(record)

    async def _hand_over(self, record: JsonObject, raised: Exception | None = None) -> Any:
        """Returns the result of a record that this host has just stored."""
        if self._outer:  # a retry or a framework can run the outer step again on this host
            self.execution.journal.add_inner_outcome(record)
        await self.order.new_result(self.name)
        self.execution.fatal.check()
        return self._result_of(record, raised)

    def _recalled(self, record: JsonObject) -> Any:
        """Returns the result of a record from another host or run, and restores its notes and other side effects."""
        for note in record.get("notes") or ():
            self.execution.add_note(note)
        self._recall(record)
        return self._result_of(record)

    def _result_of(self, record: JsonObject, raised: Exception | None = None) -> Any:
        self.order.last_outcome = self.name
        if record.get("interrupted") and self._call_id is not None:
            return failed_result(record)
        if record.get("interrupted") or "error" in record:
            raise error_of(record, self.execution.held_run.run_id, raised)
        return value_of(record) if "result" in record else _copy_of(record.get("value"))


def _copy_of(value: Any) -> Any:
    """Copies JSON, several times as fast as `copy.deepcopy`."""
    if isinstance(value, dict):
        return {name: _copy_of(part) for name, part in value.items()}
    return [*map(_copy_of, value)] if isinstance(value, list) else value
