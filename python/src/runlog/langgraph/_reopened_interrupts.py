"""Handles an interrupt that is open again, because the run that resumed it has failed, was cancelled or was lost.

Example: a person approves a tool call, the run fails, and the person decides again. With the same decisions, the graph
continues where the failed run has stopped. With other decisions, the state is rolled back to the interrupt (the
operation `take_back`). What tools have done since then cannot be undone. The state keeps these tool calls as *effects*
until the graph has their results. Here, a *failed* run is also one that was cancelled or lost.

A tool that has called `interrupt()` runs again after a denial. A denial is a cancelled interrupt, `"reject"`, `{"type":
"reject"}`, or an `approved` that is `false`, `null`, `0` or `""`. For a tool that is not in `no_repeat`, `false`,
`"no"` and `{"approved": "false"}` count, too.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

from collections.abc import Iterable, Iterator
from dataclasses import asdict
from typing import Any

from langchain_core.messages import BaseMessage, ToolMessage

from .._api_types import JsonObject
from .._events import INTERRUPTED
from ._checkpointer import Saver
from ._graph_input import result_for
from ._graph_state import GraphState
from ._live_events import LiveEvents, ReaderUpdate
from ._message_lookup import calls_in, results_in
from ._record_format import Operation
from ._resume_values import Decisions, are_equal
from ._unfinished_tool_calls import StartedCall, StartedCalls


class ReopenedInterrupts:
    """Compares the decisions of this run with those of the failed runs before it.

    `_failed` has the decisions of these failed runs, by run id. `_decisions` has the same, and also those of this run.
    `store.history` is the list of *changes* that make up the state: each is a step record with its operations. It is
    split at `_first_after_interrupt`. The changes before that index give `_state_at_interrupt`.
    """

    def __init__(self, saver: Saver, failed: dict[str, Decisions]) -> None:
        self._saver, self._store, self._failed = saver, saver.store, failed
        self._execution = saver.store.execution
        self._decisions = {**failed, self._execution.held_run.run_id: self._store.decisions()}
        self.run_ids = [*self._decisions]
        """The runs since the interrupt, up to this one."""
        history = self._store.history
        # The index of the first change after the interrupt.
        self._first_after_interrupt = next(
            (n for n, change in enumerate(history) if change.run_id in self._decisions), len(history)
        )
        self._state_at_interrupt = self._store.state_before(self._first_after_interrupt)
        self.checkpoint_id = self._state_at_interrupt.newest_checkpoint(self._execution.held_run.thread_id)
        """The checkpoint of the outer graph at the interrupt."""

    @classmethod
    async def read(cls, saver: Saver) -> "ReopenedInterrupts":
        """Reads the failed runs since the last interrupt from the cluster. Usually there are none."""
        store = saver.store
        assert store.lineage is not None
        run_ids = dict.fromkeys(change.run_id for change in store.history)
        return cls(saver, await store.lineage.failed_at_end(run_ids, store.state.raised_in))

    async def prepare(self, live_events: LiveEvents) -> "ReopenedInterrupts":
        """Rolls back or restores the state if the decisions require it. It returns an object for the new state.

        For example, run `r1` raises an interrupt, and `r2` approves it and fails. There are three cases:

        1. `r3` approves, too. The state stays, and the graph continues where `r2` has stopped.
        2. `r3` denies. The state is rolled back to the end of `r1`.
        3. `r3` has denied and failed, and `r4` approves again. The rollback is undone, and the graph continues where
           `r2` has stopped. But if a tool has begun in `r3`, the state is rolled back to the end of `r1`, as in case 2.
        """
        store = self._store
        if self._decisions_differ() and (run_id := await self._run_with_same_decisions()):
            # The person has returned to an earlier decision, so undo the rollback of the run that had it.
            await store.commit([["bring_back", run_id]])
            restored = await ReopenedInterrupts.read(self._saver)
            return await restored._continue_or_take_back(live_events)
        return await self._continue_or_take_back(live_events)

    def calls(self) -> StartedCalls:
        """Returns the calls that have begun since the interrupt."""
        calls = StartedCalls(self._state_at_interrupt.effects, self._values_at_interrupt(), self._saver.load)
        held_run = self._execution.held_run
        for change in self._store.history[self._first_after_interrupt :]:
            decisions = self._decisions[change.run_id]
            own = change.run_id == held_run.run_id
            # If this run is a retry, its calls count as those of the first run, so that their idempotency keys stay.
            calls.read(change._replace(run_id=held_run.first_run_id) if own else change, decisions, own=own)
        return calls

    def is_overtaken(self, interrupt_id: str) -> bool:
        """Returns whether the graph has had another turn, without a decision, since it raised an interrupt."""
        is_about_call = interrupt_id in self._store.tool_call_interrupts
        if is_about_call and not self._state_at_interrupt.waits_for(self._execution.held_run.thread_id, interrupt_id):
            return True  # the interrupted run can have invoked the graph again
        last_turn = self._store.history[self._first_after_interrupt - 1].run_id
        return self._store.state.raised_in[interrupt_id] not in (last_turn, *self.run_ids)

    def _decisions_differ(self) -> bool:
        return not all(are_equal(decisions, self._store.decisions()) for decisions in self._failed.values())

    async def _run_with_same_decisions(self) -> str | None:
        """Returns a rolled-back run with the same decisions as this run, unless a tool has begun since the rollback.

        Restoring that run's state lets this run reuse its steps. After a rollback, nodes get new task ids, and so their
        steps get other names.
        """
        store = self._store
        assert store.lineage is not None
        start = self._first_after_interrupt
        interrupt_change = store.history[start - 1]
        later_history = store.history  # the history that has replaced the one under examination
        for run_id, history in reversed([*store.histories_before_rollback.items()]):
            if any("begin" in change.record for change in later_history[start:]):
                break  # a tool has begun since the rollback, and the restored state would not know of it
            if len(history) <= start or history[start - 1] is not interrupt_change:
                break  # this history does not continue the same interrupt
            if are_equal(await store.lineage.failed_decisions(run_id, store.state.raised_in), store.decisions()):
                return run_id
            later_history = history
        return None

    async def _continue_or_take_back(self, live_events: LiveEvents) -> "ReopenedInterrupts":
        """Takes the state back to the interrupt if the decisions have changed. Otherwise the graph continues."""
        store = self._store
        # Only the first host that invokes the graph adds the effects that the state lacks.
        is_new = not store.state.invocations.get(self._execution.held_run.run_id)
        unrecorded = dict(self._effects_outside_state()) if is_new else {}
        if self._decisions_differ():
            effects = unrecorded | {
                call_id: asdict(started) for call_id, started in self.calls().before_interrupt.items()
            }
            interrupted_run_id = store.history[self._first_after_interrupt - 1].run_id
            await store.commit(
                [["take_back", interrupted_run_id], ["effects", effects], *self._keep_taken_back_messages()]
            )
            return ReopenedInterrupts(self._saver, {})
        if unrecorded:
            await store.commit([["effects", unrecorded | store.state.effects]])
        await self._publish_sibling_changes(live_events)
        return self

    def _paused(self, state: GraphState) -> Iterator[tuple[str, JsonObject]]:
        """Yields the namespace and the values of each graph that waits for a decision."""
        thread = self._execution.held_run.thread_id
        for namespace, newest in state.paused(thread):
            yield namespace, state.checkpoints[thread, namespace][newest].values

    def _values_at_interrupt(self) -> Iterator[Any]:
        """Yields values with all messages from before the interrupt.

        A checkpoint lacks them if an older package has stored a DeltaChannel, or if a channel has a format of its own.
        """
        load, thread = self._saver.load, self._execution.held_run.thread_id
        for namespace, stored in self._paused(self._state_at_interrupt):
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

    def _keep_taken_back_messages(self) -> Iterator[Operation]:
        """Yields `untold` operations, which save the messages that readers have got since the interrupt.

        The checkpointer inserts them again after the rollback, because they can tell the model of further effects.

        For example, a channel had `Q1 A1` at the interrupt, and has `Q1 A1 R1 A2 R2` now. `R1` and `R2` are the results
        of the calls in `A1` and `A2`. The operation saves `A2 R2`, with the id of `A1` as their position. `R1` is left
        out, because the graph reaches the call in `A1` again.
        """
        state, thread = self._store.state, self._execution.held_run.thread_id
        last_failed_run = [*self._failed][-1]
        if last_failed_run not in self._execution.branch["runIds"]:
            return  # that run is in another branch, so readers of this branch have not got its messages
        for namespace, values in self._paused(self._state_at_interrupt):
            newest = state.checkpoints[thread, namespace].get(state.newest_checkpoint(thread, namespace) or "")
            if not newest:
                continue
            for channel in values.keys() & newest.values:
                before = self._saver.load(values[channel])
                if not _is_conversation(before) or not before[-1].id:
                    continue  # the messages are inserted after the last old one, which is found by its id
                # An earlier rollback can have left `(last id, messages)` that are not inserted yet. Those come first.
                waiting = state.taken_back_messages.get((namespace, channel))
                messages = [*self._saver.load(waiting[1])] if waiting else []
                messages += self._added(before, self._saver.load(newest.values[channel]))
                if messages:
                    yield ["untold", namespace, channel, before[-1].id, self._saver.dump(messages)]

    def _added(self, before: list[BaseMessage], after: Any) -> list[BaseMessage]:
        """Returns the model's new messages, each with the results of its calls."""
        old_ids = {message.id for message in before}
        added: list[BaseMessage] = []
        for index, message in enumerate(after if _is_conversation(after) else ()):
            if message.type == "ai" and message.id not in old_ids:
                # A model can reuse a call id. The list is reversed so that the first result after this reply wins.
                results = {result.tool_call_id: result for result in reversed(results_in(after[index:]))}
                conversation = self._execution.branch["messages"]
                added.append(message)
                added += [results.get(id) or result_for(id, conversation, INTERRUPTED) for id in calls_in(message)]
        return added

    async def _publish_sibling_changes(self, live_events: LiveEvents) -> None:
        """Publishes the messages that the state has from failed runs of other branches, which readers here lack.

        The operation `shown` records that a change was published, so that it is published only once in a branch.
        """
        branch = set(self._execution.branch["runIds"])
        republished_in = self._store.state.republished_in  # by the index of a change: the runs that have published it
        if branch.issuperset(self._failed):
            return

        # The messages from before the interrupt are not new.
        for namespace, values in self._paused(self._state_at_interrupt):
            live_events.record_state(namespace, {channel: self._saver.load(value) for channel, value in values.items()})

        # Replay the changes since then, and publish those that no run of this branch has made or published.
        for index, change in [*enumerate(self._store.history)][self._first_after_interrupt :]:
            is_published = not branch.isdisjoint({change.run_id, *republished_in.get(index, ())})
            update = ReaderUpdate()
            for namespace, task_id, written in self._writes_in(change.operations):
                if is_published:
                    live_events.record_writes(namespace, written)
                else:
                    output = live_events.of_writes(namespace, written, task_id)
                    update = ReaderUpdate(update.events + output.events, update.corrections + output.corrections)
            if update.events or update.corrections:
                await self._store.commit([["shown", index]], update.events, corrections=update.corrections)

    def _writes_in(self, operations: Iterable[Operation]) -> Iterator[tuple[str, str, list[tuple[str, Any]]]]:
        """Yields the graph's namespace, the task id and the writes for each node or tool call that has ended."""
        for operation in operations:
            match operation:
                case ["writes", _, namespace, _, task_id, writes]:
                    yield namespace, task_id, [(channel, self._saver.load(value)) for _, channel, value in writes]
                case ["tool_result", call_key, result]:
                    node_namespace = call_key.partition(" ")[0]  # the first part of the call's key
                    namespace = node_namespace.rpartition("|")[0]
                    yield namespace, "", [("messages", results_in(self._saver.load(result)))]


def _is_conversation(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(item, BaseMessage) for item in value)
