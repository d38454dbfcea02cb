"""Handles an interrupt that is open again, because the run that resumed it has failed, was cancelled or was lost.

For example, the run `r1` raises an interrupt. `r2` approves it and fails, and the person decides again:

1. `r3` approves, too. The graph continues where `r2` has stopped.
2. `r3` denies. The graph's state is *rolled back* to the end of `r1`. Tools cannot be undone, so the state keeps the
   calls that `r2` has begun, as *effects*.
3. `r3` has denied and failed, and `r4` approves again. The rollback is undone, and the graph continues where `r2` has
   stopped. But if a tool has begun in `r3`, this is handled like case 2.

The state is computed from a *history*: a list of changes, one for each step record of the graph. The operation
`take_back` cuts the history after a run, and `bring_back` restores the history that ended with a run. For that,
`history.before_rollback` keeps each replaced history under the id of its last run.
"""

from collections.abc import Iterable
from dataclasses import asdict

from langchain_core.messages import ToolMessage

from ..._api_types import JsonObject
from ..._events import as_text
from ..._records._steps_of_earlier_resumes import EarlierStep
from .._state._checkpointer import Saver
from .._state._record_format import Operation
from .._transcript._live_events import LiveEvents
from .._transcript._republish_sibling_messages import publish_sibling_messages
from ._decision_consent import Decisions, are_equal
from ._message_saving_before_rollback import save_messages_since
from ._tool_calls_since_interrupt import StartedCalls
from ._tool_rerun_rules import StartedCall


class ReopenedInterrupts:
    """Compares the decisions of this run with those of the failed runs since the interrupt."""

    def __init__(self, saver: Saver, failed: dict[str, Decisions]) -> None:
        """`failed` has the decisions of each failed run, by its id, the oldest first."""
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
        """Brings the state in line with this run's decisions. It returns an object for the new state."""
        run_id = await self._rolled_back_run_with_same_decisions() if self._decisions_differ() else None
        if not run_id:
            return await self._continue_or_roll_back(live_events)
        # Case 3. After a rollback, steps get other names. With its state restored, the steps of `run_id` are reused.
        await self._store.commit([["bring_back", run_id]])
        restored = await ReopenedInterrupts.read(self._saver)
        return await restored._continue_or_roll_back(live_events)

    def _decisions_differ(self) -> bool:
        return not all(are_equal(decisions, self._store.decisions()) for decisions in self._failed.values())

    async def _rolled_back_run_with_same_decisions(self) -> str | None:
        """Looks for case 3: returns the last run of a replaced history if that run has this run's decisions."""
        store = self._store
        start = self._first_after_interrupt
        interrupt_change = store.history.changes[start - 1]
        after_rollback = store.history.changes
        for run_id, before_rollback in reversed([*store.history.before_rollback.items()]):
            if any("begin" in change.record for change in after_rollback[start:]):
                return None  # a tool has begun since the rollback, and the restored state would not know of it
            if len(before_rollback) <= start or before_rollback[start - 1] is not interrupt_change:
                return None  # that history does not continue the same interrupt
            if are_equal(await store.failed_resumes().decisions_of(run_id), store.decisions()):
                return run_id
            after_rollback = before_rollback
        return None

    async def _continue_or_roll_back(self, live_events: LiveEvents) -> "ReopenedInterrupts":
        """Handles case 1 or 2, and returns the object for the resulting state."""
        store = self._store
        is_first_invocation = not store.state.invocations.get(self._execution.held_run.run_id)
        tools = self._execution.journal.earlier_steps.tools if is_first_invocation else []
        # The stored state of an old chat lacks its failed runs.
        legacy_effects = _effects_of(self._saver, [tool for tool in tools if tool.run_id not in store.run_ids])
        if self._decisions_differ():  # case 2
            await self._roll_back(legacy_effects)
            return ReopenedInterrupts(self._saver, {})
        if legacy_effects:
            await store.commit([["effects", legacy_effects | store.state.effects]])
        # Case 1. If a failed run is in another branch, the state has messages that this branch's readers lack.
        if not set(self._execution.branch["runIds"]).issuperset(self._failed):
            await publish_sibling_messages(
                self._saver, live_events.updates, self._state_at_interrupt, self._first_after_interrupt
            )
        return self

    async def _roll_back(self, legacy_effects: dict[str, JsonObject]) -> None:
        # Of the calls that have begun since the interrupt, only those that the model had made before it become effects.
        effects = {call_id: asdict(started) for call_id, started in self.calls().before_interrupt.items()}
        # For `run.tool`, only the journal has these calls.
        effects |= _effects_of(self._saver, filter(_is_in_node, self._execution.journal.earlier_steps.tools))
        operations: list[Operation] = [
            ["take_back", self._last_run_before_decisions()],
            ["effects", legacy_effects | effects],
        ]
        # Readers keep the failed runs' messages. So these are saved, and the checkpointer inserts them again later.
        last_failed_run = [*self._failed][-1]
        if last_failed_run in self._execution.branch["runIds"]:  # otherwise readers have not got its messages
            operations += await save_messages_since(self._state_at_interrupt, self._saver)
        await self._store.commit(operations)

    def calls(self) -> StartedCalls:
        """Returns the tool calls that have begun since the interrupt."""
        calls = StartedCalls(self._state_at_interrupt, self._saver)
        held_run = self._execution.held_run
        for change in self._store.history.changes[self._first_after_interrupt :]:
            decisions = self._decisions[change.run_id]
            if change.run_id == held_run.run_id:
                # The calls of a retry count as those of the first run, so that their idempotency keys stay.
                calls.read(change._replace(run_id=held_run.first_run_id), decisions, is_of_this_run=True)
            else:
                calls.read(change, decisions, is_of_this_run=False)
        return calls

    def is_overtaken(self, interrupt_id: str) -> bool:
        """Returns whether the chat has gone on without a decision on an interrupt.

        For example, `r1` raises the interrupt, `r2` replies to a new user message, and only this run has the decision.
        """
        is_about_call = interrupt_id in self._store.run_decisions.about_tool_calls
        # The call's node may no longer wait at the newest checkpoint, because the run that raised the interrupt has
        # invoked the graph again.
        if is_about_call and not self._state_at_interrupt.waits_for(self._execution.held_run.thread_id, interrupt_id):
            return True
        # Otherwise, check whether another run lies between the one that raised it and the first one with decisions.
        raising_run = self._store.state.last_raising_run[interrupt_id]
        return raising_run not in (self._last_run_before_decisions(), *self.run_ids)

    def _last_run_before_decisions(self) -> str:
        return self._store.history.changes[self._first_after_interrupt - 1].run_id


def _is_in_node(tool: EarlierStep) -> bool:
    return "/" in tool.name


def _effects_of(saver: Saver, tools: Iterable[EarlierStep]) -> dict[str, JsonObject]:
    """Returns the effects for those tools of the journal that have ended."""
    effects = {}
    for tool in tools:
        if outcome := tool.copy_of_outcome(tool.name):
            call_id = tool.original_id or tool.call_id or ""
            effects[call_id] = asdict(StartedCall(tool.run_id, tool.name, [outcome], error=outcome.get("error")))
            if "value" in outcome:
                effects[call_id]["result"] = saver.dump(ToolMessage(as_text(outcome["value"]), tool_call_id=call_id))
    return effects
