"""Reads requests and replies in the format of `generateContent` in Google's Gemini API and in Vertex AI.

A streamed reply is a series of partial responses. For the step record, `Gemini` joins them into one response.
`replay` splits that response into chunks again.

The class implements `WireFormat` (`_wire.py`). It sends text and reasoning to the run's readers through `live_events`.
`live_events.tool()` only reserves the position of a built-in tool call, whose events are written later.
"""

import itertools
import json
import re
from collections.abc import Iterator
from typing import Any

from .._api_types import JsonObject
from .._events import to_text
from ._built_in_tools_and_citations import is_built_in_part
from ._stream_compaction import DeltaPatterns
from ._wire import (
    Call,
    Input,
    Result,
    SentCall,
    SentReply,
    WireFormat,
    id_in,
    objects_in,
    sum_of,
    texts_of,
    update,
    without,
)

# Each chunk adds to the lists in these fields of a candidate.
_GROWING = ("citationMetadata", "logprobsResult", "groundingMetadata", "urlContextMetadata")
# One segment of a JSON path: `.name`, `[0]` or `['name']`.
_PATH_STEP = re.compile(r"""\.([^.\[]+)|\[(\d+)]|\[['"](.*?)['"]]""")


class Gemini(WireFormat):
    """Joins a stream into one response."""

    name, provider = "gemini", "google"
    # These patterns let `_stream_compaction.py` merge consecutive chunks. They match the paths of a chunk's fields.
    # - `grows`: the text that the next chunk continues.
    # - `model_output`: all fields with output of the model. A chunk with an unknown field there is not merged.
    # - `counts`: bookkeeping. A merged chunk keeps the newest value.
    # - `substreams`: the index of a candidate. Only chunks with the same index are merged.
    deltas = DeltaPatterns(
        grows=r"^\.candidates\.content\.parts\.text$",
        model_output=r"^\.candidates\.(?!safetyRatings)",
        counts=r"^\.(usageMetadata|createTime)$",
        substreams=r"^\.candidates\.index$",
    )

    def __post_init__(self) -> None:
        self._head: JsonObject = {}  # the top-level fields of the chunks, such as `usageMetadata`
        self._candidates: dict[int, JsonObject] = {}  # the alternative replies, joined, by their index
        self._texts = 0  # counts text parts, so that reasoning after a text begins a new message

    def inputs(self) -> Iterator[Input]:
        for content in objects_in(self.request["contents"]):
            if content.get("role") == "model":
                calls = _functions_in(content, "Call")
                yield SentReply([SentCall(id_in(call, "id"), call.get("name"), call.get("args")) for call in calls])
            results = _functions_in(content, "Response")
            yield from map(_result_of, results)
            if content.get("role") != "model" and not results:
                yield texts_of(objects_in(content.get("parts")))

    def read_frame(self, frame: JsonObject) -> None:
        update(self._head, without(frame, "candidates"))
        for candidate in frame.get("candidates") or ():
            index = candidate.get("index") or 0
            _add(self._candidates.setdefault(index, {}), candidate)
            if index == 0:  # only the first candidate goes into the conversation
                for part in _parts_of(candidate):
                    self._publish(part)

    def read_body(self, body: JsonObject) -> None:
        if not body.keys() & {"candidates", "promptFeedback", "usageMetadata"}:
            raise KeyError("candidates")  # the caller reports this as a body that is not in Gemini's format
        self.read_frame(body)

    def is_complete(self) -> bool:
        # The response to a blocked prompt has no candidates.
        if (self._head.get("promptFeedback") or {}).get("blockReason"):
            return True
        return bool(self._candidates) and all(one.get("finishReason") for one in self._candidates.values())

    def joined(self) -> list[JsonObject]:
        """Returns the form of the stream that the step record stores: one response with the whole reply."""
        candidates = [candidate for _, candidate in sorted(self._candidates.items())]
        return [self._head | ({"candidates": candidates} if candidates else {})]

    def replay(self, joined: list[JsonObject]) -> Iterator[JsonObject]:
        """Yields a chunk for each part before the first function call, and one last chunk with the rest.

        If Google's SDK runs the functions, it hides chunks with a call from the program, and needs the calls last.
        """
        [response] = joined
        candidates = response.get("candidates", ())
        if len(candidates) != 1 or not _parts_of(candidates[0]):
            yield response
            return
        candidate = candidates[0]
        parts = _parts_of(candidate)
        head = without(response, "usageMetadata")  # only the last chunk has the usage
        content = candidate["content"]
        index = {name: candidate[name] for name in candidate.keys() & {"index"}}  # empty if the candidate has none
        leading = [*itertools.takewhile(lambda part: not part.get("functionCall"), parts[:-1])]
        for part in leading:
            yield head | {"candidates": [index | {"content": content | {"parts": [part]}}]}
        yield response | {"candidates": [candidate | {"content": content | {"parts": parts[len(leading) :]}}]}

    def body(self) -> JsonObject:
        return self.joined()[0]

    def calls(self) -> list[Call]:
        calls = objects_in([part.get("functionCall") for part in _parts_of(self._candidates.get(0, {}))])
        # `Call.arguments` is JSON text, so `to_text` serializes the object.
        return [Call(call.get("id"), call.get("name", ""), to_text(call.get("args") or {})) for call in calls]

    def tokens(self) -> list[JsonObject]:
        usage = self._head.get("usageMetadata") or {}
        input = sum_of(usage.get("promptTokenCount"), usage.get("toolUsePromptTokenCount"))
        output = sum_of(usage.get("candidatesTokenCount"), usage.get("thoughtsTokenCount"))
        total = usage.get("totalTokenCount")
        tokens = {
            "model": self._head.get("modelVersion"),
            "inputTokens": input,
            "outputTokens": total - (input or 0) if total else output,
            "totalTokens": total,
            "reasoningTokens": usage.get("thoughtsTokenCount"),
            "cachedInputTokens": usage.get("cachedContentTokenCount"),
        }
        return [tokens]

    def _publish(self, part: JsonObject) -> None:
        if is_built_in_part(part):
            self.live_events.tool()
        elif part.get("thought"):
            self.live_events.reasoning(part.get("text"), self._texts)
        elif part.get("text"):
            self._texts += 1
            self.live_events.text(part["text"])


def _parts_of(candidate: JsonObject) -> list[JsonObject]:
    return (candidate.get("content") or {}).get("parts") or []


def _add(joined: JsonObject, candidate: JsonObject) -> None:
    """Adds the candidate of one chunk to the joined candidate."""
    update(joined, without(candidate, "content", *_GROWING))
    for name in (name for name in _GROWING if candidate.get(name)):
        grown = joined.setdefault(name, {})
        for field, value in candidate[name].items():
            grown[field] = [*grown.get(field, ()), *value] if isinstance(value, list) else value
    if candidate.get("content") is not None:
        content = joined.setdefault("content", {})
        update(content, without(candidate["content"], "parts"))
        for part in _parts_of(candidate):
            parts = content.setdefault("parts", [])
            if parts and _is_plain(parts[-1]) and _is_plain(part) and parts[-1].get("thought") == part.get("thought"):
                parts[-1]["text"] += part["text"]
            elif part.get("functionCall") is not None:
                _add_call(parts, part)
            else:
                parts.append({**part})


def _add_call(parts: list[JsonObject], part: JsonObject) -> None:
    """Adds a call, or a piece of the last one. Vertex AI can stream arguments as values at JSON paths."""
    given = part["functionCall"]
    # Only the first piece of a call has its name.
    if given.get("name"):
        parts.append({"functionCall": without(given, "partialArgs", "willContinue")})
    if last := next((one for one in reversed(parts) if one.get("functionCall")), None):
        last |= without(part, "functionCall")
        for partial in given.get("partialArgs") or ():
            _set(last["functionCall"].setdefault("args", {}), partial)


def _is_plain(part: JsonObject) -> bool:
    """Reports whether a part has only text, and so can be joined. A signature is valid only for its own part."""
    return {name for name, value in part.items() if value is not None} - {"thought"} == {"text"}


def _set(arguments: JsonObject, partial: JsonObject) -> None:
    """Puts a value at its path. A string can come in several pieces."""
    path = [int(index) if index else name or quoted for name, index, quoted in _PATH_STEP.findall(partial["jsonPath"])]
    owner: Any = arguments
    # Walk down the path, and create the missing lists and objects. `next_key` is None at the last segment.
    for key, next_key in itertools.zip_longest(path, path[1:]):
        if isinstance(key, int):
            missing = 1 if key == len(owner) else 0  # the list grows if the index is just past its end
            owner += [None] * missing
        else:
            owner.setdefault(key, None)
        if next_key is not None:
            owner[key] = owner[key] or ([] if isinstance(next_key, int) else {})
            owner = owner[key]
        elif "stringValue" in partial:
            owner[key] = (owner[key] or "") + partial["stringValue"]
        else:
            owner[key] = partial.get("numberValue", partial.get("boolValue", owner[key]))


def _result_of(result: JsonObject) -> Result:
    """By Google's convention, a response has its value in `output` or `result`, and a failure in `error`."""
    value = result.get("response")
    has_failed = isinstance(value, dict) and bool(value.get("error"))
    if isinstance(value, dict) and len(value) == 1:
        value = value.get("output", value.get("result", value))
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return Result(id_in(result, "id"), [text, *objects_in(result.get("parts"))], has_failed, result.get("name"))


def _functions_in(content: JsonObject, kind: str) -> list[JsonObject]:
    """Returns the `functionCall` or `functionResponse` objects of a message. A request can use snake case, too."""
    parts = objects_in(content.get("parts"))
    return objects_in([part.get(f"function{kind}", part.get(f"function_{kind.lower()}")) for part in parts])
