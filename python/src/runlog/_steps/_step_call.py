"""One call of a step, from the call to its result. This is the base class of all kinds of steps.

A step ends with an *outcome*: a record with its value or its error. Suppose that an agent calls the step "charge", a
tool that must not repeat. `StepCall.finish` looks at what has happened before:

    before this call                                            this call
    a host has stored the outcome                               returns it, when it is next in the recorded order
    an earlier run with the same approval has stored it         copies it into this run
    a framework's part has stored it, and has then paused       copies it into this run
    an attempt has begun, and a crash has cut it off            stores that the step was interrupted
    nothing                                                     lets the subclass produce the outcome
"""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import HELD_VALUE, copy_of_json, step_record
from .._records._failures import error_of, failed_result
from .._records._replay_order import ReplayOrder
from .._records._steps_of_earlier_resumes import EarlierStep, value_of
from .._runtime._task_factory import this_task
from ._execution import Execution
from ._framework import PausedStep, Reuse, current_framework
from ._race_inboxes import racers_around
from ._scope import StepName
from ._wait import Abandoned

_MAX_LATE_CALLS = 100  # an agent that calls more steps after a fatal error is catching it in a loop


class StepCall(ABC):
    """Returns the outcome that another host has stored, or gets a new one."""

    def __init__(
        self,
        execution: Execution,
        name: StepName,
        on_replay: Callable[[JsonObject], None] = lambda _: None,
        *,
        repeat: bool = True,
        call_id: str | None = None,
    ) -> None:
        """`StepOptions` describes `on_replay`, `repeat` and `call_id`."""
        scopes = execution.scopes
        self.execution = execution
        self.name, self._caller = name.full, name.caller
        self.order = scopes.order()
        """Hands results to the calling code one at a time, in the order of the log."""
        self._outer = scopes.attempt()
        self._on_replay = on_replay
        self._repeat = repeat
        self._call_id = call_id
        self._before_pause = current_framework.get().before_pause
        self._paused = PausedStep()
        self._is_in_part = scopes.part_attempt() is not None
        self._repeats_failure = False  # whether the step has failed in an earlier attempt of its part

    async def run(self) -> Any:
        """Returns the step's result. Meanwhile the step is registered as open."""
        execution, open_steps = self.execution, self.execution.open_steps
        if self._is_in_part:
            # An earlier attempt of the part can have called this step, and left it running.
            await open_steps.wait_until(lambda: not execution.wait_scheduler.activity.is_open(self.name))
            self._repeats_failure = execution.journal.repeat_if_failed_here(self.name)
        await self._reject_if_too_late()

        # Register the step: for the end of the run, for the decision to release the run, and for races.
        running = open_steps.begin_step(self.name, self._outer)
        execution.wait_scheduler.activity.begin_step(self.name, is_top_level=not self._outer)
        execution.tasks_around_step[self.name] = (*racers_around.get(), this_task())
        try:
            # The probe lets a crash test end this host at the step. It compares the order of steps only outside
            # frameworks.
            is_ordered = isinstance(self.order, ReplayOrder)
            with execution.held_run.probe.step(self.name, repeat=self._repeat, ordered=is_ordered):
                return await self._finish_or_record_abort()
        except Abandoned:  # this step waits, and the code that has called it has returned without awaiting it
            pass
        finally:
            execution.tasks_around_step.pop(self.name, None)
            execution.wait_scheduler.activity.end_step(self.name, is_top_level=not self._outer)
            open_steps.end(running)
        # The abandoned wait ends with a cancel. Its task could catch that, and call steps for ever. So these cancels
        # are counted, and `count_rejection` blocks the task after too many.
        await open_steps.count_rejection()
        raise asyncio.CancelledError

    async def finish(self) -> Any:
        """Returns the step's result. After the special case of a retry, it follows the table at the top."""
        journal, earlier = self.execution.journal, self._earlier_step()
        if journal.is_optional(self.name):
            return await self._replay_optional_outcome()

        begin = self._register_call()
        stored = journal.finished.get(self.name)
        await self._wait_for_turn(is_stored=stored is not None)
        await self._read_step_before_pause()
        self.execution.fatal.check()

        if stored:
            return self._replay_outcome(stored)
        earlier_outcome = earlier.copy_of_outcome(self.name) if earlier else self._paused.outcome
        if earlier_outcome:
            return await self._store_earlier_outcome(begin, earlier_outcome)
        if not self._repeat and self._may_have_had_effect(earlier):
            return await self._store_interruption(begin, earlier)
        if not journal.attempt_counts[self.name]:
            current_framework.get().check_new_step(self.name)
        return await self._produce_outcome(begin | self._origin_field())

    @abstractmethod
    async def _produce_outcome(self, begin: JsonObject) -> Any:
        """Stores the outcome of a step that has none, and returns its result when it is its turn."""

    def _reuse(self) -> Reuse | None:
        """Returns which steps of earlier runs count for this one inside a framework. With None, it runs again."""
        return Reuse.ALWAYS if self._call_id is not None or not self._repeat else Reuse.SAME_DECISIONS

    async def _read_step_before_pause(self) -> None:
        """Looks up what the step has done in a run that has paused."""
        if not self._before_pause or not (reuse := self._reuse()):
            return
        paused = await self._before_pause.take(self.name, self._call_id, reuse)
        # An old run can have its own `begin` record for a finished step, and later records can build on that.
        self._paused = paused._replace(outcome=None) if self.execution.journal.attempt_counts[self.name] else paused
        if paused.origin:
            self.execution.origins_before_pause[self.name] = paused.origin

    def _origin_field(self) -> JsonObject:
        """Returns the field with which a step keeps its idempotency key after a pause, if it has begun elsewhere."""
        if not self._before_pause:
            return {}
        origin = self.execution.origin_of(self.name)
        return {} if origin == (self.execution.held_run.run_id, self.name) else {"origin": origin}

    def _earlier_step(self) -> EarlierStep | None:
        """Returns the step of an earlier run whose outcome also counts for this one."""
        journal = self.execution.journal
        if self._call_id is not None:
            # The attempts and inner steps of the earlier run's tool then count as this run's.
            return journal.continue_earlier_tool(self._call_id, self.name)
        earlier = journal.earlier_steps.function_steps.get(self.name)
        if earlier and earlier.is_kept:
            journal.earlier_steps.reached.add(self.name)
        return earlier if earlier and (earlier.is_kept or not self._repeat) else None

    async def _replay_optional_outcome(self) -> Any:
        """Replays an outcome that this run has inherited from the failed run that it retries.

        It is *optional* because its step, such as a refund, began after the failure, so the agent need not call it. It
        is outside the recorded order. But a race of two such steps must have the same winner as before. So the cluster
        can number their records (`turn`), and they return in that order.
        """
        journal = self.execution.journal
        # Take the step out of the order, so that the replay does not wait for it.
        self.order.forget(self.name)
        if journal.has_turns:
            await self.order.optional_result(journal.finished[self.name].get("turn", 0))
        return self._replay_outcome(journal.finished[self.name])

    def _register_call(self) -> JsonObject:
        """Adds the call to the replay order, and returns the `begin` record that a first attempt would store."""
        begin = {"begin": self.name, **self.order.call(self.name)}
        if self._caller:
            begin |= self._caller.fields()
        if self._before_pause:
            begin |= self._before_pause.marks_for(self._call_id)
        # `late` marks a step that another task calls after the function of its scope has raised.
        return begin | {"late": True} if self.execution.scopes.has_raised() else begin

    async def _wait_for_turn(self, *, is_stored: bool) -> None:
        """Waits until the replay order has reached this step."""
        journal = self.execution.journal
        await self.order.stored_result(self.name, finished=is_stored)
        if not is_stored and journal.has_turns and journal.attempt_counts[self.name]:
            # This step has begun before, without an outcome. It may have lost a race against an optional step. So let
            # all of those go first: the code may then cancel this step, as it did before.
            await self.order.optional_result(math.inf)

    async def _store_earlier_outcome(self, begin: JsonObject, outcome: JsonObject) -> Any:
        """Stores the outcome that the step has had in an earlier run."""
        await self.execution.commit([step_record(self.execution.with_host_name_once(begin))], outcome)
        await self.order.new_result(self.name)
        return self._replay_outcome(outcome)

    def _may_have_had_effect(self, earlier: EarlierStep | None) -> bool:
        """Returns whether an attempt without a known outcome has begun, in this run or in an earlier run."""
        journal = self.execution.journal
        # An earlier run's step without an outcome was cut off, unless a `retry` record says how the attempt has ended.
        return journal.is_cut_off(self.name) or (earlier is not None and not journal.retry_counts[self.name])

    async def _store_interruption(self, begin: JsonObject, earlier: EarlierStep | None) -> Any:
        """Stores that the step was cut off and must not run again."""
        record = {"step": self.name, "interrupted": True}
        # If the step began in an earlier run, this run lacks its `begin`. And if the conversation has a result for the
        # tool call already, the call must not get a second one.
        begins = [step_record(self.execution.with_host_name_once(begin))] if earlier else []
        has_result = earlier is not None and earlier.has_result_in_branch
        await self.execution.store_failure(begins, record, None if has_result else self._call_id)
        return await self._return_in_order(record)

    async def _return_in_order(self, record: JsonObject, raised: Exception | None = None) -> Any:
        """Returns the result of a record that this host has just stored."""
        if self._outer or self._before_pause:  # the outer step or the framework's part can run again on this host
            self.execution.journal.add_inner_outcome(record)
        await self.order.new_result(self.name)
        self.execution.fatal.check()
        return self._result_of(record, raised)

    def _replay_outcome(self, record: JsonObject) -> Any:
        """Returns the result of a record from another host or run, and restores its `notes` for RUN_FINISHED."""
        if self._before_pause:
            self.execution.journal.add_inner_outcome(record)
        for note in record.get("notes") or ():
            self.execution.add_note(note)
        self._on_replay(record)
        return self._result_of(record)

    def _result_of(self, record: JsonObject, raised: Exception | None = None) -> Any:
        """Returns the value in an outcome, or raises its error. An interrupted tool returns a message instead."""
        self.order.last_outcome = self.name  # tells `Run.race` which step has won
        if self._call_id is not None:
            self.execution.errors_for_readers.pop(self._call_id, None)
            if record.get("interrupted"):
                return failed_result(record)
            if "error" in record:  # the node of a graph can catch the error, and write it as the call's result
                self.execution.errors_for_readers[self._call_id] = failed_result(record)
        if record.get("interrupted") or "error" in record:
            raise error_of(record, self.execution.held_run.run_id, raised)
        is_record_of_tool = "result" in record
        return value_of(record) if is_record_of_tool else copy_of_json(record.get(HELD_VALUE, record.get("value")))

    async def _reject_if_too_late(self) -> None:
        """Raises if no step may begin any more. It also stops the run of an agent that ignores the fatal error."""
        fatal, open_steps = self.execution.fatal, self.execution.open_steps
        if fatal.error:
            fatal.late_calls += 1
            if fatal.late_calls > _MAX_LATE_CALLS:
                self.execution.held_run.stop(fatal.error)
        if rejection := open_steps.rejection(self._outer):
            await open_steps.reject(rejection)

    async def _finish_or_record_abort(self) -> Any:
        """Calls `finish`. It records a cancel by the agent, and passes a fatal error on to the enclosing steps."""
        execution = self.execution
        try:
            return await self.finish()
        except RunlogError as error:
            if error is execution.fatal.error:
                # The enclosing steps then raise it, too, even if their functions catch it.
                execution.fail(error)
            raise
        except asyncio.CancelledError as error:
            if not (isinstance(error, Abandoned) or execution.held_run.has_stopped or self._is_outer_cut_off()):
                self._record_cancel()
            raise

    def _record_cancel(self) -> None:
        """Handles a cancel by the agent: stores it, or applies the record that an earlier host has stored."""
        journal = self.execution.journal
        cancel = None if journal.is_optional(self.name) else self.order.cancel(self.name)
        if cancel:
            self.execution.writer.stream(step_record(cancel | self._cancel_fields()))
        elif record := journal.cancelled.get(self.name) or journal.finished.get(self.name):
            self._on_replay(record)

    def _cancel_fields(self) -> JsonObject:
        """Returns what an integration adds to the record of a cancel."""
        return {}

    def _is_outer_cut_off(self) -> bool:
        """Returns whether the outer step was cut off. Its inner steps then store nothing more."""
        return self._outer is not None and self._outer.is_cut_off
