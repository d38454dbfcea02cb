"""Implements LangGraph's checkpointer interface on the step records of a run.

LangGraph saves the *writes* of each node when it ends, and a *checkpoint* after each superstep (a round of parallel
nodes). Both become operations, which are the lists that `StateStore` appends to the log and `GraphState.apply` reads.
The AG-UI events go into the same append, so readers see a message exactly when it is part of the graph's state.

A *namespace* names a graph: it is empty for the outermost graph, and the path of the calling nodes for a subgraph. A
*task* is one execution of a node.

A *rollback* returns the state to an interrupt, because a person has changed a decision after the run failed. It removes
("takes back") the later messages. The tool calls that had begun cannot be undone. The state keeps them as *effects*.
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
    get_checkpoint_id,
    get_checkpoint_metadata,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.constants import START

from .._runtime._threads import running_loop
from ._drain import DrainHandler
from ._event_loop_bridge import wait_for
from ._graph_state import SavedCheckpoint
from ._live_events import LiveEvents
from ._message_events import ReaderUpdate
from ._private_api import ERROR, INTERRUPT, context_of, continue_at_checkpoints, plain_value, waits_for_checkpoints
from ._record_format import Operation, SerializedValue, StoredValue
from ._rejected_attachments import RejectedAttachments
from ._removed_nodes import divergence
from ._rolled_back_tool_results import insert_taken_back, settle_operations
from ._runtime_context import RuntimeContexts
from ._state_store import StateStore
from ._steering import SteeringMessages
from ._stored_checkpoints import StoredCheckpoints, config_of, thread_and_namespace
from ._untracked_middleware_state import LimitCounters, without_shell
from ._write_order import WriteOrder


class Saver(BaseCheckpointSaver[int]):
    """A checkpointer whose checkpoints are step records of one run. It reads those of the run's branch from memory."""

    def __init__(
        self, store: StateStore, live_events: LiveEvents | None = None, serde: SerializerProtocol | None = None
    ) -> None:
        super().__init__(serde=serde)
        self.store, self._live_events = store, live_events
        # `contexts`, `drain`, `limit_counters` and `steering` are set by `invoke`, which also passes `live_events`.
        # All five stay None for the public `checkpointer(run)`.
        self.contexts: RuntimeContexts | None = None
        """Stores and restores what nodes write into LangGraph's runtime context, which checkpoints lack."""
        self.drain: DrainHandler | None = None
        """Tracks the running nodes, which a host that shuts down lets finish."""
        self.limit_counters: LimitCounters | None = None
        """Stores the counters of LangChain's call limits, which checkpoints lack, too."""
        self.steering: SteeringMessages | None = None
        """Adds user messages to a running graph."""
        self.invocation: list[Any] = []
        """The start of the current `invoke` operation, `["invoke", name, checkpoint id]`. `_invocation` sets it.

        The fourth item is a list of the ids of the messages that the graph has got.
        """
        self.rejected = RejectedAttachments()
        """Replaces the attachments that a model has rejected with placeholders, in each value that is loaded."""
        self.write_order = WriteOrder()
        """Makes a synchronous graph store the writes of its nodes before the checkpoint that contains them."""
        self.has_cache = False
        """Whether a graph caches the results of nodes, as set by `_invocation`. A cache hit has no writes."""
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

    @property
    def stored(self) -> StoredCheckpoints:
        """The checkpoints of the branch."""
        return StoredCheckpoints(self.store, self.load)

    def dump(self, value: Any) -> SerializedValue:
        """Serializes a value for an operation."""
        try:
            return SerializedValue(*self.serde.dumps_typed(value))
        except TypeError:  # a `Send` can contain the process of LangChain's ShellToolMiddleware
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
        return self.stored.first_step_of_run(namespace) if self._live_events and continues else None

    def is_new_call(self, config: RunnableConfig, newest: CheckpointMetadata) -> bool:
        """Reports whether a subgraph is called anew, and does not resume the call of its newest checkpoint."""
        return self.stored.is_new_call(config, newest)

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
            # This is the public `checkpointer(run)`. A check (a read-only replay) must stop here, before any node runs.
            await self.store.execution.stop_if_check_is_done()
        thread, namespace = thread_and_namespace(config)
        self.opened.add(namespace)
        if self.contexts:
            self.contexts.restore(namespace, context_of(config))
        id = get_checkpoint_id(config) or self.store.state.newest_checkpoint(thread, namespace)
        if id is None or id not in self.store.state.checkpoints[thread, namespace]:
            return None
        found = self.stored.get(thread, namespace, id)
        if self._live_events and id == self.store.state.newest_checkpoint(thread, namespace):
            return self._continue_at(found, namespace, id, self._live_events)
        return found

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        keys = self.stored.select(
            config["configurable"] if config else {}, get_checkpoint_id(before) if before else None
        )
        found = (self.stored.get(*key) for key in keys)
        wanted = (filter or {}).items()
        matching = (saved for saved in found if all(saved.metadata.get(name) == value for name, value in wanted))
        for saved in itertools.islice(matching, None if limit is None else max(limit, 0)):
            yield saved

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        thread, namespace = thread_and_namespace(config)
        checkpoint = _with_plain_values(checkpoint)
        parent_id = get_checkpoint_id(config)
        parent = self.store.state.checkpoints[thread, namespace].get(parent_id or "")

        # Add the messages that no node writes: those that a rollback has removed, and those of the run's inbox.
        restored = self._insert_taken_back(namespace, checkpoint) if self._live_events else []
        steering_ids: list[str] = []
        if self.steering and parent_id:
            steering_ids = await self.steering.add(namespace, parent_id, checkpoint)

        # LangGraph reports its own changes in `new_versions`. It does not know of these messages, nor of in-place
        # edits.
        changed_channels = {*new_versions, *restored}
        if steering_ids or namespace in self._edited:
            changed_channels.add("messages")
        self._edited.discard(namespace)
        reused = _reusable_values(parent, changed_channels)
        is_after_nodes = metadata.get("source") == "loop"  # and not after an input or `update_state`
        update = self._update_for_checkpoint(
            namespace, checkpoint, reused, may_be_cached=is_after_nodes and not restored
        )

        values = self._dump_values(checkpoint, reused)
        body = self.dump([{**checkpoint, "channel_values": {}}, get_checkpoint_metadata(config, metadata)])
        operations: list[Operation] = [["checkpoint", thread, namespace, checkpoint["id"], parent_id, body, values]]
        # `told` records that the rolled-back messages of a channel are in the state again.
        operations += [["told", namespace, channel] for channel in restored]
        if steering_ids:  # record that the graph has got these messages of the conversation
            operations.append([*self.invocation, steering_ids])
        await self.store.commit(operations, update.events, corrections=update.corrections)
        return config_of(thread, namespace, checkpoint["id"])

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        thread, namespace = thread_and_namespace(config)
        # A checkpoint follows the input of a graph (the task START), and the last node of a superstep. In these two
        # cases, the writes and the checkpoint can share one append.
        ends_superstep = task_path.endswith(START) or self.write_order.ends_step(namespace, task_id)
        self.write_order.written(task_id)
        writes = self._with_edits(namespace, writes, task_id)
        update = (
            self._live_events.of_writes(namespace, writes, task_id, task_path) if self._live_events else ReaderUpdate()
        )

        operations: list[Operation] = [
            ["writes", thread, namespace, get_checkpoint_id(config), task_id, self._dump_writes(writes)],
            *_interrupt_operations(writes),
        ]
        # If these writes have the result of an effect, the state forgets ("settles") that effect.
        operations += settle_operations(writes, self.store.state.effects)
        if self.contexts:
            operations += self.contexts.end_node(task_id, writes)

        # A correction changes a message that readers have got. It must keep the arguments of effects, whose tools have
        # begun already.
        corrections = [
            correction._replace(started_calls=frozenset(self.store.state.effects)) for correction in update.corrections
        ]
        counters = self.limit_counters.take_unstored(namespace, task_id) if self.limit_counters else []
        await self.store.commit(
            operations, update.events, corrections=corrections, counters=counters, expects_checkpoint=ends_superstep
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
            self.write_order.wait(thread_and_namespace(config)[1], metadata["step"])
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

    def _continue_at(self, saved: CheckpointTuple, namespace: str, id: str, live_events: LiveEvents) -> CheckpointTuple:
        """Prepares the checkpoint at which a graph continues. Readers have its messages and its writes already."""
        # Suppose that a node has got a decision, and then failed. The run gives it that decision again. So remove the
        # decision from the writes, or the node would use it for two interrupts.
        writes = [*self.stored.without_new_decisions(id, saved.pending_writes or [])]
        live_events.record_state(namespace, saved.checkpoint["channel_values"])
        for _, channel, value in writes:
            live_events.record_writes(namespace, [(channel, value)])
        counter_writes = self.limit_counters.writes(namespace) if self.limit_counters else []
        return saved._replace(pending_writes=writes + counter_writes)

    def _dump_values(self, checkpoint: Checkpoint, reused: dict[str, StoredValue]) -> dict[str, Any]:
        return {
            channel: reused[channel] if channel in reused else self.dump(value)
            for channel, value in checkpoint["channel_values"].items()
        }

    def _dump_writes(self, writes: Sequence[tuple[str, Any]]) -> list[Any]:
        """Gives each write an index. LangGraph's special channels, such as that of errors, have fixed ones."""
        return [
            [WRITES_IDX_MAP.get(channel, index), channel, self.dump(value)]
            for index, (channel, value) in enumerate(writes)
        ]

    def _with_edits(self, namespace: str, writes: Sequence[tuple[str, Any]], task_id: str) -> Sequence[tuple[str, Any]]:
        """Adds a write for the messages that a guardrail has changed in place without returning them.

        LangGraph's own result has such an edit, so the stored state needs it, too.
        """
        edited = self._live_events.edited_in_place(task_id) if self._live_events else []
        if not edited or any(channel in ("messages", ERROR, INTERRUPT) for channel, _ in writes):
            return writes
        self._edited.add(namespace)
        return [*writes, ("messages", edited)]

    def _update_for_checkpoint(
        self, namespace: str, checkpoint: Checkpoint, reused: Collection[str], *, may_be_cached: bool
    ) -> ReaderUpdate:
        """Records the messages of a checkpoint. It returns events only for messages that come from the node cache."""
        values = {name: value for name, value in checkpoint["channel_values"].items() if name not in reused}
        if self._live_events and self.has_cache and may_be_cached:
            return self._live_events.of_cached(namespace, values)
        if self._live_events:
            self._live_events.record_state(namespace, values)
        return ReaderUpdate()

    def _insert_taken_back(self, namespace: str, checkpoint: Checkpoint) -> list[str]:
        """Puts messages that a rollback has removed into the checkpoint again, and returns the changed channels."""
        changed = []
        for (saved_namespace, channel), (last_id, stored) in self.store.state.taken_back_messages.items():
            if saved_namespace != namespace:
                continue
            messages = checkpoint["channel_values"].get(channel)
            if isinstance(messages, list) and insert_taken_back(messages, last_id, self.load(stored)):
                changed.append(channel)
        return changed


def _with_plain_values(checkpoint: Checkpoint) -> Checkpoint:
    """Returns a copy of a checkpoint without the wrappers that some channels put around their values."""
    copied = checkpoint.copy()
    copied["channel_values"] = {name: plain_value(value) for name, value in copied["channel_values"].items()}
    return copied


def _reusable_values(parent: SavedCheckpoint | None, changed_channels: set[str]) -> dict[str, StoredValue]:
    """Returns the stored values of the parent checkpoint that need not be serialized again."""
    if not parent:
        return {}
    return {channel: value for channel, value in parent.values.items() if channel not in changed_channels}


def _interrupt_operations(writes: Sequence[tuple[str, Any]]) -> Iterator[Operation]:
    """Yields the operations that record which interrupts a node has raised."""
    for channel, value in writes:
        if channel == INTERRUPT and isinstance(value, list | tuple):
            yield ["ask", [interrupt.id for interrupt in value if hasattr(interrupt, "id")]]


# Monkey-patches LangGraph's loop for graphs with this checkpointer.
continue_at_checkpoints(Saver, Saver.first_step, Saver.is_new_call, Saver.check_nodes)
