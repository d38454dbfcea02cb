"""Merges the consecutive deltas of a model's stream, so that a step can store nearly the original stream.

A frame is the JSON of one server-sent event. A stream has thousands of them, and most differ only in a piece of text.
`{"delta": "He"}` and `{"delta": "llo"}` become `{"delta": "Hello"}`. A frame with unknown output stays as it came.
"""

import functools
import json
import re
from typing import Any, NamedTuple

from .._api_types import JsonObject

# Servers repeat these fields beside each delta. They are not output, so they do not prevent merging.
_LABEL_FIELDS = r"\.(role|id|type|index|format|channel|closed|thought)$"
_NEVER_MATCHES = "(?!)"


class DeltaPatterns(NamedTuple):
    """Regular expressions that describe the deltas of one API.

    A pattern for fields matches the path of a field in a frame, without list indexes: `.choices.delta.content`.
    """

    concatenated_fields: str
    """The texts that the next delta continues, and their lists of `logprobs`."""
    output_fields: str
    """All output of the model. A frame with output that is not concatenated is not merged."""
    latest_value_fields: str = _NEVER_MATCHES
    """Bookkeeping and random padding, of which only the newest value matters."""
    index_fields: str = _NEVER_MATCHES
    """The indexes of choices and tool calls. Their deltas can alternate, so each combination is merged separately."""
    event_types: str = ""
    """Matches the `type` of the frames that can be deltas."""


class CompactedStream:
    """Collects the frames of one stream."""

    def __init__(self, patterns: DeltaPatterns) -> None:
        self.frames: list[JsonObject] = []
        self._patterns = patterns
        self._last_delta_by_indexes: dict[str, _Delta] = {}

    def add(self, original: JsonObject) -> None:
        """Adds the next frame. It works on a copy, because later deltas are merged into the frame."""
        frame = json.loads(json.dumps(original))
        delta = _Delta(self._patterns)
        if not delta.read_frame(frame):
            # No later delta may be merged into a frame before this one, because that would change the order.
            self._last_delta_by_indexes.clear()
            self.frames.append(frame)
            return
        last = self._last_delta_by_indexes.get(delta.indexes)
        if last and last.fingerprint == delta.fingerprint:
            last.merge(delta)
        else:
            self._last_delta_by_indexes[delta.indexes] = delta
            self.frames.append(frame)


class _MergedField(NamedTuple):
    """The field `holder[name]` of a frame, which merging changes."""

    holder: JsonObject
    name: str
    is_concatenated: bool
    """Otherwise the newest value counts."""


class _Delta:
    """What is needed to merge one frame with others."""

    def __init__(self, patterns: DeltaPatterns) -> None:
        self.fingerprint: list[object] = []
        """All names and values of the frame, except the values of merged fields. Only equal deltas are merged."""
        self.indexes = ""
        """The values of the frame's `index_fields`."""
        self._patterns = patterns
        self._merged_fields: list[_MergedField] = []
        self._concatenated_paths: set[str] = set()

    def read_frame(self, frame: JsonObject) -> bool:
        """Fills this object from a frame, and returns whether the frame can be merged."""
        has_delta_type = _matches(self._patterns.event_types, str(frame.get("type")))
        return has_delta_type and self._read_value(frame, "") and bool(self._concatenated_paths)

    def merge(self, later: "_Delta") -> None:
        """Merges a later delta with the same fingerprint into this one's frame."""
        for field, later_field in zip(self._merged_fields, later._merged_fields, strict=True):
            if field.is_concatenated:
                field.holder[field.name] += later_field.holder[field.name]
            else:
                field.holder[field.name] = later_field.holder[field.name]

    def _read_value(self, value: Any, path: str) -> bool:
        """Walks a part of the frame. Returns False if it has output that cannot be merged."""
        if isinstance(value, dict):
            return all(self._read_field(value, name, f"{path}.{name}") for name in value)
        if isinstance(value, list):
            if _matches(self._patterns.concatenated_fields, f"{path}.text"):
                _concatenate_text_parts(value)
            return all(self._read_value(item, path) for item in value)
        self.fingerprint.append(value)
        if _matches(self._patterns.index_fields, path):
            self.indexes += f" {value}"
        return value in (None, "") or not self._is_output(path)

    def _read_field(self, holder: JsonObject, name: str, path: str) -> bool:
        """Like `_read_value`, for one field of an object."""
        value = holder[name]
        is_concatenated = self._is_concatenated(value, path)
        self.fingerprint.append((name, is_concatenated))
        if not is_concatenated and not _matches(self._patterns.latest_value_fields, path):
            return self._read_value(value, path)
        if path in self._concatenated_paths:  # a list has several texts at this path
            return False
        self._merged_fields.append(_MergedField(holder, name, is_concatenated))
        if is_concatenated:
            self._concatenated_paths.add(path)
        return True

    def _is_concatenated(self, value: Any, path: str) -> bool:
        expected_type = list if ".logprobs" in path else str
        return bool(value) and isinstance(value, expected_type) and _matches(self._patterns.concatenated_fields, path)

    def _is_output(self, path: str) -> bool:
        return _matches(self._patterns.output_fields, path) and not _matches(_LABEL_FIELDS, path)


def _concatenate_text_parts(parts: list[Any]) -> None:
    """Merges the neighbours in a list that differ only in their `text`. One frame can have several deltas."""
    for index in range(len(parts) - 1, 0, -1):
        labels = _labels_of_text_part(parts[index])
        if labels and labels == _labels_of_text_part(parts[index - 1]):
            parts[index - 1]["text"] += parts.pop(index)["text"]


def _labels_of_text_part(part: Any) -> object:
    """Returns a text part with an empty text, for comparison. It is None for a part that cannot be merged."""
    if not (isinstance(part, dict) and isinstance(part.get("text"), str)):
        return None
    has_only_labels = all(name == "text" or _matches(_LABEL_FIELDS, f".{name}") for name in part)
    return part | {"text": ""} if has_only_labels else None


@functools.lru_cache(2048)
def _matches(pattern: str, text: str) -> bool:
    return bool(re.search(pattern, text))
