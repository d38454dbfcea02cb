"""Collects the changes of a graph's state that go into one append, within the limits of an append.

Appends happen one at a time. The commits that arrive during an append are merged into the next one, if they fit.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._events import step_record, to_bytes
from .._transcript._message_corrections import Correction
from ._record_format import Operation, StoredValue

# These limits keep an append below the cluster's maximum, even if it also has the largest possible record.
_MAX_BATCH_EVENTS = 500
_MAX_BATCH_BYTES = 1 << 17
_MAX_MODEL_CALLS_PER_APPEND = 200

CounterUpdate = list[Any]
"""The counters of LangChain's call limit middleware: `[invocation name, graph namespace, {counter name: value}]`."""


class NewTurn(NamedTuple):
    """Marks the commit with the input checkpoint of an outermost graph. It can carry a whole state."""

    thread_id: str
    load: Callable[[StoredValue], Any]
    """Decodes a value with the graph's serializer."""


@dataclass
class CommitBatch:
    """The content of one append."""

    operations: list[Operation] = field(default_factory=list)
    """The changes of the graph's state, such as a checkpoint or the writes of a node."""
    events: list[JsonObject] = field(default_factory=list)
    """The AG-UI events that readers get together with the operations."""
    record: JsonObject | None = None
    """The step record of a tool that carries the operations. Without it, they get a `%graph` record."""
    corrections: Sequence[Correction] = ()
    """Edits of messages that readers have already."""
    counters: list[CounterUpdate] = field(default_factory=list)
    expects_checkpoint: bool = False
    """Whether the graph is about to store a checkpoint. The append then waits briefly, to include it."""
    new_turn: NewTurn | None = None
    is_deferrable: bool = False
    """Whether the operations have no result of a node, so that the graph need not wait for their append."""
    stored: "asyncio.Task[None]" = field(init=False)
    """The task that makes the append. It is not set for a commit that has joined another one."""

    def __post_init__(self) -> None:
        self._size = sum(len(to_bytes(event)) for event in self.events)

    def join(self, other: "CommitBatch") -> bool:
        """Merges the next commit into this one, and returns whether that was possible.

        A commit with a tool's record is never merged, because an append has one record for its operations. Corrections
        are computed from the stored transcript, so they must wait until the events of this commit are stored.
        """
        is_full = (
            len(self.events) + len(other.events) > _MAX_BATCH_EVENTS or self._size + other._size > _MAX_BATCH_BYTES
        )
        if is_full or self.record or other.record or other.corrections:
            return False
        self.operations += other.operations
        self.events += other.events
        self.counters += other.counters
        self.expects_checkpoint &= other.expects_checkpoint
        self.is_deferrable &= other.is_deferrable
        self._size += other._size
        return True


def take_model_calls(model_calls: list[JsonObject]) -> list[JsonObject]:
    """Removes as many entries from `model_calls` as fit into one append, and returns them as events.

    The entries are the step records of finished model calls. They wait for the next commit.
    """
    events: list[JsonObject] = []
    size = 0
    while model_calls and len(events) < _MAX_MODEL_CALLS_PER_APPEND and size < _MAX_BATCH_BYTES:
        events.append(step_record(model_calls.pop(0)))
        size += len(to_bytes(events[-1]))
    return events
