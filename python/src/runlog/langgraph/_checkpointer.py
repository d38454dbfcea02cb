"""Implements LangGraph's checkpointer interface on the step records of a run.

LangGraph saves the *writes* of each node when it ends, and a *checkpoint* after each superstep (a round of parallel
nodes). Both become operations, which are the lists that `StateStore` appends to the log and `GraphState.apply` reads.
The AG-UI events go into the same append, so readers see a message exactly when it is part of the graph's state.

A *namespace* names a graph: it is empty for the outermost graph, and the path of the calling nodes for a subgraph.
"""

import itertools
from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    PendingWrite,
    get_checkpoint_id,
    get_checkpoint_metadata,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.constants import START

from .._runtime._threads import running_loop
from ._drain import DrainHandler
from ._event_loop_bridge import wait_for
from ._live_events import LiveEvents, ReaderUpdate
from ._private_api import (
    ERROR,
    INTERRUPT,
    RESUME,
    context_of,
    continue_at_checkpoints,
    plain_value,
    waits_for_checkpoints,
)
from ._record_format import Operation, SerializedValue, StoredValue
from ._rejected_attachments import RejectedAttachments
from ._removed_nodes import divergence
from ._rolled_back_tool_results import insert_taken_back, settle_operations
from ._runtime_context import RuntimeContexts
from ._state_store import StateStore
from ._steering import SteeringMessages
from ._untracked_middleware_state import LimitCounters, without_shell
from ._write_order import WriteOrder


class Saver(BaseCheckpointSaver[int]):
    """A checkpointer whose checkpoints are step records of one run. It reads those of the run's branch from memory."""

    def __init__(
        self, store: StateStore, live_events: LiveEvents | None = None, serde: SerializerProtocol | None = None
    ) -> None:
        super().__init__(serde=serde)
        self.store, self._live_events = store, live_events
        # Only `invoke` passes `live_events` and sets the next four. They stay None for the public `checkpointer(run)`.
        self.contexts: RuntimeContexts | None = None
        self.drain: DrainHandler | None = None
        self.limit_counters: LimitCounters | None = None
        self.steering: SteeringMessages | None = None
        self.invocation: list[Any] = []
        """The start of the current `invoke` operation: `["invoke", name, checkpoint id]`. Message ids complete it."""
        self.rejected = RejectedAttachments()
        self.write_order = WriteOrder()
        self.has_cache = False
        """Whether a graph caches the results of nodes. LangGraph saves no writes for a cache hit."""
        self.opened: set[str] = set()
        """The namespaces of the graphs that have begun or continued with this checkpointer."""
        self._edited: set[str] = set()  # the namespaces whose messages have changed without a new version

    def __deepcopy__(self, _: object) -> "Saver":
        """Returns this object itself, because the copy of a graph or of a config must write to the same run."""
        return self

    def with_allowlist(self, extra_allowlist: Collection[tuple[str, ...]]) -> "Saver":
        """Lets the serializer load more classes. It changes this object, because tool results are loaded through it."""
        self.serde = super().with_allowlist(extra_allowlist).serde
        return self

    def dump(self, value: Any) -> SerializedValue:
        """Serializes a value for an operation."""
        try:
            return SerializedValue(*self.serde.dumps_typed(value))
        except TypeError:
            return SerializedValue(*self.serde.dumps_typed(without_shell(value)))

    def load(self, stored: StoredValue) -> Any:
        """Returns a new copy of a stored value."""
        serialized = self.store.format.join(stored)
        value = plain_value(self.serde.loads_typed(serialized))
        return self.rejected.replace_in(value)

    def first_step(self, namespace: str) -> int | None:
        """Returns the superstep at which this run has begun or resumed a graph, if an earlier host has stored one.

        `recursion_limit` counts from that superstep, so that a change of host does not reset the limit.
        """
        held_run = self.store.execution.held_run
        continues = held_run.lease_number > 1 or held_run.is_retry
        if not self._live_events or not continues:
            return None
        # Go back through this run's checkpoints of the graph, to its last input, or else to the oldest one.
        step = None
        for change in reversed(self.store.history):
            if change.run_id != held_run.run_id:
                continue
            for operation in reversed(change.operations):
                if operation[:3] == ["checkpoint", held_run.thread_id, namespace]:
                    body = operation[5]  # see `aput` for the layout
                    _, metadata = self.load(body)
                    step = int(metadata["step"])
                    if metadata.get("source") == "input":
                        return step
        return step

    def is_new_call(self, config: RunnableConfig, newest: CheckpointMetadata) -> bool:
        """Reports whether a subgraph is called anew, and does not resume the call of its newest checkpoint.

        That is so if an outer graph has made a superstep since that checkpoint. `update_state` does not count as one.
        """
        thread, _ = _thread_and_namespace(config)
        # Both map the namespace of an outer graph to its checkpoint: for this call, and for the stored call.
        parents_now = config["configurable"].get("checkpoint_map", {})
        parents_before = newest.get("parents", {})
        for namespace, id in parents_now.items():
            if parents_before.get(namespace, id) != id:
                outer = self.store.state.checkpoints[thread, namespace].get(id)
                if not outer:
                    return True
                _, outer_metadata = self.load(outer.body)
                if outer_metadata["source"] in ("input", "loop"):
                    return True
        return False

    def unfinished(self) -> Iterator[tuple[str, CheckpointTuple]]:
        """Yields the newest checkpoint of the outer graph, and those of the subgraphs that have begun since then."""
        state, thread = self.store.state, self.store.execution.held_run.thread_id
        newest: dict[str, str] = {}
        for its_thread, namespace in sorted(state.checkpoints, key=lambda key: len(key[1])):  # outer graphs first
            if its_thread != thread or not (id := state.newest_checkpoint(thread, namespace)):
                continue
            _, metadata = self.load(state.checkpoints[thread, namespace][id].body)
            parents = metadata.get("parents") or {}
            if parents.items() <= newest.items():  # it was called from the newest checkpoint of each outer graph
                newest[namespace] = id
                yield namespace, self._tuple(thread, namespace, id)

    def check_nodes(self, saved: CheckpointTuple, nodes: Collection[str], channels: Collection[str]) -> None:
        """Fails the run as diverged if a checkpoint needs a node that the graph lacks. Any thread may call this."""
        execution = self.store.execution
        if not (error := divergence(saved, nodes, channels)):
            return
        if running_loop() is execution.held_run.loop:
            execution.fail(error)
        else:
            execution.held_run.loop.call_soon_threadsafe(execution.fail, error)
        raise error

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        if not self._live_events:
            # A determinism check replays the agent, and must stop before any node runs. `invoke` does this itself.
            await self.store.execution.stop_if_check_is_done()
        thread, namespace = _thread_and_namespace(config)
        self.opened.add(namespace)
        if self.contexts:
            self.contexts.restore(namespace, context_of(config))
        id = get_checkpoint_id(config) or self.store.state.newest_checkpoint(thread, namespace)
        if id is None or id not in self.store.state.checkpoints[thread, namespace]:
            return None
        found = self._tuple(thread, namespace, id)
        if self._live_events and id == self.store.state.newest_checkpoint(thread, namespace):
            # The graph continues here. Readers have the messages of this checkpoint and of its writes already.
            writes = [*self._without_new_decisions(id, found.pending_writes or [])]
            self._live_events.record_state(namespace, found.checkpoint["channel_values"])
            for _, channel, value in writes:
                self._live_events.record_writes(namespace, [(channel, value)])
            counter_writes = self.limit_counters.writes(namespace) if self.limit_counters else []
            found = found._replace(pending_writes=writes + counter_writes)
        return found

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        keys = self._checkpoint_keys(
            config["configurable"] if config else {}, get_checkpoint_id(before) if before else None
        )
        found = (self._tuple(*key) for key in keys)
        wanted = (filter or {}).items()
        matching = (one for one in found if all(one.metadata.get(name) == value for name, value in wanted))
        for one in itertools.islice(matching, None if limit is None else max(limit, 0)):
            yield one

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        thread, namespace = _thread_and_namespace(config)
        checkpoint = checkpoint.copy()
        checkpoint["channel_values"] = {name: plain_value(one) for name, one in checkpoint["channel_values"].items()}
        parent_id = get_checkpoint_id(config)
        parent = self.store.state.checkpoints[thread, namespace].get(parent_id or "")

        # Add the messages that no node writes: those that a rollback has removed, and those of the run's inbox.
        restored = self._insert_taken_back(namespace, checkpoint) if self._live_events else []
        steering_ids: list[str] = []
        if self.steering and parent_id:
            steering_ids = await self.steering.add(namespace, parent_id, checkpoint)

        # A channel reuses the stored value of the parent checkpoint, unless it has changed. LangGraph reports its own
        # changes in `new_versions`. It does not know of steering messages, in-place edits and restored messages.
        unversioned = ["messages"] if steering_ids or namespace in self._edited else []
        self._edited.discard(namespace)
        unchanged = parent.values.keys() - {*new_versions, *restored, *unversioned} if parent else set()
        changed = {name: value for name, value in checkpoint["channel_values"].items() if name not in unchanged}
        is_after_nodes = metadata.get("source") == "loop"  # and not after an input or `update_state`
        update = self._update_for_checkpoint(namespace, changed, may_be_cached=is_after_nodes and not restored)

        # Store the checkpoint.
        values = {
            channel: parent.values[channel] if parent and channel in unchanged else self.dump(value)
            for channel, value in checkpoint["channel_values"].items()
        }
        body = self.dump([{**checkpoint, "channel_values": {}}, get_checkpoint_metadata(config, metadata)])
        operations: list[Operation] = [["checkpoint", thread, namespace, checkpoint["id"], parent_id, body, values]]
        # `told` records that the rolled-back messages of a channel are in the state again.
        operations += [["told", namespace, channel] for channel in restored]
        if steering_ids:  # record that the graph has got these messages of the conversation
            operations.append([*self.invocation, steering_ids])
        await self.store.commit(operations, update.events, corrections=update.corrections)
        return _config(thread, namespace, checkpoint["id"])

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        thread, namespace = _thread_and_namespace(config)
        # A checkpoint follows the input of a graph and the last node of a superstep. It can share their append.
        ends_step = task_path.endswith(START) or self.write_order.ends_step(namespace, task_id)
        self.write_order.written(task_id)
        writes = self._with_edits(namespace, writes, task_id)
        update = (
            self._live_events.of_writes(namespace, writes, task_id, task_path) if self._live_events else ReaderUpdate()
        )

        # Each write has an index. LangGraph's special channels, such as that of errors, have fixed ones.
        dumped = [
            [WRITES_IDX_MAP.get(channel, index), channel, self.dump(value)]
            for index, (channel, value) in enumerate(writes)
        ]
        operations: list[Operation] = [["writes", thread, namespace, get_checkpoint_id(config), task_id, dumped]]
        # `ask` records which interrupts the node has raised.
        for channel, value in writes:
            if channel == INTERRUPT and isinstance(value, list | tuple):
                operations.append(["ask", [interrupt.id for interrupt in value if hasattr(interrupt, "id")]])
        # The state keeps the tool calls from before a rollback as `effects`, until a node writes their results.
        operations += settle_operations(writes, self.store.state.effects)
        if self.contexts:
            operations += self.contexts.end_node(task_id, writes)

        # The tools of those calls have begun already, so a correction must not change the arguments that readers see.
        corrections = [one._replace(started_calls=frozenset(self.store.state.effects)) for one in update.corrections]
        counters = self.limit_counters.take_unstored(namespace, task_id) if self.limit_counters else []
        await self.store.commit(
            operations, update.events, corrections=corrections, counters=counters, expects_checkpoint=ends_step
        )
        if self.drain:
            self.drain.writes_stored(task_id)

    async def adelete_thread(self, thread_id: str) -> None:
        """Makes the branch forget its checkpoints. The records stay in the log until their runs are deleted."""
        await self.store.commit([["delete_thread", str(thread_id)]])

    # The synchronous methods. LangGraph calls them from the thread of a synchronous node that invokes a subgraph.

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return wait_for(self.store.execution.held_run.loop, lambda: self.aget_tuple(config))

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        if waits_for_checkpoints(config):  # with another durability, the writes can come later or never
            self.write_order.wait(_thread_and_namespace(config)[1], metadata["step"])
        return wait_for(
            self.store.execution.held_run.loop, lambda: self.aput(config, checkpoint, metadata, new_versions)
        )

    def put_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        try:
            wait_for(self.store.execution.held_run.loop, lambda: self.aput_writes(config, writes, task_id, task_path))
        finally:  # the loop can have ended
            self.write_order.written(task_id)

    def _with_edits(self, namespace: str, writes: Sequence[tuple[str, Any]], task_id: str) -> Sequence[tuple[str, Any]]:
        """Adds a write for the messages that a guardrail has changed in place without returning them.

        LangGraph's own result has such an edit, so the stored state needs it, too.
        """
        edited = self._live_events.edited_in_place(task_id) if self._live_events else []
        if not edited or any(channel in ("messages", ERROR, INTERRUPT) for channel, _ in writes):
            return writes
        self._edited.add(namespace)
        return [*writes, ("messages", edited)]

    def _update_for_checkpoint(self, namespace: str, values: dict[str, Any], *, may_be_cached: bool) -> ReaderUpdate:
        """Records the messages of a checkpoint. It returns events only for messages that come from the node cache."""
        if self._live_events and self.has_cache and may_be_cached:
            return self._live_events.of_cached(namespace, values)
        if self._live_events:
            self._live_events.record_state(namespace, values)
        return ReaderUpdate()

    def _without_new_decisions(self, checkpoint_id: str, writes: list[PendingWrite]) -> Iterator[PendingWrite]:
        """Yields the pending writes, with only the resume values that each node had used at its last interrupt.

        LangGraph keeps the newest resume value of a node that fails. The node gets that value again from the run, and
        would use it for two interrupts.
        """
        resume_values = self.store.state.node_resume_values
        for task_id, channel, value in writes:
            if channel != RESUME or (checkpoint_id, task_id) not in resume_values:
                yield task_id, channel, value
            elif stored := resume_values[checkpoint_id, task_id]:  # it is empty if the node had used none
                yield task_id, channel, self.load(stored)

    def _insert_taken_back(self, namespace: str, checkpoint: Checkpoint) -> list[str]:
        """Puts messages that a rollback has removed into the checkpoint again, and returns the changed channels."""
        changed = []
        for (its_namespace, channel), (last_id, stored) in self.store.state.taken_back_messages.items():
            if its_namespace != namespace:
                continue
            messages = checkpoint["channel_values"].get(channel)
            if isinstance(messages, list) and insert_taken_back(messages, last_id, self.load(stored)):
                changed.append(channel)
        return changed

    def _checkpoint_keys(self, wanted: dict[str, Any], before: str | None) -> Iterator[tuple[str, str, str]]:
        """Yields the thread, the namespace and the id of each checkpoint that `alist` selects, the newest first."""
        for (thread, namespace), checkpoints in [*self.store.state.checkpoints.items()]:
            if str(wanted.get("thread_id", thread)) != thread or wanted.get("checkpoint_ns") not in (None, namespace):
                continue
            ids = [*checkpoints]
            if before:  # LangGraph's checkpoint ids sort by time, which helps if `before` is unknown here
                ids = ids[: ids.index(before)] if before in checkpoints else [id for id in ids if id < before]
            yield from ((thread, namespace, id) for id in reversed(ids) if wanted.get("checkpoint_id") in (None, id))

    def _tuple(self, thread: str, namespace: str, id: str) -> CheckpointTuple:
        saved = self.store.state.checkpoints[thread, namespace][id]
        checkpoint, metadata = self.load(saved.body)
        checkpoint["channel_values"] = {channel: self.load(value) for channel, value in saved.values.items()}
        writes = self.store.state.writes.get((thread, namespace, id), {})
        return CheckpointTuple(
            config=_config(thread, namespace, id),
            checkpoint=checkpoint,
            metadata=metadata,
            parent_config=_config(thread, namespace, saved.parent_id) if saved.parent_id else None,
            pending_writes=[(task_id, channel, self.load(value)) for (task_id, _), (channel, value) in writes.items()],
        )


def _thread_and_namespace(config: RunnableConfig) -> tuple[str, str]:
    return str(config["configurable"]["thread_id"]), config["configurable"].get("checkpoint_ns", "")


def _config(thread: str, namespace: str, id: str) -> RunnableConfig:
    return {"configurable": {"thread_id": thread, "checkpoint_ns": namespace, "checkpoint_id": id}}


# Monkey-patches LangGraph's loop for graphs with this checkpointer.
continue_at_checkpoints(Saver, Saver.first_step, Saver.is_new_call, Saver.check_nodes)
