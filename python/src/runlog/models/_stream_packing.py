"""Compresses the original frames (JSON events) of a model's stream for the step record.

The record has a streamed reply twice: merged into one reply, and as the frames that the provider has sent. This file
makes the second copy small. It replaces long values with references into the merged reply, and compresses the rest.
"""

import base64
import functools
import json
import operator
import zlib
from collections.abc import Callable
from typing import Any

from .._api_types import JsonObject

# A reference is an object with only this field, whose value is a path into the merged reply.
_REFERENCE_FIELD = "runlog.same"
_MAX_SHORT_LENGTH = 300  # the compression takes care of shorter values
# A step record has a size limit. So the frames are not stored if they exceed these, before or after the compression.
_MAX_CHARACTERS = 4_000_000
_MAX_COMPRESSED_BYTES = 300_000

_Path = list[str | int]


def pack_frames(frames: list[JsonObject], merged_reply: list[JsonObject]) -> str | None:
    """Returns the frames compressed and in base64.

    It returns None if they are too large, or have a field that looks like a reference. The stream is then generated
    from the merged reply.
    """
    path_by_json: dict[str, _Path] = {}

    def record_path(value_json: str, path: _Path) -> None:
        path_by_json[value_json] = path

    def reference_to(value_json: str, _: _Path) -> JsonObject | None:
        return {_REFERENCE_FIELD: path_by_json[value_json]} if value_json in path_by_json else None

    # The first pass replaces nothing. It only records where the long values are in the merged reply.
    _replace_long_values(merged_reply, [], record_path)
    text = json.dumps(_replace_long_values(frames, [], reference_to))
    if len(text) > _MAX_CHARACTERS or f'"{_REFERENCE_FIELD}":' in json.dumps(frames):
        return None
    data = zlib.compress(text.encode())
    return base64.b64encode(data).decode() if len(data) <= _MAX_COMPRESSED_BYTES else None


def unpack_frames(packed: str, merged_reply: Any) -> list[JsonObject]:
    """Reverses `pack_frames`."""

    def resolve(value: JsonObject) -> Any:
        if _REFERENCE_FIELD not in value:
            return value
        return functools.reduce(operator.getitem, value[_REFERENCE_FIELD], merged_reply)

    return [*json.loads(zlib.decompress(base64.b64decode(packed)), object_hook=resolve)]


def _replace_long_values(value: Any, path: _Path, replacement_for: Callable[[str, _Path], Any]) -> Any:
    """Copies JSON. `replacement_for` gets the text and the path of each long value, and returns None to keep it."""
    value_json = json.dumps(value)
    if len(value_json) <= _MAX_SHORT_LENGTH:
        return value
    if replacement := replacement_for(value_json, path):
        return replacement
    if isinstance(value, dict):
        return {name: _replace_long_values(field, [*path, name], replacement_for) for name, field in value.items()}
    if isinstance(value, list):
        return [_replace_long_values(item, [*path, index], replacement_for) for index, item in enumerate(value)]
    return value
