"""Reads the stream of a model, and finds out whether its reply is complete.

A broken stream must not be stored as a reply. With Chat Completions, the SDK can report `response.completed` even if
the connection ended early. So this module also watches the raw chunks, through a monkey patch.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from agents import Model, ModelBehaviorError, ModelResponse
from agents.items import TResponseOutputItem

from .._api_types import JsonObject
from .._breaks import is_broken_stream
from ._call_usage import CallUsage
from ._chunk_reader_patch import chunk_reader
from ._private_api import turn_decision
from ._reply_codec import reply_value, turn_of
from ._response_span import with_provider_reply

# Errors inside a stream that are worth a retry. Without a stream, the provider's client would retry them itself.
_TRANSIENT_CODES = ("server_error", "rate_limit_exceeded")


class ModelStream:
    """Collects the reply from the events of a model."""

    def __init__(self, model: Model, usage: CallUsage) -> None:
        self._name = name_of_model(model)
        self._usage = usage
        self.end: Any = None
        """The event with the whole reply. A token limit can have cut that reply off."""
        self.is_broken = False
        """Whether the stream has failed in such a way that a retry without a stream can succeed."""
        self.finished_items: list[TResponseOutputItem] = []
        """The items so far. Some providers leave the output of the last event empty."""
        self._has_begun = False  # whether the stream has started
        self._awaits_last_chunk = False  # whether a stream of Chat Completions has started, and not ended properly

    async def read(self, events: AsyncIterator[Any], on_event: Callable[[Any], None]) -> JsonObject:
        """Passes each event on, and returns the value of the step. It raises if the reply is not whole."""
        token = chunk_reader.set(self._add_chunk)
        try:
            async for event in events:
                self._add(event)
                on_event(event)
        except Exception as error:
            # With OpenAI's own address, the SDK raises for a stream of Chat Completions that lacks its last chunk.
            is_cut_off = self._awaits_last_chunk and isinstance(error, ModelBehaviorError)
            has_broken = is_cut_off or is_broken_stream(error, has_begun=self._has_begun)
            # Ignore a stream that breaks after the event with the whole reply, because nothing is missing then.
            if not (self.end and has_broken):
                self.is_broken |= has_broken
                raise
        finally:
            chunk_reader.reset(token)
        if self.end is None:
            self.is_broken = True
            raise ModelBehaviorError("the model's stream ended before its reply was complete")
        response = self.end.response
        model, output = getattr(response, "model", ""), response.output or self.finished_items
        # A model can also say whether the agent's turn ends. `turn_of` stores that in the value, too.
        return reply_value(response.id, model, output, response.usage) | turn_of(turn_decision(self.end))

    async def read_whole(self, call: Awaitable[ModelResponse]) -> JsonObject:
        """Awaits a call without a stream, and returns the value of the step."""
        response, provider_reply = await with_provider_reply(call)
        self._usage.add_response(response, provider_reply)
        return reply_value(response.response_id, self._name, response.output, response.usage) | turn_of(response)

    def _add(self, event: Any) -> None:
        """Records the usage, the items and the end of the reply from an event. It raises for an error event."""
        self._has_begun = True
        self._usage.add_event(event)
        if event.type == "response.output_item.done":
            self.finished_items.append(event.item)
        elif event.type in ("response.completed", "response.incomplete") and not self._awaits_last_chunk:
            self.end = event
        elif event.type in ("response.failed", "error"):
            error = event if event.type == "error" else event.response.error
            self.is_broken = getattr(error, "code", None) in _TRANSIENT_CODES
            reason = event.message if event.type == "error" else error
            raise ModelBehaviorError(f"the model's reply ended with {event.type}: {reason}")

    def _add_chunk(self, chunk: Any) -> None:
        """Tracks whether the last chunk of Chat Completions has arrived. None announces the start of the stream.

        The last chunk has a `finish_reason`. Some providers send none, but end with a chunk that has only the usage.
        """
        self._usage.add_chunk(chunk)
        if chunk is None:
            self._has_begun = self._awaits_last_chunk = True
        elif chunk.choices:
            if any(choice.finish_reason for choice in chunk.choices):
                self._awaits_last_chunk = False
        elif getattr(chunk, "usage", None):
            self._awaits_last_chunk = False


def name_of_model(model: Model | str | None) -> str:
    """Returns an empty text if the model does not tell its name."""
    name = getattr(model, "model", model)
    return name if isinstance(name, str) else ""
