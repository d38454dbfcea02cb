"""The value that the step of a model call stores, and the functions that read tool calls and extras from it.

JavaScript writes the same value, and nodes read it, so it must stay stable. A frame is the JSON of one event of a
stream. "Extras" are the built-in tool calls, cited sources and files of a reply.
"""

from typing import Any, NamedTuple

from .._api_types import JsonObject
from ._api_format import ApiFormat, ToolCall
from ._providers._built_in_tools_and_sources import ReplyExtra, combine_extras
from ._request_recognition import ModelRequest

StoredReply = JsonObject
"""The value of a model's step. Its main fields are:

- `format`: the name of the API's format.
- `headers`: the provider's request ids.
- `body` for a reply without a stream, or `frames` for a stream, with its deltas merged.
- `sent`: the compressed frames as they came, if they cannot be generated from `frames`.
- `echoed`: the fields that the reply has repeated from the request. They are not stored.
- `messageId`: the reply's message in the conversation. It is missing if the reply is kept out of the conversation.
- `callIds`: the ids of the tool calls in the log, if they differ from those of the provider.
- `askedAt`: how far the conversation had advanced in the request, as a hash of its tool results.
- `signedWith`: for Anthropic, a digest of the request's system prompt and tools.
- `background`: for a response that OpenAI computes in the background, its state (see `BackgroundResponse`).
"""


class StoredCall(NamedTuple):
    """A tool call in a stored reply."""

    log_id: Any
    call: ToolCall
    """With the provider's id, which the provider's SDK sees."""


def calls_in(request: ModelRequest, stored: StoredReply) -> list[ToolCall]:
    """Returns the tool calls of a stored reply, with the ids that they have in the log."""
    return [call._replace(id=log_id) for log_id, call in stored_calls_in(request.new_reader(), stored)]


def stored_calls_in(new_reader: ApiFormat, stored: StoredReply) -> list[StoredCall]:
    """Returns the tool calls of a stored reply, each with both its ids.

    `new_reader` is a parser for the reply's format that has read nothing yet. The reply is fed into it.
    """
    calls = _read_into(new_reader, stored).tool_calls()
    log_ids = stored.get("callIds") or [call.id for call in calls]
    return [
        StoredCall(log_id, call._replace(name=str(call.name or "unnamed")))
        for call, log_id in zip(calls, log_ids, strict=True)
    ]


def extras_of(request: ModelRequest, stored: StoredReply) -> list[ReplyExtra]:
    """Returns the extras of a stored reply."""
    return combine_extras(_read_into(request.new_reader(), stored).extras())


def _read_into(reader: ApiFormat, stored: StoredReply) -> ApiFormat:
    if "body" in stored:
        reader.read_body(stored["body"])
    if "frames" in stored:
        for frame in reader.generate_stream(stored["frames"]):
            reader.read_frame(frame)
    return reader
