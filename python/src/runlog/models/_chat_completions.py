"""Reads requests and replies in the format of OpenAI's Chat Completions API, and its dialects at other providers.

A streamed reply is a series of chunks, each with a small delta. For the step record, `Chat` joins them into one chunk
with the whole message. `replay` splits that chunk again, in the way that programs expect of a stream.

The class implements `WireFormat` (`_wire.py`). It sends text and reasoning to the run's readers through `live_events`.
`live_events.tool()` only reserves the position of a built-in tool call, whose events are written later.
"""

from collections.abc import Iterator
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, object_in, parse_object, to_text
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
    openai_tokens,
    text_of,
    texts_of,
    update,
    without,
)

# Providers repeat these fields in each delta, so they are not concatenated like the other strings.
_LABELS = ("role", "id", "type", "name", "format", "channel")
_ARGUMENTS = {"function": "arguments", "custom": "input"}  # by the type of a call


class Chat(WireFormat):
    """Joins a stream into one chunk."""

    name, provider, last_event = "chat", "openai", "[DONE]"
    # These patterns let `_stream_compaction.py` merge consecutive chunks. They match the paths of a chunk's fields.
    # - `grows`: what the next chunk continues: text, refusal, reasoning, tool arguments and log probabilities.
    # - `model_output`: all fields with output of the model. A chunk with an unknown field there is not merged.
    # - `counts`: bookkeeping and random padding. A merged chunk keeps the newest value.
    # - `substreams`: the indexes of choices and tool calls. Only chunks with the same indexes are merged.
    deltas = DeltaPatterns(
        grows=r"^\.choices\.(logprobs\.\w+|delta\.(content((\.thinking)?\.text)?|refusal"
        r"|reasoning(_content|_text|_details\.(text|summary))?|tool_calls\.(function\.arguments|custom\.input)))$",
        model_output=r"^\.choices\.(?!\w*(finish_reason|filter_results))",
        counts=r"^\.(obfuscation|p|created|usage)$",
        substreams=r"^\.choices(\.delta\.tool_calls)?\.index$",
    )

    def __post_init__(self) -> None:
        # The top-level fields of the chunks, such as `id`, `model` and `usage`.
        self._head: JsonObject = {}
        self._choices: dict[int, _Choice] = {}

    def inputs(self) -> Iterator[Input]:
        for message in objects_in(self.request["messages"]):
            if message.get("role") == "user":
                yield texts_of(message.get("content"))
            elif message.get("role") in ("tool", "function"):
                yield Result(id_in(message, "tool_call_id"), message.get("content"))
            elif message.get("role") == "assistant":
                yield SentReply([*map(_sent_call_of, objects_in(message.get("tool_calls")))])

    def read_frame(self, frame: JsonObject) -> None:
        update(self._head, without(frame, "choices", "obfuscation"))
        for choice in objects_in(frame.get("choices")):
            index, delta = choice.get("index") or 0, choice.get("delta") or {}
            joined = self._choices.setdefault(index, _Choice(index))
            if index == 0:  # of several choices, only the first goes into the conversation
                self._publish(delta, has_text=any(texts_of(joined.delta.get("content"))))
            joined.add(choice, delta)

    def read_body(self, body: JsonObject) -> None:
        """Reads a reply without a stream, by converting it to a single chunk."""
        choices = []
        for index, choice in enumerate(objects_in([*body["choices"]])):
            message = choice.get("message") or {}  # a content filter can leave it out
            calls = [call | {"index": at} for at, call in enumerate(objects_in(message.get("tool_calls")))]
            choices.append({"index": index, "delta": message | {"tool_calls": calls}})
        self.read_frame(body | {"choices": choices})

    def is_complete(self) -> bool:
        """Returns whether the stream has delivered the whole reply.

        `finish_reason` is not enough, because some servers send none. `[DONE]` is not enough, because a gateway can add
        it to half a reply. So the usage must have arrived, too, if the request has asked for it.
        """
        # `is_over`, below, says that `[DONE]` has arrived.
        has_usage = bool(self._head.get("usage")) or not self._has_usage_chunk()
        if all(choice.has_ended() for choice in self._choices.values()):
            return bool(self._choices) and (has_usage or self.is_over)
        # Without a `finish_reason`, arguments that are not valid JSON show that the stream was cut off.
        functions = [call.get("function") or {} for choice in self._choices.values() for call in choice.calls]
        is_cut = any(parse_object(text_of(one.get("arguments")) or "{}") is None for one in functions)
        return has_usage and self.is_over and not is_cut

    def body(self) -> JsonObject:
        return self._head | {"choices": [{"message": choice.delta} for _, choice in sorted(self._choices.items())]}

    def joined(self) -> list[JsonObject]:
        """Returns the form of the stream that the step record stores: one chunk with the whole reply."""
        return [self._head | {"choices": [choice.joined() for _, choice in sorted(self._choices.items())]}]

    def replay(self, joined: list[JsonObject]) -> Iterator[JsonObject]:
        head, usage = without(joined[0], "usage"), joined[0].get("usage")
        chunks = [head | {"choices": [part]} for choice in joined[0]["choices"] for part in _parts_of(choice)]
        if usage and self._has_usage_chunk():
            chunks.append(head | {"choices": []})
        yield from chunks[:-1]
        yield chunks[-1] | ({"usage": usage} if usage else {})

    def calls(self) -> list[Call]:
        return [*map(_call_of, self._choices[0].calls)] if 0 in self._choices else []

    def tokens(self) -> list[JsonObject]:
        return openai_tokens(self._head, "prompt", "completion")

    def error_in(self, frame: JsonObject) -> Any:
        failed = (choice for choice in objects_in(frame.get("choices")) if choice.get("finish_reason") == "error")
        return frame.get("error") or next((choice.get("error") or "the reply has failed" for choice in failed), None)

    def _has_usage_chunk(self) -> bool:
        """Whether the request asks for a last chunk with only the usage. If not, each chunk must have a choice."""
        return any(options.get("include_usage") for options in objects_in(self.request.get("stream_options")))

    def _publish(self, delta: JsonObject, *, has_text: bool) -> None:
        """Sends the reasoning and the text of a delta to readers. Each provider has its own field for reasoning."""
        content = delta.get("content")
        thoughts = [text for part in objects_in(content) for text in texts_of(part.get("thinking"))]  # of Mistral
        details = [one.get("text") or one.get("summary") for one in objects_in(delta.get("reasoning_details"))]
        reasoning = delta.get("reasoning_content") or delta.get("reasoning") or delta.get("reasoning_text")
        # A different second argument begins a new message. So reasoning after the text gets a message of its own.
        self.live_events.reasoning(reasoning or text_of(details) or text_of(thoughts), has_text)
        for tool in objects_in(delta.get("executed_tools")):
            self.live_events.tool(tool.get("index"))
        for text in (*texts_of(content), delta.get("refusal"), (delta.get("audio") or {}).get("transcript")):
            self.live_events.text(text)


class _Choice:
    """One choice of a stream, with its deltas joined."""

    def __init__(self, index: int) -> None:
        self.fields: JsonObject = {"index": index}
        self.delta: JsonObject = {}
        self.calls: list[JsonObject] = []
        self._calls_by_index: dict[int | None, JsonObject] = {}

    def add(self, choice: JsonObject, delta: JsonObject) -> None:
        update(self.fields, without(choice, "delta", "logprobs"))
        if "logprobs" in choice:
            _add(self.fields, {"logprobs": choice["logprobs"]})
        _add(self.delta, without(delta, "tool_calls"))
        for call in objects_in(delta.get("tool_calls")):
            _add(self._call_for(call), without(call, "index"))

    def has_ended(self) -> bool:
        """Returns whether the choice is complete. An audio reply can end with only an `expires_at`."""
        return bool(self.fields.get("finish_reason") or (self.delta.get("audio") or {}).get("expires_at"))

    def joined(self) -> JsonObject:
        return self.fields | {"delta": self.delta | ({"tool_calls": self.calls} if self.calls else {})}

    def _call_for(self, delta: JsonObject) -> JsonObject:
        """Returns the call that a delta continues, or a new one."""
        index = delta.get("index")
        call = self._calls_by_index.get(index)
        has_name = bool((delta.get("function") or {}).get("name"))
        if call is None or (has_name and _begins_another_call(delta, call)):
            call = self._calls_by_index[index] = {"index": len(self.calls)}
            self.calls.append(call)
        return call


def _begins_another_call(delta: JsonObject, call: JsonObject) -> bool:
    """Returns whether a delta with a name begins a new tool call.

    Some providers give all calls the index 0, or none.
    """
    if delta.get("id"):
        return bool(call.get("id") != delta["id"])
    return delta.get("index") is None


def _add(joined: JsonObject, delta: JsonObject) -> None:
    """Adds a delta as the SDK of OpenAI does. `joined` shares no list or object with it."""
    for name, value in delta.items():
        before = joined.get(name)
        if isinstance(value, dict):
            joined[name] = before if isinstance(before, dict) else {}
            _add(joined[name], value)
        elif isinstance(value, list) or (value and isinstance(before, list)):
            joined[name] = _as_parts(before)
            _extend(joined[name], _as_parts(value))
        elif isinstance(value, str) and isinstance(before, str):
            # A tool's name can also be streamed in pieces, so it counts as repeated only if it is equal.
            is_repeated = value == before if name == "name" else bool(before)
            if not (name in _LABELS and is_repeated):
                joined[name] = before + value
        elif before is None or (value is not None and value != ""):  # an empty value never overwrites an earlier one
            joined[name] = value


def _as_parts(content: Any) -> list[Any]:
    """Returns content as a list of parts. Mistral sends its thinking as parts, and then continues with strings."""
    if isinstance(content, list):
        return content
    return [{"type": "text", "text": content}] if content else []


def _extend(joined: list[Any], entries: list[Any]) -> None:
    """Adds the entries of a delta's list. An entry that continues the last one is merged into it."""
    for entry in entries:
        if not isinstance(entry, dict):
            joined.append(entry)
            continue
        if not (joined and _continues(joined[-1], entry)):
            joined.append({})
        _add(joined[-1], entry)


def _continues(last: Any, entry: JsonObject) -> bool:
    """Returns whether a list entry is a delta of the last one. Only text parts are, as in `reasoning_details`."""
    is_same = isinstance(last, dict) and all(last.get(name) == entry.get(name) for name in ("type", "index"))
    is_text = entry.get("type") in ("text", "thinking", "reasoning.text", "reasoning.summary")
    return is_same and is_text and not last.get("signature")


def _parts_of(choice: JsonObject) -> Iterator[JsonObject]:
    """Splits a joined choice into the choices of several chunks.

    Programs expect one kind of delta in a chunk, and at most one call.
    """
    delta = choice["delta"]
    # The order of the chunks: the role, other fields such as reasoning, the text, each tool call, and the finish
    # reason.
    rest = {name: value for name, value in without(delta, "role", "content", "tool_calls").items() if value}
    deltas = [without(delta, "tool_calls", *rest) | ({"content": ""} if delta.get("content") else {})]
    if rest:
        deltas.append(rest)
    if delta.get("content"):
        deltas.append({"content": delta["content"]})
    for call in delta.get("tool_calls") or ():
        kind = _kind_of(call)
        field = _ARGUMENTS[kind]
        if (arguments := (call.get(kind) or {}).get(field)) and isinstance(arguments, str):
            # As in a real stream, the first chunk has the id and the name, and the arguments follow.
            deltas.append({"tool_calls": [call | {kind: call[kind] | {field: ""}}]})
            deltas.append({"tool_calls": [{"index": call["index"], kind: {field: arguments}}]})
        else:
            deltas.append({"tool_calls": [call]})
    parts: list[JsonObject] = [{"index": choice["index"], "delta": one, "finish_reason": None} for one in deltas]
    if choice.get("logprobs") and len(parts) > 1:  # they belong to the text
        with_text = next((part for part in parts if part["delta"].get("content")), parts[-1])
        with_text["logprobs"] = choice["logprobs"]
        choice = choice | {"logprobs": None}
    yield from parts
    yield choice | {"delta": {}}


def _kind_of(call: JsonObject) -> str:
    """Returns "function" or "custom" for a tool call. Snowflake sends an empty `custom` beside each `function`."""
    is_function = call.get("type") != "custom" and call.get("function")
    return "custom" if call.get("custom") and not is_function else "function"


def _call_of(call: JsonObject) -> Call:
    kind = _kind_of(call)
    called = call.get(kind) or {}
    arguments = called.get(_ARGUMENTS[kind]) or ""
    # `Call.arguments` is JSON text. The input of a custom tool is free text, which `to_text` quotes as a JSON string.
    # The arguments of a function are usually JSON text already, so `as_text` serializes them only if they are no
    # string.
    return Call(call.get("id"), called.get("name", ""), to_text(arguments) if kind == "custom" else as_text(arguments))


def _sent_call_of(call: JsonObject) -> SentCall:
    kind = _kind_of(call)
    called = object_in(call, kind)
    return SentCall(id_in(call, "id"), called.get("name"), called.get(_ARGUMENTS[kind]))
