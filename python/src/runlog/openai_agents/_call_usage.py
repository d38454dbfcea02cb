"""Records the usage of one attempt at a model call, from what the SDK passes on.

A stream has the provider's own reply: the events of Responses, or the raw chunks of Chat Completions. A reply without a
stream has the SDK's counts, and only `_response_span.py` can find its model and its tier. Without these, it gets the
prices of the request, and a count that makes the cost incomplete. A router may have let another model reply.
"""

from types import TracebackType
from typing import Any

from agents import ModelResponse

from .._api_types import JsonObject
from .._breaks import has_reached_no_model
from .._events import object_in
from .._usage._entries import Requested, without_filled_zeros
from .._usage._model_calls import ModelCall
from .._usage._provider_reports import chat_report, responses_report, with_surplus_as_output

_LAST_EVENTS = ("response.completed", "response.incomplete", "response.failed")
_FIELDS_OF_REPLY = ("model", "service_tier", "usage", "tool_usage")


def requested_by(model: str, settings: Any, prompt: Any) -> Requested:
    """Takes the name of the model, and the arguments `model_settings` and `input` of its call."""
    extra = {name: getattr(settings, name, None) for name in ("extra_args", "extra_body")}
    return Requested(None, model, object_in(extra, "extra_args") | object_in(extra, "extra_body") | {"input": prompt})


class CallUsage:
    """Ends the call when its final counts arrive, and otherwise at the exit of this context manager."""

    def __init__(self, call: ModelCall) -> None:
        self._call = call
        self._has_begun = False
        self._response: Any = None  # of the latest event that has one
        self._items: list[Any] = []
        self._chat: JsonObject | None = None  # the model, the tier and the usage in the chunks of Chat Completions
        self._has_chat_ended = False

    def add_chunk(self, chunk: Any) -> None:
        """Takes a raw chunk of Chat Completions. None announces the start of the stream."""
        self._has_begun = True
        if chunk is None or self._chat is None:
            self._chat = {}
            return
        self._chat |= {name: value for name in ("model", "service_tier") if (value := getattr(chunk, name, None))}
        self._has_chat_ended |= any(choice.finish_reason for choice in chunk.choices or ())
        if usage := getattr(chunk, "usage", None):
            self._chat["usage"] = _json_of(usage)
            self._has_chat_ended |= not chunk.choices
            if not self._has_chat_ended:
                self._call.count_early([self._report()])

    def add_event(self, event: Any) -> None:
        """Takes an event of the model's stream."""
        self._has_begun = True
        if event.type == "response.output_item.done":
            self._items.append(event.item)
        elif event.type == "response.created" or event.type in _LAST_EVENTS:
            self._response = event.response
        if event.type in _LAST_EVENTS:
            # The SDK makes `response.completed` out of any end of a stream of Chat Completions.
            has_whole_reply = self._has_chat_ended if self._chat is not None else event.type != "response.failed"
            has_counts = self._chat is None and getattr(event.response, "usage", None) is not None
            self._call.end([self._report()], is_final=has_whole_reply or has_counts)

    def add_response(self, response: ModelResponse, provider_reply: Any) -> None:
        """Takes a reply that came as a whole, and the provider's form of it or None."""
        usage = {name: _json_of(value) for name, value in vars(response.usage).items()}
        reply = {name: _json_of(getattr(provider_reply, name, None)) for name in _FIELDS_OF_REPLY}
        reply |= {"usage": usage, "output": [_tool_fields_of(item) for item in response.output]}
        report = without_filled_zeros(responses_report(reply), has_output=bool(response.output))
        if provider_reply is None:
            report["repliesOfUnknownModel"] = 1
        is_chat = response.response_id is None
        self._call.end([with_surplus_as_output(report) if is_chat else report], is_final=True)

    def __enter__(self) -> "CallUsage":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if error and not self._has_begun and has_reached_no_model(error):
            self._call.end_as_free()
        else:
            self._call.end([self._report()], is_final=self._has_chat_ended and "usage" in (self._chat or ()))

    def _report(self) -> JsonObject:
        if self._chat is not None:
            return chat_report(self._chat)
        response = {name: _json_of(getattr(self._response, name, None)) for name in _FIELDS_OF_REPLY}
        items = getattr(self._response, "output", None) or self._items
        report = responses_report(response | {"output": [_tool_fields_of(item) for item in items]})
        return without_filled_zeros(report, has_output=bool(items))


def _tool_fields_of(item: Any) -> JsonObject:
    return {name: _json_of(getattr(item, name, None)) for name in ("type", "status", "action")}


def _json_of(value: Any) -> Any:
    """The SDKs do not check the types of what a provider sends, and pydantic would warn of a wrong one."""
    return value.model_dump(warnings=False) if hasattr(value, "model_dump") else value
