"""The value of a model call repeats texts of its events, such as signatures and arguments.

An append has room for only one large event. So the value can refer to a text of an event in the place of a copy.
"""

import functools
import operator
from collections.abc import Iterator
from typing import Any

from .._events import Json, to_bytes

_REFERENCE = "runlog.textAt"  # the only member of a reference. It has the path of the text in the list of events
_LONG_TEXT = 16_000
_ROOM = 1_000_000  # for all events of an append except the largest. The rest of the MiB is for the record's members


def shared(value: Any, events: list[Json]) -> Json:
    """Returns the members of a record that let its value fit into one append with some events.

    There are none if it fits as it is, because earlier versions of this package cannot read references.
    """
    paths = dict(_long_texts(events, []))
    if not paths or sum(sorted(len(to_bytes(one)) for one in (value, *events))[:-1]) <= _ROOM:
        return {}
    return {"value": _with_references(value, paths), "emitted": len(events)}


def with_texts(value: Any, events: list[Any]) -> Any:
    """Returns the value that `shared` has got."""
    if isinstance(value, list):
        return [with_texts(item, events) for item in value]
    if not isinstance(value, dict):
        return value
    if _REFERENCE in value:
        return functools.reduce(operator.getitem, value[_REFERENCE], events)
    return {name: with_texts(member, events) for name, member in value.items()}


def _long_texts(value: Any, path: list[str | int]) -> Iterator[tuple[str, list[str | int]]]:
    if isinstance(value, str) and len(value) > _LONG_TEXT:
        yield value, path
    elif isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _long_texts(inner, [*path, key])


def _with_references(value: Any, paths: dict[str, list[str | int]]) -> Any:
    if isinstance(value, dict):
        return {name: _with_references(member, paths) for name, member in value.items()}
    if isinstance(value, list):
        return [_with_references(item, paths) for item in value]
    return {_REFERENCE: paths[value]} if isinstance(value, str) and value in paths else value
