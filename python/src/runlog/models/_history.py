"""The conversation of a run, in the form that an SDK takes."""

import json
import mimetypes
import re
from collections.abc import Iterator
from typing import Any, Literal, get_args

from .._attachments import read_rejected
from .._cluster._nodes import thread_path
from .._earlier_records import EarlierRecords
from .._errors import RunlogError
from .._events import Json
from .._run import Run
from .._steps._execution import Execution
from ._earlier_calls import EarlierCalls, take_results
from ._originals import with_originals
from ._prompt_forms import PROMPT_FORMS
from ._thinking import EarlierThinking, is_as_signed, without_thinking
from ._wire import texts_of

Format = Literal["openai", "responses", "anthropic", "gemini"]

_MAX_CHARS = 10_000_000  # the most that a node gives
_DATA_URL = re.compile(r"data:([^;,]*)[^,]*;base64,(.*)", re.DOTALL)


async def history_for(
    run: Run[Any], format: Format, *, model: str | None = None, max_chars: int = _MAX_CHARS, thinking: bool = True
) -> dict[str, Any]:
    """Returns the conversation up to the user's message, as members of a request. Each host gets the same.

    - `openai`: the `messages` of Chat Completions.
    - `responses`: the `input` of Responses.
    - `anthropic`: `messages`, and `system` if the conversation has instructions.
    - `gemini`: `contents`, and a `config` with `system_instruction` if the conversation has instructions.

    Each call of a tool has a result. A note replaces an attachment that `model` has rejected, or without it any model.
    With `max_chars`, the oldest messages are left out. An answer without text and calls always is.

    The calls of earlier runs have the results that this run has given them so far. `max_chars` does not count those.
    If the run's answer to a question is `False`, `{"approved": False}` or a cancel, that call gets the result
    `{"status":"denied"}`.

    `model` is the model that you will ask, as your requests name it. It gets its own answers back as it has sent them:
    with ids, signatures, reasoning, phases, compaction and the provider's own tools. Gemini and DeepSeek need that.
    `max_chars` does not count these. OpenAI's reasoning is kept only if it has `encrypted_content`, because a reference
    can expire.

    The thinking of Anthropic is left out if the messages before it differ from those that were sent. The transport
    drops it if the system prompt or the tools have changed, except from requests that are signed for AWS. Set
    `thinking=False` if you change the history.
    """
    if format not in get_args(Format):
        raise ValueError(f"the format of a history is one of {get_args(Format)}, not {format!r}")
    if not isinstance(run, Run):
        raise TypeError(f"history_for takes the argument of an agent, not {type(run).__name__}")
    if model is not None and not (isinstance(model, str) and model):
        raise TypeError(f"model must be the name of a model, not {model!r}")
    export = "anthropic" if format == "anthropic" else "openai"
    envelope = await run._on_host(_read_export(run._execution, export, max_chars))
    messages: list[Json] = envelope["messages"]
    if rejected := await run._on_host(read_rejected(run._execution, run.messages, model)):
        messages = rejected.with_notes(messages, is_export=True)
    history, form = _in_form(format, messages, envelope.get("system")), PROMPT_FORMS[format]
    if model:
        restoring = with_originals(history[form.member], form, model, run.messages, EarlierRecords(run._execution))
        history[form.member] = await run._on_host(restoring)
    if format == "anthropic" and not (thinking and is_as_signed(history["messages"], run.messages)):
        history["messages"] = without_thinking(history["messages"])
    elif format == "anthropic":
        run._execution.shared(EarlierThinking).expect(run.messages)
    return history


async def _read_export(execution: Execution, format: str, max_chars: int) -> Json:
    nodes, hold, end = execution.nodes, execution.hold, await execution.shared(EarlierCalls).settle()
    path = thread_path(hold.thread_id, "/envelope")
    envelope = await nodes.read(path, {"head": hold.first_run_id, "at": 1, "format": format, "maxChars": max_chars})
    if "offset" not in envelope:  # the node has ignored `at`, so a new host would get the run's own answers
        raise RunlogError("upgrade_pending", "history_for needs a newer version of runlog on the nodes")
    if envelope["omitted"] and all(one["role"] in ("system", "developer") for one in envelope["messages"]):
        raise ValueError(f"max_chars must be large enough for the newest message, not {max_chars}")
    if end:
        query = {"head": end["runId"], "at": end["at"], "format": format, "maxChars": _MAX_CHARS}
        take_results(envelope["messages"], (await nodes.read(path, query))["messages"])
    return envelope


def _in_form(format: Format, messages: list[Json], system: str | None) -> Json:
    if format == "responses":
        return {"input": [item for message in messages for item in _items_of(message)]}
    if format == "gemini":
        return _for_gemini(messages)
    return {"messages": messages} | ({"system": system} if system else {})


def _items_of(message: Json) -> Iterator[Json]:
    content = message.get("content")
    if message["role"] == "tool":
        yield {"type": "function_call_output", "call_id": message["tool_call_id"], "output": content}
    elif content:
        yield {"role": message["role"], "content": content if isinstance(content, str) else [*map(_input_of, content)]}
    for call in message.get("tool_calls", ()):
        yield {"type": "function_call", "call_id": call["id"], **call["function"]}


def _input_of(part: Json) -> Json:
    match part["type"]:
        case "text":
            return {"type": "input_text", "text": part["text"]}
        case "image_url":
            return {"type": "input_image", "image_url": part["image_url"]["url"], "detail": "auto"}
        case "file":
            return {"type": "input_file", **part["file"]}
    return {"type": "input_text", "text": "[audio, which this API does not take]"}


def _for_gemini(messages: list[Json]) -> Json:
    """The results for the calls of one answer must be in one message."""
    instructions: list[str] = []
    contents: list[Json] = []
    names: dict[str, str] = {}  # of the tools, by the id of their call
    previous = None
    for message in messages:
        role, content = message["role"], message.get("content")
        if role in ("system", "developer"):
            instructions += texts_of(content)
            continue
        parts: list[Json]
        if role == "tool":
            parts = [{"functionResponse": {"name": names[message["tool_call_id"]], "response": {"result": content}}}]
        else:
            parts = [{"text": content}] if isinstance(content, str) else [*map(_part_of, content or ())]
        for call in message.get("tool_calls", ()):
            name = names[call["id"]] = call["function"]["name"]
            parts.append({"functionCall": {"name": name, "args": json.loads(call["function"]["arguments"])}})
        if role != previous:
            contents.append({"role": "model" if role == "assistant" else "user", "parts": []})
        contents[-1]["parts"] += parts
        previous = role
    config = {"system_instruction": "\n\n".join(instructions)}
    return {"contents": contents, "config": config} if instructions else {"contents": contents}


def _part_of(part: Json) -> Json:
    match part["type"]:
        case "text":
            return {"text": part["text"]}
        case "input_audio":
            audio = part["input_audio"]
            return {"inlineData": {"mimeType": f"audio/{audio['format']}", "data": audio["data"]}}
        case "image_url":
            url, otherwise = part["image_url"]["url"], "image/jpeg"
        case _ if "file_data" in part["file"]:
            url, otherwise = part["file"]["file_data"], "application/pdf"
        case _:
            return {"text": "[a file that only OpenAI can read]"}
    if found := _DATA_URL.fullmatch(url):
        return {"inlineData": {"mimeType": found[1] or otherwise, "data": found[2]}}
    return {"fileData": {"fileUri": url, "mimeType": mimetypes.guess_type(url.partition("?")[0])[0] or otherwise}}
