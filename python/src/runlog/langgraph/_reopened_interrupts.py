"""Handles an interrupt that is open again, because the run that resumed it has failed, was cancelled or was lost.

Example: a person approves a tool call, the run fails, and the person decides again. With the same decisions, the graph
continues where the failed run has stopped. With other decisions, the state is rolled back to the interrupt (the
operation `take_back`). What tools have done since then cannot be undone. The state keeps these tool calls as *effects*
until the graph has their results. Here, a *failed* run is also one that was cancelled or lost.

After a rollback, a tool that has called `interrupt()` runs again if the old decision was a clear denial, because it has
then done nothing. `forbids_effect` in `_decision_consent.py` says which decisions count as such.
"""

from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from langchain_core.messages import ToolMessage

from .._api_types import JsonObject
from ._checkpointer import Saver
from ._decision_consent import Decisions, are_equal
from ._live_events import LiveEvents
from ._message_saving_before_rollback import save_messages_since
from ._record_format import Operation
from ._republish_sibling_messages import publish_sibling_messages
from ._tool_calls_since_interrupt import StartedCalls
from ._tool_rerun_rules import StartedCall


class ReopenedInterrupts:
    """Compares the decisions of this run with those of the failed runs before it.

    `_failed` has the decisions of these failed runs, by run id. `_decisions` has the same, and also those of this run.
    The store's history is a list of *changes*, one for each step record of the graph. It is split at the index
    `_first_after_interrupt`. The changes before that give `_state_at_interrupt`.
    """

    def __init__(self, saver: Saver, failed: dict[str, Decisions]) -> None:
        self._saver, self._store, self._failed = saver, saver.store, failed
        self._execution = saver.store.execution
        self._decisions = {**failed, self._execution.held_run.run_id: self._store.decisions()}
        self.run_ids = [*self._decisions]
        """The runs since the interrupt, up to this one."""
        history = self._store.history.changes
        self._first_after_interrupt = next(
            (index for index, change in enumerate(history) if change.run_id in self._decisions), len(history)
        )
        self._state_at_interrupt = self._store.history.state_before(self._first_after_interrupt)
        self.checkpoint_id = self._state_at_interrupt.newest_checkpoint(self._execution.held_run.thread_id)
        """The checkpoint of the outer graph at the interrupt."""

    @classmethod
    async def read(cls, saver: Saver) -> "ReopenedInterrupts":
        """Reads the failed runs since the last interrupt from the cluster. Usually there are none."""
        store = saver.store
        run_ids = dict.fromkeys(change.run_id for change in store.history.changes)
        return cls(saver, await store.failed_resumes().at_end_of(run_ids))

    async def prepare(self, live_events: LiveEvents) -> "ReopenedInterrupts":
        """Rolls back or restores the state if the decisions require it. It returns an object for the new state.

        For example, run `r1` raises an interrupt, and `r2` approves it and fails. There are three cases:

        1. `r3` approves, too. The state stays, and the graph continues where `r2` has stopped.
        2. `r3` denies. The state is rolled back to the end of `r1`.
        3. `r3` has denied and failed, and `r4` approves again. The rollback is undone, and the graph continues where
           `r2` has stopped. But if a tool has begun in `r3`, the state is rolled back to the end of `r1`, as in case 2.
        """
        store = self._store
        run_id = await self._run_with_same_decisions() if self._decisions_differ() else None
        if run_id:
            # The person has returned to the decisions of `run_id`. Restore the state that this failed run had left.
            await store.commit([["bring_back", run_id]])
            restored = await ReopenedInterrupts.read(self._saver)
            return await restored._continue_or_take_back(live_events)
        return await self._continue_or_take_back(live_events)

    def calls(self) -> StartedCalls:
        """Returns the calls that have begun since the interrupt."""
        calls = StartedCalls(self._state_at_interrupt.effects, self._values_at_interrupt(), self._saver.load)
        held_run = self._execution.held_run
        for change in self._store.history.changes[self._first_after_interrupt :]:
            decisions = self._decisions[change.run_id]
            own = change.run_id == held_run.run_id
            # If this run is a retry, its calls count as those of the first run, so that their idempotency keys stay.
            calls.read(change._replace(run_id=held_run.first_run_id) if own else change, decisions, own=own)
        return calls

    def is_overtaken(self, interrupt_id: str) -> bool:
        """Returns whether the chat has gone on without a decision on an interrupt.

        For example, `r1` raises the interrupt, `r2` replies to a new user message, and only this run has the decision.
        """
        is_about_call = interrupt_id in self._store.tool_call_interrupts
        # The call's node may no longer wait at the newest checkpoint, because the run that raised the interrupt has
        # invoked the graph again.
        if is_about_call and not self._state_at_interrupt.waits_for(self._execution.held_run.thread_id, interrupt_id):
            return True
        # Otherwise, check whether another run lies between the one that raised it and the first one with decisions.
        return self._store.state.raised_in[interrupt_id] not in (self._last_run_before_decisions(), *self.run_ids)

    def _last_run_before_decisions(self) -> str:
        return self._store.history.changes[self._first_after_interrupt - 1].run_id

    def _decisions_differ(self) -> bool:
        return not all(are_equal(decisions, self._store.decisions()) for decisions in self._failed.values())

    async def _run_with_same_decisions(self) -> str | None:
        """Returns a rolled-back run with the same decisions as this run, unless a tool has begun since the rollback.

        Restoring that run's state lets this run reuse its steps. After a rollback, nodes get new task ids, and so their
        steps get other names.
        """
        store = self._store
        start = self._first_after_interrupt
        interrupt_change = store.history.changes[start - 1]
        # Go back through the rollbacks, the newest first. Each has replaced `history` with `later_history`.
        later_history = store.history.changes
        for run_id, history in reversed([*store.history.before_rollback.items()]):
            if any("begin" in change.record for change in later_history[start:]):
                break  # a tool has begun since the rollback, and the restored state would not know of it
            if len(history) <= start or history[start - 1] is not interrupt_change:
                break  # this history does not continue the same interrupt
            if are_equal(await store.failed_resumes().decisions_of(run_id), store.decisions()):
                return run_id
            later_history = history
        return None

    async def _continue_or_take_back(self, live_events: LiveEvents) -> "ReopenedInterrupts":
        """Takes the state back to the interrupt if the decisions have changed. Otherwise the graph continues."""
        store = self._store
        # An older version can have begun tools in runs that the state does not know. Add these calls to the effects,
        # but only at this run's first invocation of the graph.
        is_first_invocation = not store.state.invocations.get(self._execution.held_run.run_id)
        unrecorded = dict(self._effects_outside_state()) if is_first_invocation else {}
        if self._decisions_differ():
            await self._take_back(unrecorded)
            return ReopenedInterrupts(self._saver, {})
        if unrecorded:
            await store.commit([["effects", unrecorded | store.state.effects]])
        # A failed run in another branch has left messages in the state that readers of this branch have not got.
        if not set(self._execution.branch["runIds"]).issuperset(self._failed):
            await publish_sibling_messages(
                self._saver, live_events, self._state_at_interrupt, self._first_after_interrupt
            )
        return self

    async def _take_back(self, unrecorded_effects: dict[str, JsonObject]) -> None:
        # `before_interrupt` has the calls that the model made before the interrupt, and whose tools have begun since.
        started_calls = {call_id: asdict(started) for call_id, started in self.calls().before_interrupt.items()}
        operations: list[Operation] = [
            ["take_back", self._last_run_before_decisions()],
            ["effects", unrecorded_effects | started_calls],
        ]
        last_failed_run = [*self._failed][-1]
        if last_failed_run in self._execution.branch["runIds"]:  # otherwise readers have not got its messages
            operations += save_messages_since(self._state_at_interrupt, self._saver)
        await self._store.commit(operations)

    def _values_at_interrupt(self) -> Iterator[Any]:
        """Yields the channel values of each paused graph, which have the messages from before the interrupt.

        A checkpoint lacks the list `messages` if an older package has stored a DeltaChannel, or if the channel has a
        format of its own. Then this also yields each write to that channel.
        """
        load, thread = self._saver.load, self._execution.held_run.thread_id
        for namespace, stored in self._state_at_interrupt.paused_values(thread):
            values = {channel: load(value) for channel, value in stored.items()}
            yield values
            if not isinstance(values.get("messages"), list):
                yield from map(load, self._state_at_interrupt.written(thread, namespace, "messages"))

    def _effects_outside_state(self) -> Iterator[tuple[str, JsonObject]]:
        """Yields the effects of runs that are not part of the state. Older versions have left such runs."""
        for step in self._execution.journal.earlier_steps.tools:
            if step.run_id not in self._store.run_ids and (outcome := step.outcome):
                call_id, effect = step.original_id or step.call_id or "", asdict(StartedCall(step.run_id, step.name))
                if "content" in outcome:
                    effect["result"] = self._saver.dump(ToolMessage(outcome["content"], tool_call_id=call_id))
                yield call_id, effect | {"error": outcome.get("error")}
