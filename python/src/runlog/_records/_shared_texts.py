"""The value of a model call repeats texts of its events, such as signatures and arguments.

An append has room for only one large event. So the value can refer to a text of an event instead of copying it.
"""

import functools
import operator
from collections.abc import Iterator
from typing import Any

from .._api_types import JsonObject
from .._events import step_record, to_bytes

_REFERENCE = "runlog.textAt"  # the only field of a reference. It has the path of the text in the list of events
_WRAPPER = "runlog.shared"  # around such a value. Earlier versions fail on it. They would take a reference for the text
_LONG_TEXT = 16_000
_ROOM = 1 << 20  # for all events of an append except the largest


def shared(record: JsonObject, events: list[JsonObject]) -> JsonObject:
    """Returns the fields of a record that let its value fit into one append with some events.

    There are none if it fits as it is, because earlier versions of this package cannot read references.
    """
    paths = dict(_long_texts(events, []))
    if not paths:
        return {}
    sizes = sorted(len(to_bytes(one)) for one in (step_record(record), *events))
    if sum(sizes[:-1]) <= _ROOM:
        return {}
    return {"value": {_WRAPPER: _with_references(record["value"], paths)}, "emitted": len(events)}


def with_texts(value: Any, events: list[Any]) -> Any:
    """Replaces the references in a stored value with their texts. This reverses `shared`."""
    if isinstance(value, list):
        return [with_texts(item, events) for item in value]
    if not isinstance(value, dict):
        return value
    if _WRAPPER in value:
        return with_texts(value[_WRAPPER], events)
    if _REFERENCE in value:
        return functools.reduce(operator.getitem, value[_REFERENCE], events)
    return {name: with_texts(part, events) for name, part in value.items()}


def _long_texts(value: Any, path: list[str | int]) -> Iterator[tuple[str, list[str | int]]]:
    if isinstance(value, str) and len(value) > _LONG_TEXT:
        yield value, path
    elif isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _long_texts(inner, [*path, key])


def _with_references(value: Any, paths: dict[str, list[str | int]]) -> Any:
    if isinstance(value, dict):
        return {name: _with_references(part, paths) for name, part in value.items()}
    if isinstance(value, list):
        return [_with_references(item, paths) for item in value]
    return {_REFERENCE: paths[value]} if isinstance(value, str) and value in paths else value
