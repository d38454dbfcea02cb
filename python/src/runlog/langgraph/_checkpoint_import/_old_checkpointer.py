"""Reads a chat from the checkpointer that an app has used before runlog. Nothing here writes to it.

That checkpointer can be of any kind: async or synchronous, and with a full, a pruned or no history.

A *namespace* names a graph, and is empty for the outer graph. Some channels keep their value outside the checkpoint: a
DeltaChannel as a *seed* (an earlier whole value) plus later writes, and a TranscriptChannel behind a pointer.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from pickle import UnpicklingError
from typing import Any

from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple, PendingWrite
from langgraph.constants import START
from langgraph.pregel import Pregel

from ..._api_types import JsonObject
from .._private_api import PREVIOUS, is_transcript_pointer
from ._comparable_message import chat_messages_in

_FIRST_CHECKPOINTS = {"step": -1}  # a filter for the first checkpoint of each namespace, which has this step
# The errors of a checkpoint that cannot be deserialized. Other errors, such as an outage, must fail the run.
_UNDECODABLE = (AttributeError, ImportError, TypeError, UnpicklingError, ValueError)


class OldCheckpointer:
    """One thread in the graph's own checkpointer."""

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
        self._stateful_subgraphs = {
            name for name, subgraph in subgraphs if getattr(subgraph, "checkpointer", None) is True
        }

    async def newest(self, namespace: str) -> CheckpointTuple | None:
        """Returns the newest checkpoint of a graph."""
        return await self.checkpoint_at({"configurable": {"checkpoint_ns": namespace}})

    async def checkpoint_at(self, location: RunnableConfig) -> CheckpointTuple | None:
        """Returns the checkpoint to which a config refers."""
        return await _read(self._checkpointer.aget_tuple, self._checkpointer.get_tuple, self._config_of(location))

    async def parent(self, saved: CheckpointTuple) -> CheckpointTuple | None:
        """Returns the checkpoint before `saved`."""
        parent = await self.checkpoint_at(saved.parent_config) if saved.parent_config else None
        # A shallow checkpointer returns its only checkpoint for each id.
        return parent if parent and parent.checkpoint["id"] != saved.checkpoint["id"] else None

    async def last_until(self, root: CheckpointTuple, saved: CheckpointTuple | None) -> CheckpointTuple | None:
        """Goes back from a subgraph's checkpoint to the last one that does not belong to a turn after `root`.

        `root` is the checkpoint of the outer graph at which the import ends.
        """
        # `parents[""]` is the outer graph's checkpoint from which the subgraph was called. These ids sort by time.
        while saved and saved.metadata["parents"].get("", "") > root.checkpoint["id"]:
            saved = await self.parent(saved)
        return saved

    async def history(
        self, saved: CheckpointTuple, conversation: list[JsonObject]
    ) -> AsyncIterator[tuple[CheckpointTuple, Any]]:
        """Yields a checkpoint and its ancestors, each with its messages.

        `conversation` has the messages that runlog has for the chat. If the id of the last message shows that the user
        has edited nothing, the ancestors are skipped.
        """
        messages = await self._messages(saved)
        yield saved, messages
        # Leave out the last message of the conversation: it is new, so the old checkpointer cannot have it.
        stored, logged = chat_messages_in(messages), chat_messages_in(conversation[:-1])
        if stored and logged and stored[-1].id == logged[-1].id:
            return
        with suppress(*_UNDECODABLE):  # the history ends there, as if it were pruned
            while parent := await self.parent(saved):
                yield parent, await self._messages(parent)
                await asyncio.sleep(0)  # a checkpointer in memory never waits, and the lease needs its renewals
                saved = parent

    async def subgraphs(self) -> list[str]:
        """Returns the namespaces of the subgraphs with `checkpointer=True`. Other namespaces contain `:TASK_ID`.

        The graph does not know a subgraph that a graph node chooses at run time, so this also lists the checkpoints.
        """

        async def awaiting(config: RunnableConfig) -> list[RunnableConfig]:
            return [saved.config async for saved in self._checkpointer.alist(config, filter=_FIRST_CHECKPOINTS)]

        def blocking(config: RunnableConfig) -> list[RunnableConfig]:
            return [saved.config for saved in self._checkpointer.list(config, filter=_FIRST_CHECKPOINTS)]

        namespaces = {*self._stateful_subgraphs}
        with suppress(NotImplementedError):  # listing is optional for a checkpointer
            listed = await _read(awaiting, blocking, {"configurable": self._settings})
            namespaces.update(config["configurable"].get("checkpoint_ns", "") for config in listed)
        return sorted(namespace for namespace in namespaces if namespace and ":" not in namespace)

    async def state_values(self, saved: CheckpointTuple) -> JsonObject:
        """Reads a checkpoint of the outer graph through its channels, which compute the values that it lacks."""
        state = (await _read(self._graph.aget_state, self._graph.get_state, self._config_of(saved.config))).values
        written = saved.checkpoint["channel_versions"]
        return {name: value for name, value in state.items() if name in written} if isinstance(state, dict) else {}

    async def deltas(self, saved: CheckpointTuple) -> tuple[JsonObject, list[PendingWrite]]:
        """Returns the last stored values of the state's keys that a checkpoint lacks, and the writes since then."""
        missing = saved.checkpoint["channel_versions"].keys() - saved.checkpoint["channel_values"].keys()
        # START and the names with ":" are LangGraph's own channels, and not keys of the state.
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

    async def with_transcripts(self, saved: CheckpointTuple, values: JsonObject) -> JsonObject:
        """Returns a copy of `values` in which each pointer to a transcript is replaced by its messages."""
        resolved, old, config = {**values}, self._checkpointer, self._config_of(saved.config)
        for channel, value in values.items():
            if is_transcript_pointer(value):
                transcript = await _read(old.aget_transcript, old.get_transcript, config=config, ref=value)
                resolved[channel] = [entry.value for entry in transcript.entries]
        return resolved

    async def _messages(self, saved: CheckpointTuple) -> Any:
        """Returns the messages of a checkpoint. An entrypoint of the functional API has them in its saved value."""
        values = saved.checkpoint["channel_values"]
        # The channel was written, but the checkpoint lacks its list. So the graph must compute it.
        if "messages" in saved.checkpoint["channel_versions"] and not isinstance(values.get("messages"), list):
            values = await self.state_values(saved)
        return values.get("messages", values.get(PREVIOUS))

    def _config_of(self, location: RunnableConfig) -> RunnableConfig:
        return {"configurable": self._settings | location["configurable"]}


async def _read[**P, T](
    awaiting: Callable[P, Awaitable[T]], blocking: Callable[P, T], *arguments: P.args, **options: P.kwargs
) -> T:
    """Calls the async method of a checkpointer, with the synchronous one as a fallback, as SqliteSaver needs."""
    with suppress(NotImplementedError):
        return await awaiting(*arguments, **options)
    return await asyncio.to_thread(blocking, *arguments, **options)
