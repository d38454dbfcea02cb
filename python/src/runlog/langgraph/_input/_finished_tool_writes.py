"""Keeps the writes of finished tools if a new turn begins before their superstep of the graph has ended.

A *write* is a node's update of one *channel*, which is a key of the graph's state. A *superstep* is one round of
parallel nodes. If it does not end, for example because a user sends a message instead of an approval, LangGraph drops
all its writes. But the model still gets the results of the finished tools. A result could say that a file was written
while the state lacks that file. So this module stores those writes again.
"""

import copy
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from langchain_core.messages import ToolMessage
from langgraph.channels import BaseChannel
from langgraph.checkpoint.base import CheckpointTuple

from ..._tool_call_ids import logged_id
from .._message_lookup import own_result, results_in
from .._private_api import MISSING, NO_TASK
from .._state._checkpointer import Saver
from .._tools._tool_state_writes import Writes, writes_in


async def keep_writes(saver: Saver, channels: Mapping[str, Any], call_ids: Collection[str]) -> None:
    """Makes the outer graph apply the writes of some tool calls before its next input. It is idempotent."""
    if not call_ids:
        return
    thread_id = saver.store.execution.held_run.thread_id
    saved = await saver.aget_tuple({"configurable": {"thread_id": thread_id}})
    if not saved:
        return

    state = saved.checkpoint["channel_values"]
    numbered_writes: list[Any] = []
    for name, values in _written_by(call_ids, saver, saved).items():
        if _is_data(name) and _accepts(channels.get(name), state.get(name, MISSING), values):
            for value in values:
                numbered_writes.append([len(numbered_writes), name, saver.dump(value)])
    if numbered_writes:  # LangGraph applies the writes of NO_TASK before it continues
        outer_namespace, checkpoint_id = "", saved.checkpoint["id"]
        await saver.store.commit([["writes", thread_id, outer_namespace, checkpoint_id, NO_TASK, numbered_writes]])


def returned_results(saver: Saver, call_id: str) -> Iterator[ToolMessage]:
    """Yields the stored results of the durable tools whose calls had an id, the newest first."""
    for key, stored in reversed(saver.store.state.tool_results.items()):
        # A key has the call's id between spaces. So only the results that can fit are loaded.
        if f" {logged_id(call_id)} " in key and (result := own_result(saver.load(stored), call_id)):
            yield result


def _written_by(call_ids: Collection[str], saver: Saver, saved: CheckpointTuple) -> dict[str, list[Any]]:
    """Returns, by channel, the values that some calls have written after a checkpoint."""
    values: defaultdict[str, list[Any]] = defaultdict(list)
    for writes in _finished(saver, saved):
        if any(result.tool_call_id in call_ids for result in results_in(writes)):
            for name, value in writes:
                values[name].append(value)
    return values


def _finished(saver: Saver, saved: CheckpointTuple) -> Iterator[Writes]:
    """Yields the writes of each node that has ended with results, and of each finished call in the other nodes."""
    tasks: defaultdict[str, Writes] = defaultdict(list)
    for task_id, name, value in saved.pending_writes or ():
        tasks[task_id].append((name, value))
    ended = {task_id: writes for task_id, writes in tasks.items() if results_in(writes)}
    yield from ended.values()
    # These are the stored results of single tool calls. `node` is a namespace, which contains the task id.
    for node, stored in saver.store.state.results_since_checkpoint:
        if not any(task_id in node for task_id in ended):
            yield writes_in(saver.load(stored))


def _is_data(name: str) -> bool:
    """Reports whether a channel has the app's data.

    `messages` is excluded because the next input has the tool results. The other excluded names are LangGraph's own.
    """
    return name != "messages" and ":" not in name and not name.startswith("__")


def _accepts(channel: object, value: Any, updates: list[Any]) -> bool:
    """Reports whether a copy of a channel accepts the updates. Updates that raise would fail each later turn."""
    if not isinstance(channel, BaseChannel):
        return False
    try:
        channel.from_checkpoint(value).update(copy.deepcopy(updates))  # a reducer can change them
    except Exception:
        return False
    return True
