"""Stores what a tool writes directly to the graph's state, as the file tools of Deep Agents and `push_ui_message` do.

LangGraph saves these writes only when the whole node ends. If the node runs again, a finished tool call is skipped, and
its writes would be lost. So they are stored with the tool's result, and replayed with it.
"""

from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.types import Command

from .._private_api import RESUME, set_writer, writer_in

Writes = list[tuple[str, Any]]
"""Pairs of a channel and a value."""

_WRITES = "runlog.writes"


def watch_writes(config: RunnableConfig) -> Writes:
    """Changes the config of a tool call so that its writes are recorded, and returns the list that collects them."""
    send, recorded = writer_in(config), Writes()

    def write(writes: Writes) -> None:
        # `interrupt()` writes the decisions that it has returned to the channel RESUME. Drop these writes. LangGraph
        # would save them for the whole node, and the node's next interrupt would get a decision of this tool call.
        without_resume = [pair for pair in writes if pair[0] != RESUME]
        recorded.extend(without_resume)
        send(without_resume)

    set_writer(config, write)
    return recorded


def with_writes(result: Any, writes: Writes) -> Any:
    """Returns what is stored for a tool call: the plain result, or a dictionary with the result and the writes."""
    return {"result": result, _WRITES: writes} if writes else result


def replay(stored: Any, config: RunnableConfig) -> Any:
    """Gives a node the writes of a stored result, and returns that result."""
    result, writes = _split(stored)
    writer_in(config)(writes)
    return result


def writes_in(stored: Any) -> Writes:
    """Returns all that a stored result writes to its graph.

    A tool returns messages or Commands. A Command with a `graph` updates the parent graph, so it does not count.
    """
    result, writes = _split(stored)
    for part in result if isinstance(result, list) else [result]:
        if not isinstance(part, Command):
            writes.append(("messages", part))
        elif part.graph is None and isinstance(part.update, dict):
            writes += part.update.items()
    return writes


def _split(stored: Any) -> tuple[Any, Writes]:
    if isinstance(stored, dict) and _WRITES in stored:
        return stored["result"], [(channel, value) for channel, value in stored[_WRITES]]
    return stored, []
