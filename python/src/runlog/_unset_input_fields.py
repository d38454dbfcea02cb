"""Builds the input and the metadata of a new run, so that a pydantic model keeps its `model_fields_set`.

The JSON of `Query(text="a")` also has the default `limit: 10`, so the host cannot see that `limit` was not set. The
sender therefore lists such fields in the run's metadata, under the key UNSET, and the host marks them as unset again.

A program can copy that metadata to a run with another input. So the list comes with a digest of its input.

All fields count as set if the list does not fit into the run's metadata. They also do in the result of a call, a first
input or the input of a deferred child that was stored before level 16.
"""

import hashlib
import json
from collections.abc import Collection
from typing import Any

from ._api_types import JsonObject
from ._events import UNSET, to_bytes
from ._typed import AnyAgent, TypedAgent, input_to_json, name_of_agent
from ._values._unset_fields import describe_unset, restore_unset
from ._warnings import warn_once

_MAX_METADATA_BYTES = 64 << 10
_ALL_SET_WARNING = "all fields of the input of %s arrive as set, because the run's metadata has no room for the others"


def input_fields(input: Any, agent: AnyAgent | None, metadata: JsonObject | None) -> JsonObject:
    """Returns the `input`, `agent` and `metadata` of a new run."""
    data = input_to_json(input, agent)
    if isinstance(agent, TypedAgent) and isinstance(metadata, dict | None):
        if metadata:
            metadata = without_unset(metadata)  # it can have the list of another run
        if unset_fields := describe_unset(input):
            with_unset = (metadata or {}) | {UNSET: {"input": _digest_of(data), "fields": unset_fields}}
            if len(to_bytes(with_unset)) <= _MAX_METADATA_BYTES:
                metadata = with_unset
            else:
                warn_once(_ALL_SET_WARNING, agent.name)
    return {"input": data, "agent": name_of_agent(agent), "metadata": metadata}


def restore_input(value: Any, data: JsonObject, unset: Any, *, without: Collection[str] = ()) -> Any:
    """Marks the fields of the input `value` that its sender had not set, and returns `value`.

    `data` is its JSON, and `unset` is what the metadata has under UNSET. The top-level fields in `without` stay set.
    """
    is_of_this_input = isinstance(unset, dict) and unset.get("input") == _digest_of(data)
    if is_of_this_input:
        restore_unset(value, unset.get("fields"), without=without)
    return value


def without_unset(metadata: JsonObject) -> JsonObject:
    """Returns the metadata that the program has given to a run."""
    return {name: value for name, value in metadata.items() if name != UNSET}


def _digest_of(data: JsonObject) -> str:
    """Returns a hash of an input, without the parts that the cluster changes."""
    stable_fields = {name: part for name, part in data.items() if name not in ("messages", "resume")}
    return hashlib.sha256(json.dumps(_without_nulls(stable_fields), sort_keys=True).encode()).hexdigest()[:16]


def _without_nulls(value: Any) -> Any:
    """Removes all null fields, because the cluster removes null from the fields that AG-UI defines."""
    if isinstance(value, dict):
        return {name: _without_nulls(part) for name, part in value.items() if part is not None}
    return [*map(_without_nulls, value)] if isinstance(value, list) else value
