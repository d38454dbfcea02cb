"""Implements LangGraph's checkpointer interface on the step records of a run.

LangGraph runs a graph in *supersteps*, which are rounds of parallel nodes. It saves the *writes* of each node when the
node ends, and a *checkpoint* after each superstep. Each becomes an *operation*, a list that `StateStore` appends to the
log and applies to the state in memory. For example, a superstep with one node stores:

    ["writes", thread, namespace, "c1", task_id, [[0, "messages", value]]]
    ["checkpoint", thread, namespace, "c2", "c1", body, {"messages": value}]

Here `c2` is the new checkpoint, and `c1` its parent. `body` has the checkpoint's metadata and its other fields.

The *namespace* names the graph. It is empty for the outermost one, and the path of the calling nodes for a subgraph.
"""

import itertools
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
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

from ..._runtime._threads import running_loop
from .._event_loop_bridge import wait_for
from .._input._rejected_attachments import RejectedAttachments
from .._private_api import INTERRUPT, continue_at_checkpoints, plain_value, waits_for_checkpoints
from .._removed_nodes import divergence
from .._resume._rolled_back_tool_results import settle_operations
from ._commit_batch import NewTurn
from ._record_format import Operation, SerializedValue, StoredValue, ValueReference
from ._state_store import StateStore
from ._stored_checkpoints import StoredCheckpoints, config_of, thread_and_namespace
from ._untracked_middleware_state import without_shell
from ._write_order import WriteOrder


class Saver(BaseCheckpointSaver[int]):
    """The checkpointer that `checkpointer(run)` returns.

    `invoke` uses a subclass, which also writes events for readers.
    """

    def __init__(self, store: StateStore, serde: SerializerProtocol | None = None) -> None:
        super().__init__(serde=serde)
        self.store = store
        self.rejected = RejectedAttachments()
        """Replaces the attachments that a model has rejected with placeholders, in each value that is loaded."""
        self.write_order = WriteOrder()
        """Makes a synchronous graph store the writes of its nodes before the checkpoint that contains them."""
        self.opened: set[str] = set()
        """The namespaces of the graphs that have begun or continued with this checkpointer.

        The drain and the check of `no_repeat` read it, to know which graphs a new host can continue.
        """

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
        except TypeError:  # the value can contain the running shell of LangChain's ShellToolMiddleware, so omit that
            return SerializedValue(*self.serde.dumps_typed(without_shell(value)))

    def load(self, stored: StoredValue) -> Any:
        """Returns a new copy of a stored value."""
        value = plain_value(self.serde.loads_typed(self.store.format.join(stored)))
        return self.rejected.replace_in(value)

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        await self.store.execution.stop_if_check_is_done()  # a read-only replay must stop before any node runs
        thread, namespace = thread_and_namespace(config)
        self.opened.add(namespace)
        id = await self._find_checkpoint(config)
        return None if id is None else self.stored.get(thread, namespace, id)

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        await self.store.load_earlier_checkpoints()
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
        checkpoint = with_plain_values(checkpoint)
        operation = self._checkpoint_operation(
            config, checkpoint, metadata, self._reusable_values(config, new_versions)
        )
        await self.store.commit([operation], new_turn=self._new_turn(config, metadata))
        return config_of(*thread_and_namespace(config), checkpoint["id"])

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        expects_checkpoint = self._is_checkpoint_next(config, task_id, task_path)
        # This ends the wait in `put` for the writes of this node.
        self.write_order.written(task_id)
        await self.store.commit(self._writes_operations(config, writes, task_id), expects_checkpoint=expects_checkpoint)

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

    # LangGraph's loop calls the next four methods through the patch at the end of this file.

    def first_step(self, namespace: str) -> int | None:
        """Returns the superstep from which `recursion_limit` counts, or None to leave that to LangGraph."""
        return None

    def begin_without_checkpoints(self, namespace: str, nodes: Mapping[str, Any]) -> None:
        """Learns of a subgraph with `checkpointer=False`, which calls no other method."""

    def begin_graph(self, namespace: str, nodes: Mapping[str, Any]) -> None:
        """Learns the nodes of any other graph."""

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

    async def _find_checkpoint(self, config: RunnableConfig) -> str | None:
        """Returns the id of the checkpoint that a config names, by default the newest one, if it exists."""
        thread, namespace = thread_and_namespace(config)
        wanted_id = get_checkpoint_id(config)

        def find() -> str | None:
            id = wanted_id or self.store.state.newest_checkpoint(thread, namespace)
            return id if id in self.store.state.checkpoints[thread, namespace] else None

        # A running graph asks for the checkpoint of each subgraph that it calls, and usually there is none.
        is_past_subgraph = bool(namespace) and "checkpoint_map" not in config["configurable"]
        if not find() and (wanted_id or is_past_subgraph):
            await self.store.load_earlier_checkpoints()
        return find()

    def _reusable_values(self, config: RunnableConfig, changed_channels: Collection[str]) -> dict[str, ValueReference]:
        """Returns the stored values of the parent checkpoint that need not be serialized again."""
        parent = self.store.state.checkpoints[thread_and_namespace(config)].get(get_checkpoint_id(config) or "")
        values = parent.values if parent else {}
        reference = self.store.format.reference
        return {channel: reference(value) for channel, value in values.items() if channel not in changed_channels}

    def _new_turn(self, config: RunnableConfig, metadata: CheckpointMetadata) -> NewTurn | None:
        thread, namespace = thread_and_namespace(config)
        return NewTurn(thread, self.load) if metadata.get("source") == "input" and not namespace else None

    def _checkpoint_operation(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        reused: dict[str, ValueReference],
    ) -> Operation:
        thread, namespace = thread_and_namespace(config)
        values = self._dump_values(checkpoint, reused)
        body = self.dump([{**checkpoint, "channel_values": {}}, get_checkpoint_metadata(config, metadata)])
        return ["checkpoint", thread, namespace, checkpoint["id"], get_checkpoint_id(config), body, values]

    def _is_checkpoint_next(self, config: RunnableConfig, task_id: str, task_path: str) -> bool:
        """Reports whether a checkpoint follows the writes of a task at once, so that both can share one append."""
        _, namespace = thread_and_namespace(config)
        is_graph_input = task_path.endswith(START)
        return is_graph_input or self.write_order.ends_step(namespace, task_id)

    def _writes_operations(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str
    ) -> list[Operation]:
        thread, namespace = thread_and_namespace(config)
        return [
            ["writes", thread, namespace, get_checkpoint_id(config), task_id, self._dump_writes(writes)],
            *_interrupt_operations(writes),
            # The state lists the tool calls of failed runs whose results the graph lacks. These writes may bring one.
            *settle_operations(writes, self.store.state.effects),
        ]

    def _dump_values(self, checkpoint: Checkpoint, reused: dict[str, ValueReference]) -> dict[str, Any]:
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


def with_plain_values(checkpoint: Checkpoint) -> Checkpoint:
    """Returns a copy of a checkpoint without the wrappers that some channels put around their values."""
    copied = checkpoint.copy()
    copied["channel_values"] = {name: plain_value(value) for name, value in copied["channel_values"].items()}
    return copied


def _interrupt_operations(writes: Sequence[tuple[str, Any]]) -> Iterator[Operation]:
    """Yields the operations that record which interrupts a node has raised."""
    for channel, value in writes:
        if channel == INTERRUPT and isinstance(value, list | tuple):
            yield ["ask", [interrupt.id for interrupt in value if hasattr(interrupt, "id")]]


# Monkey-patches LangGraph's loop for graphs with this checkpointer. The lambdas let a subclass override its methods.
continue_at_checkpoints(
    Saver,
    lambda saver, namespace: saver.first_step(namespace),
    Saver.is_new_call,
    Saver.check_nodes,
    lambda saver, namespace, nodes: saver.begin_without_checkpoints(namespace, nodes),
    lambda saver, namespace, nodes: saver.begin_graph(namespace, nodes),
)
