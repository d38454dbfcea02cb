"""Publishes the messages that a graph's state has from failed runs of other branches.

Two runs that resume the same interrupt are siblings, each in its own branch. The second continues the state of the
first, which has failed. But the readers of its branch have not got the messages of that run.
"""

from collections.abc import Iterator
from typing import Any

from ..._events import WITHHELD
from .._message_lookup import results_in
from .._namespaces import graph_of
from .._state._checkpointer import Saver
from .._state._graph_state import GraphState
from .._state._state_rollback_history import Change
from ._message_events import ReaderUpdate
from ._reader_updates import ReaderUpdates


async def publish_sibling_messages(
    saver: Saver, reader_updates: ReaderUpdates, state_at_interrupt: GraphState, first_after_interrupt: int
) -> None:
    """Goes through the graph's history since the interrupt, and publishes the changes that this branch has not seen.

    A change is one step record with the graph's operations. `first_after_interrupt` is the index of the first change
    after the interrupt.
    """
    store = saver.store
    runs_of_branch = set(store.execution.branch["runIds"])
    republished_in = store.state.republished_in  # by the index of a change: the other runs that have published it

    # The messages from before the interrupt are not new.
    for namespace, values in state_at_interrupt.paused_values(store.execution.held_run.thread_id):
        reader_updates.record_checkpoint(namespace, {channel: saver.load(value) for channel, value in values.items()})

    for index, change in enumerate(store.history.changes[first_after_interrupt:], first_after_interrupt):
        publishing_runs = {change.run_id, *republished_in.get(index, ())}
        is_published = not runs_of_branch.isdisjoint(publishing_runs)
        update = ReaderUpdate()
        for namespace, task_id, writes in _writes_in(change, saver):
            if is_published:
                reader_updates.record_writes(namespace, writes)
            else:
                update.extend(reader_updates.of_writes(namespace, writes, task_id))
        if store.execution.journal.held_results:
            for namespace, values in _checkpoints_in(change, saver):
                update.extend(reader_updates.of_passed_hooks(namespace, values))
        if update.events or update.corrections:
            # The operation `shown` ensures that a branch publishes the change only once.
            await store.commit([["shown", index]], update.events, corrections=update.corrections)


def _writes_in(change: Change, saver: Saver) -> Iterator[tuple[str, str, list[tuple[str, Any]]]]:
    """Yields the graph's namespace, the task id and the writes for each node or tool call that has ended."""
    for operation in change.operations:
        match operation:
            case ["writes", _, namespace, _, task_id, writes]:
                yield namespace, task_id, [(channel, saver.load(value)) for _, channel, value in writes]
            # Readers get a held result only from the writes of its node.
            case ["tool_result", call_key, result] if change.record.get("value") != WITHHELD:
                node_namespace = call_key.partition(" ")[0]  # the first part of the call's key
                yield graph_of(node_namespace), "", [("messages", results_in(saver.load(result)))]


def _checkpoints_in(change: Change, saver: Saver) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields the graph's namespace and the values of each checkpoint."""
    for operation in change.operations:
        match operation:
            case ["checkpoint", _, namespace, *_, values]:
                yield namespace, {channel: saver.load(value) for channel, value in values.items()}
