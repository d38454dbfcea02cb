"""Stores what a request sends to a model beside the conversation: instructions, names of tools, and settings.

The same code reads the requests of all providers and frameworks.
"""

import hashlib
import json
import re
from typing import Any

from .._api_types import JsonObject
from .._events import dicts_in, step_record

# With these limits, a record fits into one append.
_INSTRUCTION_CHARS = 100_000
_SETTING_CHARS = 4000
_MAX_TOOLS = 500
_NAME_CHARS = 128

# The fields of a request that are stored, without case and "_". Others can have messages, keys, or ids of one call.
_SETTING = re.compile(
    "model|temperature|topp|topk|seed|n|stop|stopsequences|maxtokens|maxoutputtokens|maxcompletiontokens"
    "|presencepenalty|frequencypenalty|toolchoice|toolconfig|paralleltoolcalls|responseformat|text|verbosity"
    "|outputconfig|reasoning|reasoningeffort|thinking|servicetier|truncation|generationconfig|safetysettings"
)
_SECRET_NAME = re.compile("auth|secret|password|credential|header|cookie|mcp|(?:key|token)$", re.IGNORECASE)


def instructions_record(step: str, request: JsonObject, stored: set[str]) -> JsonObject:
    """Returns the step record for a request, and adds the digest of its instructions to `stored`.

    `stored` has the digests of the instructions that the run has stored. For those, the record has only the digest.
    """
    instructions = _instructions_in(request)
    digest = hashlib.sha256(json.dumps(instructions).encode()).hexdigest()[:32]
    is_new = digest not in stored
    stored.add(digest)
    # The field `told` marks a record with instructions, and names the step that has sent them.
    return step_record({"told": step, "digest": digest, **(instructions if is_new else {})})


def _instructions_in(request: JsonObject) -> JsonObject:
    return {
        "instructions": _shortened("\n\n".join(_system_texts_in(request)), _INSTRUCTION_CHARS),
        "tools": _tool_names_in(request),
        "settings": _settings_in(request),
    }


def _system_texts_in(request: JsonObject) -> list[str]:
    """Each provider has its own field names. Instructions are in a field of the request, or in system messages."""
    fields = [request.get(name) for name in ("instructions", "system", "systemInstruction", "system_instruction")]
    conversation = dicts_in(request.get("messages"), request.get("input"))
    system_messages = [message for message in conversation if message.get("role") in ("system", "developer")]
    return _texts_in([*fields, *system_messages])


def _tool_names_in(request: JsonObject) -> list[str]:
    names = []
    for tool in dicts_in(request.get("tools"), request.get("functions")):
        names += _names_of(tool)
    return [str(name)[:_NAME_CHARS] for name in names[:_MAX_TOOLS]]


def _settings_in(request: JsonObject) -> JsonObject:
    settings = {name: value for name, value in request.items() if _SETTING.fullmatch(name.replace("_", "").lower())}
    return {name: _storable(value) for name, value in settings.items() if value is not None}


def _texts_in(value: object) -> list[str]:
    """Returns the texts in a string, a message, a content part, or a list of these."""
    if isinstance(value, dict):
        return _texts_in(value.get("text") or value.get("content") or value.get("parts"))
    if isinstance(value, list):
        return [text for item in value for text in _texts_in(item)]
    return [value] if value and isinstance(value, str) else []


def _names_of(tool: JsonObject) -> list[object]:
    """Returns the names in one entry of `tools`.

    A provider's built-in tool may have no name. Its type counts instead, or else its key, as in `{"googleSearch": {}}`.
    """
    # Gemini lists several functions in one entry.
    if inner := dicts_in(tool.get("functionDeclarations"), tool.get("function_declarations")):
        return [function.get("name") for function in inner]
    # The name is in a nested object, or in the entry itself.
    owners = dicts_in([tool.get("function"), tool.get("custom"), tool])
    name = next((owner["name"] for owner in owners if owner.get("name")), tool.get("type"))
    return [name] if name else [*tool]


def _storable(setting: object) -> Any:
    """Returns a setting as JSON, without secrets and with a limited size."""
    try:
        text = json.dumps(setting, default=_plain, allow_nan=False)
    except (TypeError, ValueError):
        return "[not JSON]"  # the call must not fail because of its record
    value = json.loads(text, object_hook=_redacted)
    return value if len(text) <= _SETTING_CHARS else _shortened(json.dumps(value), _SETTING_CHARS)


def _plain(value: Any) -> object:
    """Replaces an object that is not JSON. Its `str` could contain an API key or a memory address."""
    if isinstance(value, type):
        return value.__name__
    return value.model_dump(exclude_none=True) if hasattr(value, "model_dump") else type(value).__name__


def _redacted(fields: JsonObject) -> JsonObject:
    return {name: "[redacted]" if _SECRET_NAME.search(name) else value for name, value in fields.items()}


def _shortened(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[:limit]}…"
