"""Checks encoded events against the limits that nodes and proxies have for one append.

Callers can share an append, which saves requests. But a rejection then concerns all of them, so a shared append has
lower limits.
"""

from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import to_bytes

# The node's limits for one append: its events, their nesting, its largest event, and all others together.
MAX_EVENTS = 1000
_MAX_DEPTH = 256
MAX_LARGEST_BYTES = (16 << 20) + (3 << 10)  # 16 MiB, and 3 KiB for the ids of a tool result of that size
_MAX_OTHER_BYTES = 1 << 20

# The limits for a shared append: for one event, and for all together. A larger event gets an append of its own.
MAX_SHARED_EVENT_BYTES = 16_000
_MAX_SHARED_APPEND_BYTES = 900_000  # proxies often take at most 1 MB


def fits_shared_append(event_count: int, size: int) -> bool:
    """Returns whether several callers may share an append with so many events and bytes."""
    return event_count <= MAX_EVENTS and size < _MAX_SHARED_APPEND_BYTES


def is_small_and_flat(event: bytes) -> bool:
    """Returns whether the log surely accepts the size and the nesting of an event."""
    # The number of brackets is a cheap upper bound of the nesting depth.
    return len(event) <= MAX_SHARED_EVENT_BYTES and event.count(b"[") + event.count(b"{") <= _MAX_DEPTH


def check_size(events: list[bytes]) -> None:
    """Rejects events that no node accepts.

    A node closes the connection during a request that is far too large. That would look like a failed node.
    """
    sizes = [len(event) for event in events]
    if len(sizes) > MAX_EVENTS:
        raise RunlogError("too_large", f"one append takes {MAX_EVENTS} events, not {len(sizes)}")
    if max(sizes) > MAX_LARGEST_BYTES:
        raise RunlogError("too_large", f"an event has {max(sizes)} bytes, and the limit is 16 MiB")
    if sum(sizes) - max(sizes) > _MAX_OTHER_BYTES:
        raise RunlogError("too_large", "the events of one append, without the largest one, have more than 1 MiB")


def check_event(event: JsonObject) -> None:
    """Rejects an event that is too large or too deep for any node."""
    check_size([to_bytes(event)])
    level: list[Any] = [event]
    for _ in range(_MAX_DEPTH):
        parts = (part for value in level for part in (value.values() if isinstance(value, dict) else value))
        if not (level := [part for part in parts if isinstance(part, dict | list)]):
            return
    raise RunlogError("too_large", f"an event can have {_MAX_DEPTH} levels of objects and arrays")
