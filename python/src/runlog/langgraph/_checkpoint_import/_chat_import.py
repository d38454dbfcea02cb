"""Implements `from_checkpointer`: copies a chat's state from the checkpointer that the app has used before runlog.

An app that moves to runlog has running chats in its old checkpointer. The first run of such a chat copies one
checkpoint of the outer graph, and one of each subgraph that keeps a state between calls. Usually that is the newest
checkpoint. If the user has edited an old message, it is the last checkpoint before the edited turn.

A *namespace* names a graph, and is empty for the outer graph. Some channels keep their value outside the checkpoint: a
DeltaChannel as a *seed* (an earlier whole value) plus later writes, and a TranscriptChannel behind a pointer. The copy
resolves both.
"""

import asyncio
from collections.abc import Iterator, Sequence
from typing import Any, cast

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import Checkpoint, CheckpointMetadata, CheckpointTuple, PendingWrite
from langgraph.pregel import Pregel

from ..._api_types import JsonObject
from ..._cluster._history import read_first_messages
from ..._cluster._thread_runs import has_deleted_runs
from ..._errors import RunlogError
from .._namespaces import OUTERMOST
from .._private_api import ERROR, INTERRUPT, RESUME
from .._state._checkpointer import Saver
from .._state._record_format import Operation
from .._state._state_store import StateStore
from ._chat_overlap import overlap_of
from ._message_recovery import read_turns
from ._old_checkpointer import OldCheckpointer

# A key in the copy's metadata: the ids of the conversation's messages that the copied state already contains.
_COVERED = "runlog_covered"
_DELTA_PARENT_ID = "00000000-0000-0000-0000-000000000000"  # of an artificial parent checkpoint with the seeds


class OldChat:
    """A thread in the graph's own checkpointer. Nothing here writes to that checkpointer."""

    def __init__(
        self, graph: Pregel[Any, Any, Any, Any], config: RunnableConfig | None, thread_id: str, *, may_copy: bool
    ) -> None:
        """The old thread is the `thread_id` in the config. The argument `thread_id` is the fallback."""
        self._old, self._may_copy = OldCheckpointer(graph, config, thread_id), may_copy

    async def continue_in(self, saver: Saver, conversation: list[JsonObject]) -> None:
        """Copies the chat's state into a branch without a checkpoint, unless that could restore deleted content.

        The copy is one step record, so a new host has all of it or reads the chat again. Without `may_copy`, this
        raises instead, because the model would forget the chat.
        """
        store, held_run = saver.store, saver.store.execution.held_run
        if not await _may_import(store):
            return
        newest = await self._old.newest(OUTERMOST)
        if not newest:
            return  # the old checkpointer has no such chat
        if not self._may_copy:
            cause = "The graph's own checkpointer has this chat, and the model would not get it."
            remedy = "Pass from_checkpointer=True to continue the chat, or False to ignore it"
            raise RunlogError("chat_in_checkpointer", f"{cause} {remedy}")

        # Split the old chat into turns, each of which begins with an input. Then find out how many of these turns the
        # conversation still has (`overlap.turns`). `root` is the last checkpoint of the last such turn.
        # `first_input` has the messages that began the thread's first run, where the app may have imported old ones.
        first_input = await read_first_messages(store.execution.nodes, held_run.thread_id, held_run.retry_timeout)
        old_turns = await read_turns(self._old.history(newest, conversation))
        overlap = await asyncio.to_thread(overlap_of, old_turns, conversation, first_input)
        if not overlap.turns:
            return  # the conversation keeps none of the old turns
        keeps_all_turns = overlap.turns == len(old_turns.ends)
        root = newest if keeps_all_turns else await self._old.checkpoint_at(old_turns.ends[overlap.turns - 1])
        if not root:  # the app has just deleted the chat
            return
        if root is newest:
            _check_not_interrupted(root)

        metadata = cast(CheckpointMetadata, {**root.metadata, _COVERED: overlap.covered})
        operations = await self._operations(saver, OUTERMOST, root._replace(metadata=metadata))
        operations += await self._subgraph_operations(saver, root, is_newest=root is newest)
        await store.commit(operations)

    async def _subgraph_operations(self, saver: Saver, root: CheckpointTuple, *, is_newest: bool) -> list[Operation]:
        """Returns the operations that copy the state that each subgraph had at the outer graph's checkpoint `root`."""
        operations: list[Operation] = []
        for namespace in await self._old.subgraphs():
            saved = await self._old.newest(namespace)
            if not is_newest:
                saved = await self._old.last_until(root, saved)
            if saved:
                operations += await self._operations(saver, namespace, saved)
        return operations

    async def _operations(self, saver: Saver, namespace: str, saved: CheckpointTuple) -> list[Operation]:
        """Returns the operations that copy a checkpoint and its pending writes into the run.

        An operation is one change of the stored state, as a list that begins with its kind: "checkpoint" or "writes".
        The values that the checkpoint lacks decide between three forms of the copy:

        1. The outer graph computes these values now, so its copy is one complete checkpoint.
        2. A subgraph with neither seeds nor later writes also needs only one checkpoint.
        3. Any other subgraph gets two: an artificial parent with the seeds and the later writes, and then the
           checkpoint.
        """
        thread_and_namespace = [saver.store.execution.held_run.thread_id, namespace]
        id = saved.checkpoint["id"]

        def copy(
            id: str, parent_id: str | None, values: JsonObject, writes: Sequence[PendingWrite]
        ) -> Iterator[Operation]:
            """Yields the operations that store `saved` with this id and these values and writes."""
            body = [
                {**saved.checkpoint, **_integer_versions(saved.checkpoint), "id": id, "channel_values": {}},
                saved.metadata,
            ]
            dumped = {channel: saver.dump(value) for channel, value in values.items()}
            yield ["checkpoint", *thread_and_namespace, id, parent_id, saver.dump(body), dumped]
            for index, (task_id, channel, value) in enumerate(writes):
                # These three channels say how a task has failed, paused or resumed. They are not the graph's state.
                if channel not in (ERROR, INTERRUPT, RESUME):
                    yield ["writes", *thread_and_namespace, id, task_id, [[index, channel, saver.dump(value)]]]

        values = await self._old.with_transcripts(saved, saved.checkpoint["channel_values"])
        pending = saved.pending_writes or []
        if not namespace:  # the outer graph can compute the values that its checkpoint lacks
            return [*copy(id, None, await self._old.state_values(saved) | values, pending)]
        # The channels of a subgraph can be unknown until it runs. It then computes a DeltaChannel from this parent.
        seeds, deltas = await self._old.deltas(saved)
        if not seeds and not deltas:
            return [*copy(id, None, values, pending)]
        parent = [*copy(_DELTA_PARENT_ID, None, await self._old.with_transcripts(saved, seeds), deltas)]
        return [*parent, *copy(id, _DELTA_PARENT_ID, values, pending)]


async def covered_by_copy(saver: Saver) -> set[str]:
    """If the newest checkpoint is a copy, returns the ids of the conversation's messages that it contains.

    The graph's next input leaves these messages out.
    """
    saved = await saver.aget_tuple({"configurable": {"thread_id": saver.store.execution.held_run.thread_id}})
    return {*cast(JsonObject, saved.metadata).get(_COVERED, ())} if saved else set()


async def _may_import(store: StateStore) -> bool:
    """Reports whether the branch has no checkpoint, and nothing of the thread was deleted."""
    held_run = store.execution.held_run
    if store.state.newest_checkpoint(held_run.thread_id) or held_run.thread_id in store.state.deleted_threads:
        return False
    return not await has_deleted_runs(store.execution.nodes, held_run.thread_id, held_run.retry_timeout)


def _check_not_interrupted(saved: CheckpointTuple) -> None:
    if any(channel == INTERRUPT for _, channel, _ in saved.pending_writes or ()):
        raise RunlogError(
            "interrupt_in_checkpointer",
            "The chat has an open interrupt in the graph's own checkpointer. "
            "Resume it without runlog, with graph.ainvoke(Command(resume=...), config). Then retry this run.",
        )


def _integer_versions(checkpoint: Checkpoint) -> dict[str, Any]:
    """Returns the versions of a checkpoint as integers in the same order. Most checkpointers use strings.

    For example, the versions `"002.x"`, `"007.y"` and `"005.z"` become 1, 3 and 2.
    """
    current, seen = checkpoint["channel_versions"], checkpoint["versions_seen"]
    versions = {version for by_channel in (current, *seen.values()) for version in by_channel.values()}
    numbers = {version: number for number, version in enumerate(sorted(versions), 1)}
    return {
        "channel_versions": {channel: numbers[version] for channel, version in current.items()},
        "versions_seen": {
            node: {channel: numbers[version] for channel, version in by_channel.items()}
            for node, by_channel in seen.items()
        },
    }
