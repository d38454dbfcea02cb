"""Deduplicates long strings between the record of a model call and the events in the same append.

The value in such a record repeats strings of the events, such as signatures and tool arguments. But an append has room
for only one large event. So the record can store a reference instead: {"runlog.textAt": [2, "delta"]} stands for the
field `delta` of the third event of the step. If the record has `"emitted": 4`, the step's events are the four that come
directly before the record in the log.
"""

import functools
import operator
from collections.abc import Iterator
from typing import Any

from .._api_types import JsonObject
from .._events import step_record, to_bytes

_REFERENCE = "runlog.textAt"
# In a record, this field wraps a value that contains references.
_WRAPPER = "runlog.shared"
_LONG_TEXT = 16_000  # only a string with more characters is replaced
_ROOM = 1 << 20  # the bytes for all events of an append except the largest


def with_text_references(record: JsonObject, events: list[JsonObject]) -> JsonObject:
    """Returns the fields to overwrite in a record, so that it fits into one append with the events.

    The result is empty if the record fits as it is.
    """
    paths = dict(_long_texts(events, []))
    if not paths:
        return {}
    # The largest event, which is the last of `sizes`, does not count against `_ROOM`.
    sizes = sorted(len(to_bytes(one)) for one in (step_record(record), *events))
    if sum(sizes[:-1]) <= _ROOM:
        return {}
    return {"value": {_WRAPPER: _with_references(record["value"], paths)}, "emitted": len(events)}


def with_texts(value: Any, events: list[Any]) -> Any:
    """Replaces the references in a stored value with their texts. This reverses `with_text_references`."""
    if isinstance(value, list):
        return [with_texts(item, events) for item in value]
    if not isinstance(value, dict):
        return value
    if _WRAPPER in value:
        return with_texts(value[_WRAPPER], events)
    if _REFERENCE in value:
        # Follow the path: [2, "delta"] gives events[2]["delta"].
        return functools.reduce(operator.getitem, value[_REFERENCE], events)
    return {name: with_texts(part, events) for name, part in value.items()}


def _long_texts(value: Any, path: list[str | int]) -> Iterator[tuple[str, list[str | int]]]:
    """Yields each long string in a JSON value, with its path."""
    if isinstance(value, str) and len(value) > _LONG_TEXT:
        yield value, path
    elif isinstance(value, dict | list):
        children = value.items() if isinstance(value, dict) else enumerate(value)
        for key, inner in children:
            yield from _long_texts(inner, [*path, key])


def _with_references(value: Any, paths: dict[str, list[str | int]]) -> Any:
    if isinstance(value, dict):
        return {name: _with_references(part, paths) for name, part in value.items()}
    if isinstance(value, list):
        return [_with_references(item, paths) for item in value]
    return {_REFERENCE: paths[value]} if isinstance(value, str) and value in paths else value
