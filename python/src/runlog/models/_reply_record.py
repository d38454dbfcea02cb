"""Turns the provider's HTTP response into the value of a step, and that value into a response for the SDK.

The SDK never reads the provider's response directly. Each host rebuilds it from the step's value, so a replay gives the
SDK the same response. A frame is the JSON of one event of a stream. A stream is stored with its deltas joined.
A "retrieval" is a request that polls for a response which OpenAI computes in the background.
"""

import codecs
import copy
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from .._api_types import JsonObject
from .._errors import describe
from ._background_responses import is_unfinished
from ._failures import SdkResponse, no_reply_error, reported_error, request_ids_in, status_error
from ._live_events import LiveEvents
from ._request_recognition import ModelRequest
from ._sse import EventParser, ServerSentEvent
from ._stream_compaction import SentFrames, packed, unpacked
from ._wire import BrokenStream, Call, WireFormat, objects_in, sum_of

_MAX_ERROR_BYTES = 1 << 20
_REPLY_FIELDS = ("choices", "output", "content", "candidates", "usage", "usageMetadata")  # other JSON has none of these


StoredReply = JsonObject
"""The value of a model's step. Its main fields are:

- `format`: the name of the wire format.
- `headers`: the provider's request ids.
- `body` for a reply without a stream, or `frames` for a joined stream.
- `sent`: the compressed frames as they came, if `frames` cannot rebuild them.
- `echoed`: the fields that the reply has repeated from the request. They are not stored.
- `messageId`: the reply's message in the conversation. It is missing if the reply is kept out of the conversation.
- `callIds`: the ids of the calls in the log, if they differ from those of the provider.
- `askedAt`: how far the conversation had advanced in the request, as a hash of its tool results.
- `signedWith`: for Anthropic, a digest of the request's system prompt and tools.
- `background`: a `BackgroundResponse`.
"""


class ResponseReader:
    """Reads one HTTP response. Its methods raise ModelError."""

    def __init__(self, request: ModelRequest, status: int, headers: Mapping[str, str], live_events: LiveEvents) -> None:
        self.wire = request.wire(request.body, live_events)
        self.wants_more = True
        self.is_new_reply = not request.retrieves
        """Whether to publish the reply and count its tokens. Of the retrievals, only the first finished one is new."""
        # This collects the frames as the provider sends them, with consecutive deltas merged. The SDK gets those.
        self._sent = SentFrames(self.wire.deltas)
        self._request, self._status, self._headers = request, status, headers
        self._is_error = not 200 <= status < 300
        self._events: EventParser | None = None
        self._content = bytearray()  # the body, unless it is a stream of server-sent events

    def feed(self, piece: bytes) -> None:
        """Takes the next bytes of the body."""
        if not self._events:
            self._content += piece
            if self._is_error:
                self.wants_more = len(self._content) < _MAX_ERROR_BYTES
                return
            # Gateways send unreliable content types. So treat the body as JSON if it begins with `{` or `[`.
            if self._content[:1000].lstrip(codecs.BOM_UTF8 + b" \t\r\n")[:1] in b"{[":
                return
            self._begin(has_end=True)
            self._events = EventParser()
            piece = bytes(self._content)  # the parser must also get the bytes that were buffered until now
        with self._reading():
            self._read_events(self._events.feed(piece))

    def has_enough(self) -> bool:
        """Returns whether the outcome is known, also if the connection breaks now."""
        return self._is_error or self.wire.is_over

    def stored(self) -> StoredReply:
        """Returns the value of the step, when the body has ended."""
        if self._is_error:
            raise status_error(self._request, self._status, self._headers, self._content.decode(errors="replace"))
        with self._reading():
            stored = {"format": self.wire.name, "headers": request_ids_in(self._headers), **self._content_to_store()}
            if echoed := self._remove_echoes(stored):
                stored["echoed"] = echoed
            frames = stored.get("frames")
            if frames and self._sent.frames != [*self.wire.replay(frames)]:
                stored["sent"] = packed(self._sent.frames, frames)
            # Fail now if the value cannot be read back. Once it is stored, it would fail on every host.
            response_of(self._request, stored)
            calls_in(self._request, stored)
        return stored

    def tokens(self) -> list[JsonObject]:
        """Returns the usage of the attempt. It is empty if the provider has not begun its reply."""
        try:
            return [*filter(None, map(self._valid_usage, self.wire.tokens()))] if self.is_new_reply else []
        except (AttributeError, TypeError):  # the reply must not be lost because of malformed usage
            return []

    def _valid_usage(self, tokens: JsonObject) -> JsonObject:
        total = tokens.get("totalTokens") or sum_of(tokens["inputTokens"], tokens["outputTokens"])
        counts = {name: n for name, n in (tokens | {"totalTokens": total}).items() if type(n) is int and n >= 0}
        model = tokens["model"] if tokens["model"] and isinstance(tokens["model"], str) else self._request.model
        return {"provider": self.wire.provider, "model": model, **counts} if counts else {}

    def _begin(self, *, has_end: bool) -> None:
        """Decides whether the reply is new. Readers get nothing of one that is not.

        `has_end` is False for a background response that the provider is still computing.
        """
        background = self._request.retrieves
        self.is_new_reply = has_end and not (background and background.get("hasEnded"))
        if not self.is_new_reply:
            self.wire.live_events = LiveEvents()  # without an attempt, it publishes nothing
        elif background:
            background["hasEnded"] = True

    def _content_to_store(self) -> JsonObject:
        """Reads the rest of the response. It returns `body` or `frames`."""
        if self._events:
            if not self.wire.is_over:  # a server can leave out the empty line after the last event
                self._read_events(self._events.feed(b"\n\n"))
        elif isinstance(body := json.loads(self._content.decode("utf-8-sig", "replace")), list):
            # Without `alt=sse`, Gemini sends the frames of its stream as one JSON array.
            for frame in body:
                self._read_frame(frame)
        else:
            with self._reading(is_reply=any(body.get(name) is not None for name in _REPLY_FIELDS)):
                self._begin(has_end=not is_unfinished(self._request.body, body))
                # A retrieval that reports a failure is a valid response, which the program handles. So do not raise.
                self.wire.read_body(body if self._request.retrieves else self._checked(body))
            return {"body": body}
        if not self.wire.is_complete():
            raise no_reply_error(self._request, "the reply of the provider has ended before it was complete")
        # `joined` is the compact form of the stream, from which `wire.replay` can make frames again.
        return {"frames": self.wire.joined()}

    def _remove_echoes(self, stored: JsonObject) -> list[str]:
        """Empties the fields that the reply repeats from the request, and returns their names."""
        # `wire.echoes` names these fields. Only OpenAI's Responses API has any, such as `instructions` and `tools`.
        echo = _echo_in(stored) if self.wire.echoes else {}
        names = [name for name in self.wire.echoes if name in echo and name in self._request.body]
        _set_echoes([echo, *(frame.get("response") for frame in self._sent.frames)], names, {})
        return names

    def _read_events(self, events: Iterable[ServerSentEvent]) -> None:
        for name, data in events:
            if data.startswith("[DONE]"):  # some servers keep the stream open after that
                # `[DONE]` completes the reply only in a format that ends with such an event.
                self.wire.is_over |= self.wire.last_event is not None
                self.wants_more = False
            elif self.wants_more and name != "ping" and data.strip():
                frame = json.loads(data)
                # Give an error event the form `{"error": …}`, in which `_checked` recognizes it.
                if name == "error" and not (isinstance(frame, dict) and frame.get("error")):
                    frame = {"error": frame}
                if not isinstance(frame, dict):
                    continue
                if self.wire.has_event_names and name:
                    frame.setdefault("type", name)
                self._read_frame(frame)

    def _read_frame(self, frame: JsonObject) -> None:
        self._sent.add(self._checked(frame))
        self.wire.read_frame(frame)

    def _checked(self, frame: JsonObject) -> JsonObject:
        """Returns the frame, or raises if the provider reports an error in it."""
        if error := self.wire.error_in(frame):
            raise reported_error(self._request, self._headers, error)
        return frame

    @contextmanager
    def _reading(self, *, is_reply: bool = True) -> Iterator[None]:
        """Turns parse errors into a ModelError.

        A body that is cut off or is not a reply is retried. A complete reply in a form that this code cannot read is
        not, because a retry would cost the same and fail again.
        """
        try:
            yield
        except (ValueError, TypeError, LookupError, AttributeError, RecursionError) as error:
            if is_reply and not isinstance(error, json.JSONDecodeError | BrokenStream):
                reason = f"runlog cannot read this reply in the format {self.wire.name} ({describe(error)})"
                raise no_reply_error(self._request, reason, is_transient=False) from None
            reason = f"the reply is cut off, or is not in the format {self.wire.name} ({describe(error)})"
            raise no_reply_error(self._request, reason) from None


def response_of(request: ModelRequest, stored: StoredReply) -> SdkResponse:
    """Returns the HTTP response for the value of a step."""
    wire = request.wire(request.body)
    stored = copy.deepcopy(stored)  # `_set_echoes` changes it
    joined = stored.get("frames")
    sent = stored.get("sent")
    stream: list[JsonObject] = []
    if joined:
        stream = unpacked(sent, joined) if sent else [*wire.replay(joined)]
    responses = [stored.get("body"), *(frame.get("response") for frame in stream)]
    _set_echoes(responses, stored.get("echoed", []), request.body)
    # This JSON is ASCII. The SDK of Google would split a line at U+2028.
    if "body" in stored or request.wants_array:
        kind = "application/json"
        text = json.dumps(stored.get("body", stream))
    else:
        kind = "text/event-stream; charset=utf-8"
        text = "".join(_event_of(frame, has_name=wire.has_event_names) for frame in stream)
        text += f"data: {wire.last_event}\n\n" if wire.last_event else ""
    return SdkResponse(200, stored["headers"] | {"content-type": kind}, text.encode())


def wire_of(request: ModelRequest, stored: StoredReply) -> WireFormat:
    """Reads the value of a step."""
    return _read(request.wire(request.body), stored)


def calls_in(request: ModelRequest, stored: StoredReply) -> list[Call]:
    """Returns the calls in the value of a step, with the ids that they have in the log."""
    return [call._replace(id=id) for id, call in sent_calls_in(request.wire(request.body), stored)]


def sent_calls_in(wire: WireFormat, stored: StoredReply) -> list[tuple[Any, Call]]:
    """Returns pairs of a call's id in the log and the call with the provider's id. `wire` must be a new one."""
    calls = _read(wire, stored).calls()
    ids = stored.get("callIds") or [call.id for call in calls]
    return [(id, call._replace(name=str(call.name or "unnamed"))) for call, id in zip(calls, ids, strict=True)]


def _read(wire: WireFormat, stored: StoredReply) -> WireFormat:
    if "body" in stored:
        wire.read_body(stored["body"])
    for frame in wire.replay(stored["frames"]) if "frames" in stored else ():
        wire.read_frame(frame)
    return wire


def _set_echoes(responses: list[Any], names: list[str], values: JsonObject) -> None:
    """Sets the fields that a response repeats from its request. Empty `values` set them to None."""
    for response in objects_in(responses):
        response |= {name: values.get(name) for name in names if name in response}


def _echo_in(stored: JsonObject) -> Any:
    return stored.get("body") or stored["frames"][0]["response"]


def _event_of(frame: JsonObject, *, has_name: bool) -> str:
    name = f"event: {frame['type']}\n" if has_name and "type" in frame else ""
    return f"{name}data: {json.dumps(frame)}\n\n"
