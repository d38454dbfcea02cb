"""Reads a RunAgentInput. It comes from a browser, so nothing in it is trusted."""

from dataclasses import dataclass
from typing import Any, Self

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import SUMMARY, object_in

# A frontend may not write instructions, or activities such as a summary.
_ROLES = ("user", "assistant", "reasoning", "tool")
_MESSAGE_FIELDS = ("id", "role", "name", "content", "toolCalls", "toolCallId", "error", "encryptedValue", "metadata")
_MARKS_OF_NODES = (SUMMARY, "runlog.envelope")
_FOR_THE_AGENT = ("state", "tools", "context", "forwardedProps")


def rejection(status: int, code: str, detail: str) -> RunlogError:
    """Returns an error that the route sends to the browser."""
    return RunlogError(code, detail, {"status": status, "ofRoute": True})


@dataclass(frozen=True)
class PostedInput:
    """What a frontend has sent."""

    thread_id: str
    run_id: str
    """The frontend's own ids, which its events must have."""
    messages: list[JsonObject]
    resume: list[JsonObject]
    fields: JsonObject
    """The rest of the run's input."""

    @classmethod
    def parse(cls, input: Any) -> Self:
        """Takes the pydantic model or its JSON."""
        if hasattr(input, "model_dump"):
            input = input.model_dump(mode="json", by_alias=True, exclude_unset=True)
        if not isinstance(input, dict):
            raise rejection(422, "invalid_input", "The body is no RunAgentInput.")
        messages = _objects_with(input.get("messages"), "id", "role")
        for message in messages:
            _objects_with(message.get("toolCalls"), "id")
            _objects_with([message] if message["role"] == "tool" else [], "toolCallId")
        return cls(
            thread_id=str(input.get("threadId", "")),
            run_id=str(input.get("runId", "")),
            messages=[_without_extras(message) for message in messages if message["role"] in _ROLES],
            resume=_objects_with(input.get("resume"), "interruptId", "status"),
            fields={name: input[name] for name in _FOR_THE_AGENT if input.get(name) is not None},
        )

    @property
    def earlier(self) -> list[JsonObject]:
        """The messages before `sending`."""
        end = max((at + 1 for at, message in enumerate(self.messages) if message["role"] != "user"), default=0)
        return self.messages[:end]

    @property
    def sending(self) -> list[JsonObject]:
        """The user messages at the end of the list."""
        return self.messages[len(self.earlier) :]


def _objects_with(items: object, *names: str) -> list[JsonObject]:
    def is_valid(item: object) -> bool:
        return isinstance(item, dict) and all(isinstance(item.get(name), str) for name in names)

    if items is None:
        return []
    if not (isinstance(items, list) and all(map(is_valid, items))):
        raise rejection(422, "invalid_input", f"The body has a list whose items lack {' or '.join(names)}.")
    return items


def _without_extras(message: JsonObject) -> JsonObject:
    metadata = {name: value for name, value in object_in(message, "metadata").items() if name not in _MARKS_OF_NODES}
    fields = message | {"metadata": metadata or None}
    return {name: fields[name] for name in _MESSAGE_FIELDS if fields.get(name) is not None}
