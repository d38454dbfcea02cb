"""Random replies, as the streams that providers send for them."""

import json
import random
from collections.abc import Iterator
from typing import Any, NamedTuple

Frame = dict[str, Any]

_WORDS = ["the", " tide", "\n\n", "data: ", '"', "\\", " é", "漢字", "🥨", "\r", "[DONE]", " ", "{}"]


class Content(NamedTuple):
    reasoning: str
    text: str
    calls: list[tuple[str, Any]]

    @classmethod
    def random(cls, rng: random.Random, size: int) -> "Content":
        def text(most: int) -> str:
            return "".join(rng.choices(_WORDS, k=rng.choice([0, rng.randint(1, most), most])))

        calls = [(f"tool{at}", {"note": text(4), "n": 12345678901234567890}) for at in range(rng.choice([0, 1, 3]))]
        return cls(text(size), text(size) or ("" if calls else "Hi"), calls)


def pieces(rng: random.Random, text: str) -> Iterator[str]:
    while text:
        yield text[: (length := rng.randint(1, 12))]
        text = text[length:]


def chat(rng: random.Random, content: Content) -> list[Frame]:
    def chunk(index: int, delta: Frame, **more: Any) -> Frame:
        return head | {"choices": [{"index": index, "delta": delta, "finish_reason": None, **more}]}

    def choice(index: int) -> Iterator[Frame]:
        for piece in pieces(rng, content.reasoning):
            yield chunk(index, {"reasoning_content": piece, "content": None})
        for piece in pieces(rng, content.text):
            token = {"token": piece, "logprob": -0.5, "bytes": None, "top_logprobs": []}
            yield chunk(index, {"content": piece}, logprobs={"content": [token]} if has_logprobs else None)
        calls = []
        for at, (name, arguments) in enumerate(content.calls):
            begin = {"index": at, "id": f"call_{at}", "type": "function", "function": {"name": name, "arguments": ""}}
            yield chunk(index, {"tool_calls": [begin | {"extra_content": {"google": {"thought_signature": "c2ln"}}}]})
            deltas = [{"index": at, "function": {"arguments": piece}} for piece in pieces(rng, json.dumps(arguments))]
            calls.append([chunk(index, {"tool_calls": [delta]}) for delta in deltas])
        yield from _mixed(rng, calls)
        yield chunk(index, {}, finish_reason="tool_calls" if content.calls else rng.choice(["stop", "content_filter"]))

    head = {"id": "c1", "object": "chat.completion.chunk", "created": 1, "model": "m", "system_fingerprint": "fp"}
    indexes, has_logprobs = range(rng.choice([1, 1, 2])), len(content.text) < 100 and rng.random() < 0.3
    frames = [chunk(index, {"role": "assistant", "content": "" if content.text else None}) for index in indexes]
    frames += _mixed(rng, [[*choice(index)] for index in indexes])
    return [*frames, head | {"choices": [], "usage": {"prompt_tokens": 7, "completion_tokens": 3, "total_tokens": 10}}]


def responses(rng: random.Random, content: Content, request: Frame) -> list[Frame]:
    output: list[Frame] = []
    frames: list[Frame] = []

    def add(item: Frame, empty: Frame, events: list[Frame]) -> None:
        at = {"output_index": len(output), "item_id": item["id"]}
        frames.append({"type": "response.output_item.added", "item": item | empty, **at})
        frames.extend(event | at for event in events)
        frames.append({"type": "response.output_item.done", "item": item, **at})
        output.append(item)

    def deltas(kind: str, text: str, **at: Any) -> list[Frame]:
        return [{"type": f"response.{kind}.delta", "delta": piece, **at} for piece in pieces(rng, text)]

    if content.reasoning:
        item = {"id": "rs", "type": "reasoning", "summary": [{"type": "summary_text", "text": content.reasoning}]}
        events = deltas("reasoning_summary_text", content.reasoning, summary_index=0)
        add(item | {"encrypted_content": "gAAAAA"}, {"summary": []}, events * rng.randint(0, 1))
    if rng.random() < 0.3:
        add({"id": "ws", "type": "web_search_call", "status": "completed", "action": {"type": "search"}}, {}, [])
    if content.text:
        link = {"type": "url_citation", "url": "u", "title": "t", "start_index": 0, "end_index": 1}
        part = {"type": "output_text", "text": content.text, "annotations": [link] * rng.randint(0, 2)}
        events = [{"type": "response.content_part.added", "content_index": 0, "part": part | {"text": ""}}]
        events += deltas("output_text", content.text, content_index=0, logprobs=[])
        add({"id": "msg", "type": "message", "role": "assistant", "content": [part]}, {"content": []}, events)
    for name, arguments in content.calls:
        item = {"id": name, "type": "function_call", "call_id": name, "name": name, "arguments": json.dumps(arguments)}
        add(item, {"arguments": ""}, deltas("function_call_arguments", item["arguments"]))
    head = {"id": "r1", "object": "response", "model": "m", "instructions": request["instructions"], "tools": []}
    whole = head | {"status": "completed", "output": output, "usage": {"input_tokens": 7, "output_tokens": 3}}
    frames = [{"type": "response.created", "response": head | {"output": []}}, *frames]
    frames.append({"type": "response.completed", "response": whole})
    return [frame | {"sequence_number": number} for number, frame in enumerate(frames)]


def anthropic(rng: random.Random, content: Content) -> list[Frame]:
    def deltas(kind: str, member: str, text: str) -> list[Frame]:
        return [{"type": kind, member: piece} for piece in pieces(rng, text)]

    blocks: list[tuple[Frame, list[Frame]]] = []
    if content.reasoning or rng.random() < 0.3:
        signature = {"type": "signature_delta", "signature": "c2ln"}
        thoughts = [*deltas("thinking_delta", "thinking", content.reasoning), signature]
        blocks.append(({"type": "thinking", "thinking": "", "signature": ""}, thoughts))
    if rng.random() < 0.3:
        blocks.append(({"type": "redacted_thinking", "data": "c2VjcmV0"}, []))
        search = {"type": "server_tool_use", "id": "srv", "name": "web_search", "input": {}}
        blocks.append((search, deltas("input_json_delta", "partial_json", '{"query": "tides"}')))
    cut = rng.randint(0, len(content.text))
    for text in filter(None, (content.text[:cut], content.text[cut:])):
        citation = {"type": "citations_delta", "citation": {"type": "char_location", "cited_text": "c"}}
        mixed = _mixed(rng, [deltas("text_delta", "text", text), [citation] * rng.randint(0, 2)])
        blocks.append(({"type": "text", "text": ""}, mixed))
    for name, arguments in content.calls:
        block = {"type": "tool_use", "id": name, "name": name, "input": {}}
        blocks.append((block, deltas("input_json_delta", "partial_json", json.dumps(arguments))))
    message = {"id": "m1", "type": "message", "role": "assistant", "model": "m", "content": []}
    frames = [{"type": "message_start", "message": message | {"usage": {"input_tokens": 7, "output_tokens": 1}}}]
    for index, (block, parts) in enumerate(blocks):
        frames += [{"type": "content_block_start", "index": index, "content_block": block}, {"type": "ping"}]
        frames += [{"type": "content_block_delta", "index": index, "delta": delta} for delta in parts]
        frames.append({"type": "content_block_stop", "index": index})
    end = {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": 3}}
    return [*frames, end, {"type": "message_stop"}]


def gemini(rng: random.Random, content: Content) -> list[Frame]:
    parts: list[Frame] = [{"text": piece, "thought": True} for piece in pieces(rng, content.reasoning)]
    parts += [{"text": piece} for piece in pieces(rng, content.text)]
    if rng.random() < 0.3:
        parts.insert(rng.randint(0, len(parts)), {"inlineData": {"mimeType": "image/png", "data": "aW1n"}})
    parts += [{"functionCall": {"name": name, "args": arguments}} for name, arguments in content.calls]
    rng.choice(parts)["thoughtSignature"] = "c2ln"
    frames = []
    while parts:
        some, parts = parts[: (count := rng.randint(1, 3))], parts[count:]
        candidate = {"content": {"role": "model", "parts": some}} | ({} if parts else {"finishReason": "STOP"})
        usage = {"promptTokenCount": 7} | ({} if parts else {"candidatesTokenCount": 3})
        frames.append({"candidates": [candidate], "usageMetadata": usage, "modelVersion": "m"})
    return frames


def on_the_wire(rng: random.Random, frames: list[Frame], *, is_plain: bool = False) -> bytes:
    """Spells events in one of the ways that the standard allows. Each SDK reads the plain way."""
    end = "\n" if is_plain else rng.choice(["\n", "\r\n", "\r"])
    lines = []
    for frame in frames:
        lines += [": keep-alive", ""] if not is_plain and rng.random() < 0.1 else []
        lines += [f"event: {frame['type']}"] if "type" in frame else []
        data = json.dumps(frame, ensure_ascii=is_plain, indent=None if is_plain or rng.random() < 0.9 else 1)
        lines += [*(rng.choice(["data: ", "data: " if is_plain else "data:"]) + one for one in data.split("\n")), ""]
    return "".join(line + end for line in lines).encode("utf-8" if is_plain or rng.random() < 0.8 else "utf-8-sig")


def _mixed(rng: random.Random, lists: list[list[Frame]]) -> list[Frame]:
    """Merges lists, and keeps the order inside each."""
    sources = [iter(one) for one in lists]
    turns = [source for source, one in zip(sources, lists, strict=True) for _ in one]
    rng.shuffle(turns)
    return [next(source) for source in turns]
