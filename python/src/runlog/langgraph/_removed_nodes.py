"""Notices that a deploy has removed or renamed a node with which a run must continue.

LangGraph ignores such a node. The run would complete without the rest of its work.
"""

from collections.abc import Collection, Iterator
from typing import Any

from langgraph.checkpoint.base import CheckpointTuple
from langgraph.constants import END
from langgraph.types import Send

from .._errors import RunlogError
from ._private_api import TASKS


def divergence(saved: CheckpointTuple, nodes: Collection[str], channels: Collection[str]) -> RunlogError | None:
    """Returns the error `steps_diverged` if a checkpoint needs a node or an edge that the graph lacks."""
    pending = [*saved.checkpoint["channel_values"].items()]
    pending += [(channel, value) for _, channel, value in saved.pending_writes or ()]
    for lacking in _lacking(pending, nodes, channels):  # the error names only the first one
        advice = "Keep it until the open runs have ended."
        return RunlogError("steps_diverged", f"The run must go on with {lacking}, and this graph lacks it. {advice}")
    return None


def _lacking(pending: list[tuple[str, Any]], nodes: Collection[str], channels: Collection[str]) -> Iterator[str]:
    """Yields a description of each pending node or edge that the graph lacks.

    LangGraph has a channel for the edges to each node, and one for each edge that waits for several nodes.
    """
    for channel, value in pending:
        if channel == TASKS:  # this channel has each `Send` that has not run yet
            yield from _lacking_targets(value, nodes)
        elif channel in channels or channel == f"branch:to:{END}":
            continue
        elif channel.startswith("branch:to:"):
            yield f"the node {channel.removeprefix('branch:to:')}"
        elif channel.startswith("join:") and _has_finished_source(value):
            sources, _, target = channel.removeprefix("join:").rpartition(":")
            yield f"the edge from {sources} to {target}"


def _lacking_targets(sends: Any, nodes: Collection[str]) -> Iterator[str]:
    for send in sends if isinstance(sends, list) else [sends]:
        if isinstance(send, Send) and send.node not in nodes:
            yield f"the node {send.node}"


def _has_finished_source(value: Any) -> bool:
    """Reports whether a source of a join has finished. `value` is a name, a set of names, or `(set, flag)`."""
    return bool(value[0] if isinstance(value, list | tuple) and value else value)
