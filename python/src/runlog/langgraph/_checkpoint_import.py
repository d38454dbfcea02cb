"""Implements `from_checkpointer`: copies a chat's state from the checkpointer that the app has used before runlog.

An app that moves to runlog has running chats in its old checkpointer. The first run of such a chat copies one
checkpoint of the outer graph, and one of each subgraph that keeps a state between calls. Usually that is the newest
checkpoint. If the user has edited an old message, it is the last checkpoint before the edited turn.

A *namespace* names a graph, and is empty for the outer graph. Some channels keep their value outside the checkpoint: a
DeltaChannel as a *seed* (an earlier whole value) plus later writes, and a TranscriptChannel behind a pointer. The copy
resolves both.

`execution.nodes` is the connection to the runlog nodes, which are the servers.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from pickle import UnpicklingError
from typing import Any, ParamSpec, TypeVar, cast

from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.checkpoint.base import BaseCheckpointSaver, Checkpoint, CheckpointMetadata, CheckpointTuple, PendingWrite
from langgraph.constants import START
from langgraph.pregel import Pregel

from .._api_types import JsonObject
from .._cluster._history import has_deleted_runs, read_first_messages
from .._errors import RunlogError
from ._checkpoint_import_messages import chat_messages_in, read_turns
from ._checkpoint_import_overlap import overlap_of
from ._checkpointer import Saver
from ._private_api import ERROR, INTERRUPT, PREVIOUS, RESUME, is_transcript_pointer
from ._record_format import Operation

P = ParamSpec("P")
T = TypeVar("T")

_FIRST_CHECKPOINTS = {"step": -1}  # a filter that finds one checkpoint of each namespace
# A key in the copy's metadata: the ids of the conversation's messages that the copied state already contains.
_COVERED = "runlog_covered"
_DELTA_PARENT_ID = "00000000-0000-0000-0000-000000000000"  # of an artificial parent checkpoint with the seeds
# The errors of a checkpoint that cannot be deserialized. Other errors, such as an outage, must fail the run.
_UNDECODABLE = (AttributeError, ImportError, TypeError, UnpicklingError, ValueError)


class OldChat:
    """A thread in the graph's own checkpointer. Nothing here writes to that checkpointer."""

    def __init__(self, graph: Pregel[Any, Any, Any, Any], config: RunnableConfig | None, thread_id: str) -> None:
        """The old thread is the `thread_id` in the config. The argument `thread_id` is the fallback."""
        if not isinstance(graph.checkpointer, BaseCheckpointSaver):
            raise ValueError("from_checkpointer needs a graph that was compiled with its old checkpointer")
        self._graph, self._checkpointer = graph, graph.checkpointer
        settings = merge_configs(graph.config, config).get("configurable", {})
        configured_thread_id = settings.get("thread_id")
        self._settings = settings | {
            "thread_id": thread_id if configured_thread_id is None else str(configured_thread_id)
        }
        subgraphs = graph.get_subgraphs(recurse=True)
        self._stateful_subgraphs = {name for name, one in subgraphs if getattr(one, "checkpointer", None) is True}

    async def copy_to(self, saver: Saver, conversation: list[JsonObject]) -> None:
        """Copies the chat's state into a branch without a checkpoint, unless that could restore deleted content.

        The copy is one step record, so a new host has all of it or reads the chat again.
        """
        store, held_run = saver.store, saver.store.execution.held_run
        if store.state.newest_checkpoint(held_run.thread_id) or held_run.thread_id in store.state.deleted_threads:
            return
        if await has_deleted_runs(store.execution.nodes, held_run.thread_id, held_run.retry_timeout):
            return
        if not (newest := await self._newest("")):
            return  # the old checkpointer has no such chat

        # Find the checkpoint of the outer graph (the root) after the last old turn that the conversation keeps.
        first_input = await read_first_messages(store.execution.nodes, held_run.thread_id, held_run.retry_timeout)
        old = await read_turns(self._history(newest, conversation))
        overlap = await asyncio.to_thread(overlap_of, old, conversation, first_input)
        if not overlap.turns:
            return  # the conversation keeps none of the old turns
        root = newest if overlap.turns == len(old.ends) else await self._checkpoint_at(old.ends[overlap.turns - 1])
        if not root:  # the app has just deleted the chat
            return
        if root is newest and any(channel == INTERRUPT for _, channel, _ in root.pending_writes or ()):
            raise RunlogError(
                "interrupt_in_checkpointer",
                "The chat has an open interrupt in the graph's own checkpointer. "
                "Resume it without runlog, with graph.ainvoke(Command(resume=...), config). Then retry this run.",
            )

        # Copy the root, and the state that each subgraph had at that time.
        metadata = cast(CheckpointMetadata, {**root.metadata, _COVERED: overlap.covered})
        operations = await self._operations(saver, "", root._replace(metadata=metadata))
        for namespace in await self._subgraphs():
            saved = await self._newest(namespace)
            if root is not newest:
                saved = await self._last_until(root, saved)
            if saved:
                operations += await self._operations(saver, namespace, saved)
        await store.commit(operations)

    async def _last_until(self, root: CheckpointTuple, saved: CheckpointTuple | None) -> CheckpointTuple | None:
        """Goes back from a subgraph's checkpoint to the last one that does not belong to a turn after `root`."""
        # `parents[""]` is the outer graph's checkpoint from which the subgraph was called. These ids sort by time.
        while saved and saved.metadata["parents"].get("", "") > root.checkpoint["id"]:
            saved = await self._parent(saved)
        return saved

    async def _history(
        self, saved: CheckpointTuple, conversation: list[JsonObject]
    ) -> AsyncIterator[tuple[CheckpointTuple, Any]]:
        """Yields a checkpoint and its ancestors, each with its messages.

        It skips the ancestors if the id of the last message shows that the user has edited nothing.
        """
        messages = await self._messages(saved)
        yield saved, messages
        stored, logged = chat_messages_in(messages), chat_messages_in(conversation[:-1])
        if stored and logged and stored[-1].id == logged[-1].id:
            return
        with suppress(*_UNDECODABLE):  # the history ends there, as if it were pruned
            while parent := await self._parent(saved):
                yield parent, await self._messages(parent)
                await asyncio.sleep(0)  # a checkpointer in memory never waits, and the lease needs its renewals
                saved = parent

    async def _messages(self, saved: CheckpointTuple) -> Any:
        """Returns the messages of a checkpoint. An entrypoint of the functional API has them in its saved value."""
        values = saved.checkpoint["channel_values"]
        # The channel was written, but the checkpoint lacks its list. So the graph must compute it.
        if "messages" in saved.checkpoint["channel_versions"] and not isinstance(values.get("messages"), list):
            values = await self._state_values(saved)
        return values.get("messages", values.get(PREVIOUS))

    async def _checkpoint_at(self, location: RunnableConfig) -> CheckpointTuple | None:
        return await _read(self._checkpointer.aget_tuple, self._checkpointer.get_tuple, self._config_of(location))

    async def _parent(self, saved: CheckpointTuple) -> CheckpointTuple | None:
        parent = await self._checkpoint_at(saved.parent_config) if saved.parent_config else None
        # A shallow checkpointer returns its only checkpoint for each id.
        return parent if parent and parent.checkpoint["id"] != saved.checkpoint["id"] else None

    async def _newest(self, namespace: str) -> CheckpointTuple | None:
        return await self._checkpoint_at({"configurable": {"checkpoint_ns": namespace}})

    async def _subgraphs(self) -> list[str]:
        """Returns the namespaces of the subgraphs with `checkpointer=True`. Other namespaces contain `:TASK_ID`.

        The graph does not know a subgraph that a graph node chooses at run time, so this also lists the checkpoints.
        """

        async def awaiting(config: RunnableConfig) -> list[RunnableConfig]:
            return [one.config async for one in self._checkpointer.alist(config, filter=_FIRST_CHECKPOINTS)]

        def blocking(config: RunnableConfig) -> list[RunnableConfig]:
            return [one.config for one in self._checkpointer.list(config, filter=_FIRST_CHECKPOINTS)]

        namespaces = {*self._stateful_subgraphs}
        with suppress(NotImplementedError):  # listing is optional for a checkpointer
            listed = await _read(awaiting, blocking, {"configurable": self._settings})
            namespaces.update(one["configurable"].get("checkpoint_ns", "") for one in listed)
        return sorted(namespace for namespace in namespaces if namespace and ":" not in namespace)

    async def _operations(self, saver: Saver, namespace: str, saved: CheckpointTuple) -> list[Operation]:
        """Returns the operations that copy a checkpoint and its pending writes into the run.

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
                if channel not in (ERROR, INTERRUPT, RESUME):
                    yield ["writes", *thread_and_namespace, id, task_id, [[index, channel, saver.dump(value)]]]

        values = await self._with_transcripts(saved, saved.checkpoint["channel_values"])
        pending = saved.pending_writes or []
        if not namespace:  # the outer graph can compute the values that its checkpoint lacks
            return [*copy(id, None, await self._state_values(saved) | values, pending)]
        # The channels of a subgraph can be unknown until it runs. It then computes a DeltaChannel from this parent.
        seeds, deltas = await self._deltas(saved)
        if not seeds and not deltas:
            return [*copy(id, None, values, pending)]
        parent = [*copy(_DELTA_PARENT_ID, None, await self._with_transcripts(saved, seeds), deltas)]
        return [*parent, *copy(id, _DELTA_PARENT_ID, values, pending)]

    async def _state_values(self, saved: CheckpointTuple) -> JsonObject:
        """Reads a checkpoint of the outer graph through its channels, which compute the values that it lacks."""
        state = (await _read(self._graph.aget_state, self._graph.get_state, self._config_of(saved.config))).values
        written = saved.checkpoint["channel_versions"]
        return {name: value for name, value in state.items() if name in written} if isinstance(state, dict) else {}

    async def _deltas(self, saved: CheckpointTuple) -> tuple[JsonObject, list[PendingWrite]]:
        """Returns the last stored values of the state's keys that a checkpoint lacks, and the writes since then."""
        missing = saved.checkpoint["channel_versions"].keys() - saved.checkpoint["channel_values"].keys()
        channels = sorted(name for name in missing if ":" not in name and name != START)
        old = self._checkpointer
        if not channels or not hasattr(old, "get_delta_channel_history"):  # it came with LangGraph 1.2
            return {}, []
        config = self._config_of(saved.config)
        read = await _read(
            old.aget_delta_channel_history, old.get_delta_channel_history, config=config, channels=channels
        )
        seeds = {channel: history["seed"] for channel, history in read.items() if "seed" in history}
        return seeds, [write for history in read.values() for write in history["writes"]]

    async def _with_transcripts(self, saved: CheckpointTuple, values: JsonObject) -> JsonObject:
        """Returns a copy of `values` in which each pointer to a transcript is replaced by its messages."""
        resolved, old, config = {**values}, self._checkpointer, self._config_of(saved.config)
        for channel, value in values.items():
            if is_transcript_pointer(value):
                transcript = await _read(old.aget_transcript, old.get_transcript, config=config, ref=value)
                resolved[channel] = [entry.value for entry in transcript.entries]
        return resolved

    def _config_of(self, location: RunnableConfig) -> RunnableConfig:
        return {"configurable": self._settings | location["configurable"]}


async def covered_by_copy(saver: Saver) -> set[str]:
    """If the newest checkpoint is a copy, returns the ids of the conversation's messages that it contains."""
    saved = await saver.aget_tuple({"configurable": {"thread_id": saver.store.execution.held_run.thread_id}})
    return {*cast(JsonObject, saved.metadata).get(_COVERED, ())} if saved else set()


async def _read(
    awaiting: Callable[P, Awaitable[T]], blocking: Callable[P, T], *arguments: P.args, **options: P.kwargs
) -> T:
    """Calls the async method of a checkpointer, with the synchronous one as a fallback, as SqliteSaver needs."""
    with suppress(NotImplementedError):
        return await awaiting(*arguments, **options)
    return await asyncio.to_thread(blocking, *arguments, **options)


def _integer_versions(checkpoint: Checkpoint) -> dict[str, Any]:
    """Returns the versions of a checkpoint as integers in the same order. Most checkpointers use strings.

    For example, the versions `"002.x"`, `"007.y"` and `"005.z"` become 1, 3 and 2.
    """
    current, seen = checkpoint["channel_versions"], checkpoint["versions_seen"]
    versions = {version for some in (current, *seen.values()) for version in some.values()}
    numbers = {version: number for number, version in enumerate(sorted(versions), 1)}
    return {
        "channel_versions": {channel: numbers[version] for channel, version in current.items()},
        "versions_seen": {node: {name: numbers[one] for name, one in some.items()} for node, some in seen.items()},
    }
