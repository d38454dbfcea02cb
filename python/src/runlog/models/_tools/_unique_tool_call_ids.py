"""Makes the ids of the tool calls in a new reply unique. Some providers repeat their ids, or give none.

There are two corrections:
- `replace_repeated_ids` changes the reply itself, so the provider's SDK sees the new ids.
- `assign_log_ids` chooses the ids for the run's log, which the SDK does not see.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._tool_call_ids import logged_id, without_suffix
from .._providers._provider_json import objects_in
from .._reply_record import StoredReply, calls_in
from .._request_recognition import ModelRequest
from ._earlier_tool_calls import EarlierCall

_FIELDS_WITH_NESTED_CALLS = ("choices", "message", "delta", "response", "output", "content", "content_block")


class _IdField(NamedTuple):
    """The field `call[name]`, which has the id of a tool call."""

    call: JsonObject
    name: str

    @property
    def value(self) -> Any:
        return self.call.get(self.name)


def replace_repeated_ids(
    request_body: JsonObject, stored: StoredReply, step_key: str, earlier_calls: list[EarlierCall]
) -> None:
    """Changes the id of a tool call in the stored reply if the prompt or the reply already uses that id.

    A history must have unique ids, so the prompts of later runs would otherwise differ from those of this one.
    Nothing changes if the provider keeps the conversation, because it then needs its own ids. Nor does a reply with
    several choices change.
    """
    provider_keeps_conversation = any(map(request_body.get, ("previous_response_id", "conversation", "thread")))
    has_several_choices = request_body.get("n") not in (None, 1)
    if provider_keeps_conversation or has_several_choices:
        return
    used_ids = [field.value for field in _id_fields_in(request_body.get("messages") or request_body.get("input"))]
    # The open tool calls of earlier runs can still get a result, so their ids are in use even if the prompt lacks them.
    # The transcript adds a suffix such as `--2` to a reused id, and the provider knows the id without it.
    used_ids += [without_suffix(call.id) for call in earlier_calls]
    for index, field in enumerate(_id_fields_in(stored.get("body") or stored.get("frames"))):
        if field.value and field.value in used_ids:
            field.call[field.name] = new_call_id(step_key, index)
            stored.pop("sent", None)  # this copy of the original stream has the old id
        used_ids.append(field.value)


def assign_log_ids(request: ModelRequest, stored: StoredReply, used_ids: set[str], step_key: str) -> None:
    """Gives each tool call an id that is unique in the log, and stores the ids as `callIds` if any has changed.

    Gemini sends no ids, and parallel replies can have equal ones.
    """
    provider_ids = [call.id for call in calls_in(request, stored)]
    log_ids = []
    for index, provider_id in enumerate(provider_ids):
        log_id = logged_id(provider_id) if isinstance(provider_id, str) else None  # this shortens a long id
        if not log_id or log_id in used_ids:
            log_id = new_call_id(step_key, index)
        log_ids.append(log_id)
        used_ids.add(log_id)
    if log_ids != provider_ids:
        stored["callIds"] = log_ids


def new_call_id(step_key: str, index: int) -> str:
    """Returns an id that is unique in the thread, and the same in each attempt of the model's step."""
    return f"call_{step_key[:16]}_{index}"


def _id_fields_in(value: object) -> Iterator[_IdField]:
    """Yields the id field of each tool call in the JSON of OpenAI or Anthropic."""
    for entry in objects_in(value):
        if entry.get("type") == "tool_use":
            yield _IdField(entry, "id")
        elif entry.get("type") in ("function_call", "custom_tool_call"):
            yield _IdField(entry, "call_id")
        for call in objects_in(entry.get("tool_calls")):
            yield _IdField(call, "id")
        for name in _FIELDS_WITH_NESTED_CALLS:
            yield from _id_fields_in(entry.get(name))
