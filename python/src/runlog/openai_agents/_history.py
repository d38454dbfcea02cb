"""Makes the input of a model from the conversation in the log."""

import json
import re
from collections.abc import Iterator
from typing import Any

from agents.models.fake_id import FAKE_RESPONSES_ID

from .._conversation import NOT_ANSWERED, source_of
from .._events import Json
from ._answer import METADATA
from ._outputs import for_the_model


def last_handoff(messages: list[Json]) -> str | None:
    """Returns the name of the agent to which the last handoff has led."""
    names = (_own_metadata(message).get("handoff") for message in reversed(messages) if message["role"] == "tool")
    return next(filter(None, names), None)


def after_call(messages: list[Json], call_id: str) -> list[Json]:
    """Returns the messages after the one with a call. The id is that of the thread's transcript."""
    ids = [(at, call["id"]) for at, message in enumerate(messages) for call in message.get("toolCalls") or ()]
    # A branch can have another addition to an id that was used again, or none.
    found = [at for at, id in ids if id == call_id] or [at for at, id in ids if _sent(id) == _sent(call_id)]
    return messages[found[-1] + 1 :] if found else []


def _sent(call_id: str) -> str:
    return re.sub(r"(--r?\d+)+$", "", call_id)


def input_items(messages: list[Json]) -> list[Any]:
    """Converts AG-UI messages. Each call gets a result, and signed reasoning stands directly before its answer."""
    results = {message["toolCallId"]: message for message in messages if message["role"] == "tool"}
    reasoning: dict[str, list[Json]] = {}  # by the id of the answer
    for message in messages:
        if message["role"] == "reasoning" and (own := _own_metadata(message)):
            signature = {"encrypted_content": message["encryptedValue"]} if message.get("encryptedValue") else {}
            item = {"type": "reasoning", "summary": [], **own, **signature}
            reasoning.setdefault(message["id"].rpartition("-reasoning-")[0], []).append(item)

    items: list[Json] = []
    for message in messages:
        if message["role"] in ("system", "developer", "user"):
            items.append({"role": message["role"], "content": _content(message.get("content") or "")})
        elif message["role"] == "assistant" and (message.get("content") or message.get("toolCalls")):
            items += _answer_items(message, reasoning.get(message["id"], []))
            items += [_result_item(call["id"], results.get(call["id"])) for call in message.get("toolCalls", ())]
    return items


def _answer_items(message: Json, reasoning: list[Json]) -> Iterator[Json]:
    """OpenAI accepts the id of an item only together with its reasoning, and reasoning only with the item's id."""
    yield from reasoning
    if text := message.get("content"):
        own = _own_metadata(message)  # with Chat Completions, only this form stays in one message with the calls
        if own and (reasoning or own.get("id") == FAKE_RESPONSES_ID):
            content = [{"type": "output_text", "text": text, "annotations": []}]
            yield {"type": "message", "role": "assistant", "status": "completed", "content": content, **own}
        else:
            yield {"role": "assistant", "content": text}
    for call in message.get("toolCalls", ()):
        own = {name: value for name, value in _own_metadata(call).items() if reasoning or name != "id"}
        name, arguments = call["function"]["name"], call["function"]["arguments"]
        yield {"type": "function_call", "call_id": call["id"], "name": name, "arguments": arguments or "{}", **own}


def _result_item(call_id: str, result: Json | None) -> Json:
    output: Any = NOT_ANSWERED
    if result and _own_metadata(result).get("parts"):
        output = [{**part, "type": f"input_{part['type']}"} for part in json.loads(result["content"])]
    elif result and _own_metadata(result).get("json"):
        output = for_the_model(json.loads(result["content"]))
    elif result:
        output = _content(result["content"])
    return {"type": "function_call_output", "call_id": call_id, "output": output}


def _content(content: str | list[Json]) -> str | list[Json]:
    return content if isinstance(content, str) else [_part(part) for part in content]


def _part(part: Json) -> Json:
    if part.get("type") == "text":
        return {"type": "input_text", "text": part["text"]}
    kind, source = source_of(part)
    value = source["value"]
    if source["type"] == "data":
        value = f"data:{source.get('mimeType', 'application/octet-stream')};base64,{value}"
    if kind == "image":
        return {"type": "input_image", "detail": "auto", "file_id" if source["type"] == "file" else "image_url": value}
    if source["type"] == "data":
        name = part.get("filename") or (part.get("metadata") or {}).get("filename") or kind
        return {"type": "input_file", "file_data": value, "filename": name}
    return {"type": "input_file", "file_id" if source["type"] == "file" else "file_url": value}


def _own_metadata(message: Json) -> Json:
    return dict((message.get("metadata") or {}).get(METADATA) or {})
