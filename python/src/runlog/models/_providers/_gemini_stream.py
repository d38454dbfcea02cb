"""Merges the chunks of a Gemini stream into one response for the step record, and generates a stream from it again.

Each chunk is a partial response. It has "candidates", which are alternative replies, and each of those has "parts",
such as a piece of text or a function call.
"""

import itertools
import re
from collections.abc import Iterator
from typing import Any

from ..._api_types import JsonObject
from ._provider_json import overlay, without, without_none

# Each chunk adds to the lists in these fields of a candidate.
_ACCUMULATED_FIELDS = ("citationMetadata", "logprobsResult", "groundingMetadata", "urlContextMetadata")
# One segment of a JSON path: `.name`, `[0]` or `['name']`.
_PATH_SEGMENT = re.compile(r"""\.([^.\[]+)|\[(\d+)]|\[['"](.*?)['"]]""")


def parts_of(candidate: JsonObject) -> list[JsonObject]:
    """Returns the parts of a candidate."""
    return (candidate.get("content") or {}).get("parts") or []


def merge_candidate(merged: JsonObject, candidate: JsonObject) -> None:
    """Adds the candidate of the next chunk to the merged candidate."""
    overlay(merged, without(candidate, "content", *_ACCUMULATED_FIELDS))
    for name in _ACCUMULATED_FIELDS:
        if candidate.get(name):
            _extend_lists(merged.setdefault(name, {}), candidate[name])
    if candidate.get("content") is not None:
        content = merged.setdefault("content", {})
        overlay(content, without(candidate["content"], "parts"))
        for part in parts_of(candidate):
            _add_part(content.setdefault("parts", []), part)


def generate_chunks(response: JsonObject) -> Iterator[JsonObject]:
    """Yields a chunk for each part before the first function call, and one last chunk with the rest.

    If Google's SDK runs the functions, it hides chunks with a call from the program, and needs the calls last.
    """
    candidates = response.get("candidates", ())
    if len(candidates) != 1 or not parts_of(candidates[0]):
        yield response
        return
    candidate = candidates[0]
    content, parts = candidate["content"], parts_of(candidate)
    without_usage = without(response, "usageMetadata")
    index_field = {"index": candidate["index"]} if "index" in candidate else {}
    leading_parts = [*itertools.takewhile(lambda part: not part.get("functionCall"), parts[:-1])]
    for part in leading_parts:
        yield without_usage | {"candidates": [index_field | {"content": content | {"parts": [part]}}]}
    remaining_parts = parts[len(leading_parts) :]
    yield response | {"candidates": [candidate | {"content": content | {"parts": remaining_parts}}]}


def _extend_lists(merged: JsonObject, later: JsonObject) -> None:
    for name, value in later.items():
        merged[name] = [*merged.get(name, ()), *value] if isinstance(value, list) else value


def _add_part(parts: list[JsonObject], part: JsonObject) -> None:
    if parts and _continues_text(parts[-1], part):
        parts[-1]["text"] += part["text"]
    elif part.get("functionCall") is not None:
        _add_function_call(parts, part)
    else:
        parts.append({**part})


def _continues_text(last: JsonObject, part: JsonObject) -> bool:
    return _has_only_text(last) and _has_only_text(part) and last.get("thought") == part.get("thought")


def _has_only_text(part: JsonObject) -> bool:
    """A part with a signature must not be merged, because the signature is valid only for that part."""
    return without_none(part).keys() - {"thought"} == {"text"}


def _add_function_call(parts: list[JsonObject], part: JsonObject) -> None:
    """Adds a call, or a piece of the last one. Only the first piece of a call has its name."""
    piece = part["functionCall"]
    if piece.get("name"):
        parts.append({"functionCall": without(piece, "partialArgs", "willContinue")})
    last_call = next((earlier for earlier in reversed(parts) if earlier.get("functionCall")), None)
    if last_call:
        last_call |= without(part, "functionCall")
        for partial in piece.get("partialArgs") or ():
            _set_partial_argument(last_call["functionCall"].setdefault("args", {}), partial)


def _set_partial_argument(arguments: JsonObject, partial: JsonObject) -> None:
    """Applies a piece of the arguments that Vertex AI streams, such as `{"jsonPath": "$.to[0]", "stringValue": "Os"}`.

    It creates the lists and objects on the path. A string can come in several pieces.
    """
    path = _parse_path(partial["jsonPath"])
    container: Any = arguments
    for key, next_key in itertools.zip_longest(path, path[1:]):
        _make_room(container, key)
        if next_key is not None:
            container[key] = container[key] or ([] if isinstance(next_key, int) else {})
            container = container[key]
        elif "stringValue" in partial:
            container[key] = (container[key] or "") + partial["stringValue"]
        else:
            container[key] = partial.get("numberValue", partial.get("boolValue", container[key]))


def _parse_path(json_path: str) -> list[str | int]:
    return [int(index) if index else name or quoted for name, index, quoted in _PATH_SEGMENT.findall(json_path)]


def _make_room(container: Any, key: str | int) -> None:
    """Adds None for a new field of an object, or for the index just past the end of a list."""
    if isinstance(key, int):
        if key == len(container):
            container += [None]
    else:
        container.setdefault(key, None)
