"""Stores the frames of a model's stream compactly, so that a replay gives the SDK nearly the original stream.

A frame is the JSON of one server-sent event. A stream has thousands of them, and most differ only in a piece of text.
Two steps make it small:
1. `SentFrames` merges consecutive deltas: `{"delta": "He"}` and `{"delta": "llo"}` become `{"delta": "Hello"}`. Frames
   of an unknown form stay as they came.
2. `packed` compresses the frames. The step record also has the "joined" reply, which is the whole reply in one piece.
   So a long value that is in the joined reply is replaced by its path there.
"""

import base64
import functools
import json
import operator
import re
import zlib
from collections.abc import Callable
from typing import Any, NamedTuple

from .._api_types import JsonObject

_LABELS = r"\.(role|id|type|index|format|channel|closed|thought)$"  # servers repeat these beside each delta
# A regular expression that never matches.
_NOTHING = "(?!)"
# A reference is an object with only this field, whose value is a path into the joined reply.
_REFERENCE = "runlog.same"
_SHORT = 300  # the compression takes care of shorter values
# If the frames exceed these sizes before or after compression, they are not stored, but rebuilt from the joined reply.
_MAX_CHARACTERS, _MAX_BYTES = 4_000_000, 300_000

_Path = list[str | int]


class DeltaPatterns(NamedTuple):
    """Regular expressions that describe the deltas of a wire format.

    Each matches the path of a field in a frame, without the indexes of lists: `.choices.delta.content`.
    """

    grows: str
    """The texts that the next delta continues, and their lists of `logprobs`."""
    model_output: str
    """The fields with the model's output. An unknown field there makes the frame unknown."""
    counts: str = _NOTHING
    """Bookkeeping, of which only the newest value matters."""
    substreams: str = _NOTHING
    """The indexes of choices and calls. Each is a substream, and the deltas of substreams can alternate."""
    types: str = ""
    """Matches the `type` of a frame. No other frame is a delta."""


class SentFrames:
    """Collects the frames of one stream."""

    def __init__(self, form: DeltaPatterns) -> None:
        self.frames: list[JsonObject] = []
        self._form = form
        self._open: dict[str, _Delta] = {}  # the delta that each substream can continue

    def add(self, given: JsonObject) -> None:
        """Takes a copy of the next frame."""
        frame = json.loads(json.dumps(given))
        delta = _Delta(self._form)
        is_delta = _fits(self._form.types, str(frame.get("type"))) and delta.read(frame, "") and delta.grown
        if not is_delta:
            # No later delta may be merged into a frame before this one, because that would change the order.
            self._open.clear()
            self.frames.append(frame)
            return
        last = self._open.get(delta.substream)
        if last and last.kind == delta.kind:
            last.append(delta)
        else:
            self._open[delta.substream] = delta
            self.frames.append(frame)


class _Delta:
    """One frame as a delta. Two deltas have the same `kind` if they differ only in growing texts and bookkeeping."""

    def __init__(self, form: DeltaPatterns) -> None:
        self.kind: list[object] = []
        self.substream = ""
        # The paths of the fields that a later delta can extend.
        self.grown: set[str] = set()
        self._form = form
        # The fields that may differ between deltas of one kind: the object, the field's name, and whether it grows.
        self._variable_fields: list[tuple[JsonObject, str, bool]] = []

    def read(self, value: Any, path: str) -> bool:
        """Walks a part of the frame, and fills this object's attributes. Returns False if the form is unknown."""
        if isinstance(value, dict):
            return all(self._read_field(value, name, f"{path}.{name}") for name in value)
        if isinstance(value, list):
            if _fits(self._form.grows, f"{path}.text"):
                _join_parts(value)
            return all(self.read(item, path) for item in value)
        self.kind.append(value)
        if _fits(self._form.substreams, path):
            self.substream += f" {value}"
        # A scalar is harmless if it is empty, outside the model's output, or a label. Other output is of an unknown
        # form.
        return value in (None, "") or not _fits(self._form.model_output, path) or _fits(_LABELS, path)

    def append(self, later: "_Delta") -> None:
        """Joins a later delta of the same kind into this one's frame."""
        for (holder, name, grows), (other, _, _) in zip(self._variable_fields, later._variable_fields, strict=True):
            if grows:
                holder[name] += other[name]
            else:
                holder[name] = other[name]

    def _read_field(self, holder: JsonObject, name: str, path: str) -> bool:
        """Like `read`, for one field of an object. The value of a growing or counting field is left out of `kind`."""
        value = holder[name]
        kind = list if ".logprobs" in path else str
        grows = bool(value) and isinstance(value, kind) and _fits(self._form.grows, path)
        self.kind.append((name, grows))
        if not grows and not _fits(self._form.counts, path):
            return self.read(value, path)
        # A frame with several texts at one path, in a list, is not merged.
        if path in self.grown:
            return False
        self._variable_fields.append((holder, name, grows))
        if grows:
            self.grown.add(path)
        return True


def _join_parts(parts: list[Any]) -> None:
    """Joins the neighbours in a list that differ only in their `text`. One frame can have several deltas."""

    def kind_of(part: Any) -> object:
        """Returns a text part without its text, for comparison. It is None for a part that cannot be joined."""
        if not (isinstance(part, dict) and isinstance(part.get("text"), str)):
            return None
        has_only_labels = all(name == "text" or _fits(_LABELS, f".{name}") for name in part)
        return part | {"text": ""} if has_only_labels else None

    for at in range(len(parts) - 1, 0, -1):
        if (kind := kind_of(parts[at])) and kind == kind_of(parts[at - 1]):
            parts[at - 1]["text"] += parts.pop(at)["text"]


def packed(sent: list[JsonObject], joined: list[JsonObject]) -> str | None:
    """Returns the frames compressed and in base64, or None if they are too large or contain `_REFERENCE`."""
    paths: dict[str, _Path] = {}
    _map_long(joined, [], paths.__setitem__)  # this only collects the paths of the long values

    def reference_to(long: str, _: _Path) -> JsonObject | None:
        return {_REFERENCE: paths[long]} if long in paths else None

    text = json.dumps(_map_long(sent, [], reference_to))
    if len(text) > _MAX_CHARACTERS or f'"{_REFERENCE}":' in json.dumps(sent):
        return None
    data = zlib.compress(text.encode())
    return base64.b64encode(data).decode() if len(data) <= _MAX_BYTES else None


def unpacked(stored: str, joined: Any) -> list[JsonObject]:
    """Reverses `packed`."""

    def resolved(value: JsonObject) -> Any:
        return functools.reduce(operator.getitem, value[_REFERENCE], joined) if _REFERENCE in value else value

    return [*json.loads(zlib.decompress(base64.b64decode(stored)), object_hook=resolved)]


def _map_long(value: Any, path: _Path, replacement: Callable[[str, _Path], Any]) -> Any:
    """Copies JSON, and replaces the long values for which a function returns something."""
    if len(text := json.dumps(value)) <= _SHORT:
        return value
    if replaced := replacement(text, path):
        return replaced
    if isinstance(value, dict):
        return {name: _map_long(field, [*path, name], replacement) for name, field in value.items()}
    if isinstance(value, list):
        return [_map_long(item, [*path, at], replacement) for at, item in enumerate(value)]
    return value


@functools.lru_cache(2048)
def _fits(pattern: str, text: str) -> bool:
    return bool(re.search(pattern, text))
