"""Seeded properties of the readers of streams. STREAM_SEEDS sets the number of seeds."""

import contextlib
import itertools
import json
import os
import random
from collections.abc import Iterator
from typing import Any

import httpx
import httpx2
import pytest
import streams
from libraries import FORMATS, Model, Providers
from streams import Content, Frame, on_the_wire

from callers_scope import CallersTransport
from runlog._events import to_bytes
from runlog.models import ModelError, history_for
from runlog.models._live_events import LiveEvents
from runlog.models._reply_reading import ResponseReader
from runlog.models._reply_rebuilding import response_of
from runlog.models._reply_record import calls_in
from runlog.models._request_recognition import ModelRequest, model_request
from runlog.models._stream_packing import unpack_frames
from seeds import seeds
from stage import Stage

SEEDS = seeds(int(os.environ.get("STREAM_SEEDS", 8)))
HELLO = [{"role": "user", "content": "Hello"}]
REQUESTS = {
    "openai": ("/chat/completions", {"model": "m", "messages": HELLO, "stream_options": {"include_usage": True}}),
    "responses": ("/responses", {"model": "m", "input": "Hello", "instructions": "A long secret. " * 500, "tools": []}),
    "anthropic": ("/messages", {"model": "m", "messages": HELLO, "max_tokens": 9}),
    "gemini": ("/models/m:streamGenerateContent?alt=sse", {"contents": []}),
}
each_format = pytest.mark.parametrize("format", FORMATS)


class Shown(LiveEvents):
    def __init__(self) -> None:
        super().__init__()
        self.texts = {"text": "", "reasoning": ""}

    def text(self, delta: Any, part: object = None) -> None:
        self.texts["text"] += delta if isinstance(delta, str) else ""

    def reasoning(self, delta: Any, part: object = None) -> None:
        self.texts["reasoning"] += delta if isinstance(delta, str) else ""


def request_in(format: str, **members: Any) -> ModelRequest:
    path, body = REQUESTS[format]
    request = httpx.Request("POST", f"http://127.0.0.1{path}", json=body | members)
    return model_request(request, request.content)


def cases(format: str, size: int) -> Iterator[tuple[random.Random, Content, list[Frame]]]:
    for seed in SEEDS:
        print("seed", seed)
        content = Content.random(rng := random.Random(seed), size)
        make = streams.chat if format == "openai" else getattr(streams, format)
        yield rng, content, make(rng, content, *[REQUESTS[format][1]] * (format == "responses"))


def receive(request: ModelRequest, body: bytes, rng: random.Random, display: LiveEvents | None = None) -> Any:
    """Returns the value of the step, as a new host reads it."""
    reception = ResponseReader(request, 200, {}, display or LiveEvents())
    cuts = sorted(rng.choices(range(len(body) + 1), k=rng.choice([0, 200])) + [1, 2] * rng.randint(0, 1))
    for begin, end in itertools.pairwise([0, *cuts, len(body)]):
        reception.feed(body[begin:end])
    reception.usage_reports()
    return json.loads(to_bytes(reception.finish()))


def final_result(format: str, sdks: Model) -> Any:
    request = REQUESTS[format][1]
    if format == "openai":
        with sdks.blocking_openai.chat.completions.stream(**request) as chunks:
            return chunks.until_done().current_completion_snapshot.model_dump(exclude_none=True)
    if format == "responses":
        with sdks.blocking_openai.responses.stream(**request) as events:
            said = "".join(event.delta for event in events if event.type == "response.output_text.delta")
            return said, events.get_final_response().to_dict(warnings=False)
    if format == "anthropic":
        with sdks.blocking_anthropic.messages.stream(**request) as events:
            return events.get_final_message().to_dict(warnings=False)
    chunks = [*sdks.gemini.models.generate_content_stream(model="m", contents="Hello")]
    parts = [part.model_dump(exclude_none=True) for chunk in chunks for part in chunk.parts]
    plain = [[part | {"text": c} for c in part["text"]] if {*part} <= {"text", "thought"} else [part] for part in parts]
    return [*itertools.chain(*plain)], chunks[-1].usage_metadata, chunks[-1].candidates[0].finish_reason


@each_format
async def test_the_sdk_makes_the_same_of_a_replay(providers: Providers, format: str) -> None:
    bodies: list[bytes] = []

    def transport(cls: type) -> Any:
        package = httpx2 if cls is httpx2.Client else httpx
        return package.MockTransport(lambda _: package.Response(200, content=bodies.pop()))

    sdks, request = providers.behind(transport), request_in(format)
    for rng, _, frames in cases(format, 12):
        stored = receive(request, on_the_wire(rng, frames), rng)
        bodies += [on_the_wire(rng, frames, is_plain=True), response_of(request, stored).content]
        assert final_result(format, sdks) == final_result(format, sdks)


@each_format
def test_readers_get_all_and_the_record_is_small(format: str) -> None:
    request = request_in(format)
    for rng, content, frames in cases(format, 300):
        stored = receive(request, on_the_wire(rng, frames), rng, shown := Shown())
        assert shown.texts == {"text": content.text, "reasoning": content.reasoning}
        assert [(call.name, json.loads(call.arguments)) for call in calls_in(request, stored)] == content.calls
        choices = len(stored["frames"][0].get("choices", [0]))
        assert "'logprob'" in str(stored) or len(to_bytes(stored)) <= 3 * choices * len(to_bytes(content)) + 2000
        assert "secret" not in str([stored, "sent" in stored and unpack_frames(stored["sent"], stored["frames"])])
        assert receive(request, response_of(request, stored).content, rng) == stored


@each_format
def test_no_part_of_a_stream_is_a_reply(format: str) -> None:
    request = request_in(format)
    for rng, _, frames in cases(format, 4):
        body = on_the_wire(rng, frames)
        ends = [body[: rng.randrange(body.rindex(b"}"))] for _ in range(5)]
        for part in (*ends, *(on_the_wire(rng, frames[:-count]) for count in (1, 2, 3))):
            with pytest.raises(ModelError) as raised:
                receive(request, part, rng)
            assert raised.value.is_transient
        assert receive(request, body.rstrip(), rng) == receive(request, body, rng)


def damaged(rng: random.Random, value: Any) -> Any:
    if not (isinstance(value, dict | list) and value) or rng.random() < 0.15:
        return rng.choice([None, "", "x", -1, 0.5, True, [], {}, [None], {"type": "x"}])
    copy, key = value.copy(), rng.choice([*value] if isinstance(value, dict) else range(len(value)))
    copy[key] = damaged(rng, copy[key])
    if rng.random() < 0.1:
        del copy[key]
    return copy


@each_format
def test_what_is_stored_can_be_replayed(format: str) -> None:
    request = request_in(format)
    for rng, _, frames in cases(format, 2):
        for _ in range(15):
            at = rng.choice([rng.randrange(len(frames)), len(frames) - 1])
            sent = [*frames[:at], damaged(rng, frames[at]), *frames[at + 1 :]]
            body = "".join(f"data: {json.dumps(frame)}\n\n" for frame in sent)
            with contextlib.suppress(ModelError):
                stored = receive(request, body.encode(), rng)
                assert response_of(request, stored).content
                calls_in(request, stored)


def joined_delta(*deltas: Frame) -> Any:
    frames = [{"choices": [{"delta": delta}]} for delta in deltas] + [{"choices": [{"finish_reason": "stop"}]}]
    request, rng = request_in("openai", stream_options=None), random.Random(0)
    return receive(request, on_the_wire(rng, frames), rng)["frames"][0]["choices"][0]["delta"]


@pytest.mark.parametrize("index", [{}, {"index": 0}])
def test_calls_without_an_index_of_their_own(index: Frame) -> None:
    parts = [("a", "f", "{"), ("a", "f", "}"), ("b", "f", "["), ("c", None, "]")]
    calls = [index | {"id": id, "function": {"name": name, "arguments": text}} for id, name, text in parts]
    assert joined_delta(*({"role": "assistant", "tool_calls": [call]} for call in calls)) == {
        "role": "assistant",
        "tool_calls": [
            {"index": 0, "id": "a", "function": {"name": "f", "arguments": "{}"}},
            {"index": 1, "id": "b", "function": {"name": "f", "arguments": "[]"}},
        ],
    }


def test_reasoning_in_parts() -> None:
    details = [{"type": "reasoning.text", "index": 0, "format": "f", "text": text} for text in "ab"]
    joined = joined_delta(*({"reasoning_details": [one]} for one in details))
    assert joined == {"reasoning_details": [details[0] | {"text": "ab"}]}
    thoughts = [{"type": "thinking", "thinking": [{"type": "text", "text": text}]} for text in ("a", "b", "ab")]
    joined = joined_delta(*({"content": one} for one in ("", thoughts[:1], thoughts[1:2], "c", "d")))
    assert joined == {"content": [thoughts[2], {"type": "text", "text": "cd"}]}


def test_each_chunk_has_a_choice_unless_the_request_asks_for_usage() -> None:
    request, rng = request_in("openai", stream_options=None), random.Random(0)
    frames = [{"choices": [{"delta": {"content": "Hi"}, "finish_reason": "stop"}], "usage": {"prompt_tokens": 7}}]
    events = response_of(request, receive(request, on_the_wire(rng, frames), rng)).content.split(b"\n\n")[:-2]
    chunks = [json.loads(event.removeprefix(b"data: ")) for event in events]
    assert all(chunk["choices"] for chunk in chunks)
    assert chunks[-1]["usage"] == {"prompt_tokens": 7}


def test_streamed_arguments_of_vertex_in_an_array() -> None:
    values = [("$.to[0].city", "stringValue", "Os"), ("$.to[0].city", "stringValue", "lo"), ("$.n", "numberValue", 2)]
    calls = [{"name": "go"}, *({"partialArgs": [{"jsonPath": path, kind: value}]} for path, kind, value in values), {}]
    frames: Any = [{"candidates": [{"content": {"parts": [{"functionCall": call}]}}]} for call in calls]
    frames[-1]["candidates"][0]["finishReason"] = "STOP"
    sent = httpx.Request("POST", "http://127.0.0.1/m:streamGenerateContent", json={"contents": []})
    stored = receive(request := model_request(sent, sent.content), json.dumps(frames).encode(), random.Random(0))
    assert [call.arguments for call in calls_in(request, stored)] == ['{"to":[{"city":"Oslo"}],"n":2}']
    assert json.loads(response_of(request, stored).content) == frames


@pytest.mark.parametrize("stream", [True, False])
@pytest.mark.parametrize("has_search", [False, True])
async def test_thinking_comes_back_only_at_its_position(
    stage: Stage, providers: Providers, stream: bool, has_search: bool
) -> None:
    texts = [{"type": "text", "text": text} for text in ("Let me see.", "It is so.")]
    content = [{"type": "thinking", "thinking": "", "signature": "first"}, texts[0]]
    content += [{"type": "server_tool_use", "id": "srv", "name": "web_search", "input": {}}] * has_search
    content += [{"type": "redacted_thinking", "data": "second"}, texts[1]]
    message = {"role": "assistant", "content": content, "stop_reason": "end_turn"}
    entries = [{"type": "message_start", "message": message | {"content": []}}]
    for index, block in enumerate(content):
        deltas = [{"type": f"{name}_delta", name: block[name]} for name in block.keys() & {"text", "signature"}]
        empty = block | dict.fromkeys(block.keys() & {"text", "signature"}, "")
        entries.append({"index": index, "content_block": empty, "deltas": deltas})
    stored = {"frames": [*entries, {"type": "message_stop"}]} if stream else {"body": message}
    _, headers, body = response_of(request_in("anthropic"), {"headers": {}, **stored})
    provider = httpx2.MockTransport(lambda _: httpx2.Response(200, headers=headers, content=body))
    await stage.turn(providers.behind(lambda _: CallersTransport(provider)).agent("anthropic", stream=stream))
    history = (await stage.turn(lambda run: history_for(run, "anthropic"))).result
    said = [block for one in history["messages"] if one["role"] == "assistant" for block in one["content"]]
    assert said == ([texts[0], content[2] | {"type": "tool_use"}, texts[1]] if has_search else content)
