"""Reads the HTTP response of a model provider into the value that the step stores (see `StoredReply`).

The body is an error, one JSON value, or a stream of server-sent events. The JSON of such an event is a *frame*.

A stream brings frames with the deltas "Take " and "a coat.". Each goes to `_format`, the parser for the provider's API,
which publishes the text as live events. In the end, the parser merges the frames, and the step stores `frames` with
"Take a coat.". From these, a later host generates a stream for its SDK.
"""

import codecs
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager

from .._api_types import JsonObject
from .._errors import describe
from ._api_format import BrokenStream
from ._background_responses import is_unfinished
from ._failures import no_reply_error, reported_error, request_ids_in, status_error
from ._live_events import LiveEvents
from ._providers._built_in_tools_and_sources import ReplyExtra, combine_extras
from ._providers._sse import EventParser, ServerSentEvent
from ._reply_rebuilding import response_of, set_echoed_fields
from ._reply_record import StoredReply, calls_in
from ._request_recognition import ModelRequest
from ._stream_compaction import CompactedStream
from ._stream_packing import pack_frames

_MAX_ERROR_BYTES = 1 << 20
_REPLY_FIELDS = ("choices", "output", "content", "candidates", "usage", "usageMetadata")  # other JSON has none of these


class ResponseReader:
    """Reads one HTTP response: call `feed` for each piece of the body, and then `finish`. Both raise ModelError."""

    def __init__(self, request: ModelRequest, status: int, headers: Mapping[str, str], live_events: LiveEvents) -> None:
        self.wants_more = True
        """Whether the caller should go on reading the body. It is false after `[DONE]`, or after enough of an error."""
        self.is_new_reply = not request.polled_response
        """Whether to publish the reply and count its tokens.

        OpenAI can compute a response in the background, while the program polls for it. Then only the first request
        that finds it finished has a new reply.
        """
        self.is_error = not 200 <= status < 300
        self.has_streamed_counts = False
        """Whether a frame with token counts has arrived."""
        self._request, self._status, self._headers = request, status, headers
        self._format = request.api_format(request.body, live_events)
        self._original_stream = CompactedStream(self._format.delta_patterns)  # as it came, but with joined deltas
        self._event_parser: EventParser | None = None  # set when the body turns out to be a stream
        self._buffer = bytearray()  # the body until then
        self._has_whole_body = False

    def feed(self, piece: bytes) -> None:
        """Takes the next bytes of the body."""
        if not self._event_parser:
            self._buffer += piece
            if self.is_error:
                self.wants_more = len(self._buffer) < _MAX_ERROR_BYTES
                return
            if _may_be_json(self._buffer):
                return
            # The body is a stream. Only a JSON body can say that a background response is unfinished.
            self._decide_if_new(is_finished=True)
            self._event_parser = EventParser()
            piece = bytes(self._buffer)
        with self._parse_errors_as_model_errors():
            self._read_events(self._event_parser.feed(piece))

    def has_outcome(self) -> bool:
        """Returns whether the outcome is known, also if the connection breaks now."""
        # The parser `is_over` when the provider has said that no frame follows.
        return self.is_error or self._format.is_over

    def finish(self) -> StoredReply:
        """Returns the value of the step, when the body has ended."""
        if self.is_error:
            raise status_error(self._request, self._status, self._headers, self._buffer.decode(errors="replace"))
        with self._parse_errors_as_model_errors():
            stored = {"format": self._format.name, "headers": request_ids_in(self._headers), **self._read_to_end()}
            if echoed := self._clear_echoed_fields(stored):
                stored["echoed"] = echoed
            merged_frames = stored.get("frames")
            # If the generated stream would differ from the original one, store the original, too.
            if merged_frames and self._original_stream.frames != [*self._format.generate_stream(merged_frames)]:
                stored["sent"] = pack_frames(self._original_stream.frames, merged_frames)
            # Fail now if the value cannot be read back. Once it is stored, it would fail on every host.
            response_of(self._request, stored)
            calls_in(self._request, stored)
        return stored

    def extras_so_far(self) -> list[ReplyExtra]:
        """Returns the built-in tool calls, sources and files of a reply that was stopped."""
        return combine_extras(self._format.extras_so_far()) if self.is_new_reply else []

    def usage_reports(self) -> list[JsonObject]:
        """Returns what the provider has reported about the usage so far."""
        return self._format.usage_reports()

    def has_final_counts(self) -> bool:
        """Returns whether the provider has reported all that it will."""
        return self._has_whole_body or self._format.has_final_counts()

    def _decide_if_new(self, *, is_finished: bool) -> None:
        """Sets `is_new_reply`. `is_finished` is False for a background response that is still being computed."""
        # None unless the request is a poll. All polls for one response share this object.
        polled = self._request.polled_response
        self.is_new_reply = is_finished and not (polled and polled.get("hasEnded"))
        if not self.is_new_reply:
            self._format.live_events = LiveEvents()  # with no argument, it publishes nothing
        elif polled:
            polled["hasEnded"] = True  # so a later poll for this response does not count as new

    def _read_to_end(self) -> JsonObject:
        """Reads the rest of the response, and returns the field `body` or `frames` for the step record."""
        if self._event_parser:
            if not self._format.is_over:  # a server can leave out the empty line after the last event
                self._read_events(self._event_parser.feed(b"\n\n"))
        else:
            body = json.loads(self._buffer.decode("utf-8-sig", "replace"))
            if not isinstance(body, list):
                self._read_body(body)
                return {"body": body}
            for frame in body:  # without `alt=sse`, Gemini sends the frames of its stream as one JSON array
                self._read_frame(frame)
        if not self._format.is_complete():
            raise no_reply_error(self._request, "the reply of the provider has ended before it was complete")
        return {"frames": self._format.merged_frames()}

    def _read_body(self, body: JsonObject) -> None:
        is_reply = any(body.get(name) is not None for name in _REPLY_FIELDS)
        with self._parse_errors_as_model_errors(is_reply=is_reply):
            self._decide_if_new(is_finished=not is_unfinished(self._request.body, body))
            if not self._request.polled_response:  # the program itself handles a poll that reports a failure
                self._raise_reported_error(body)
            self._has_whole_body = is_reply
            self._format.read_body(body)

    def _read_events(self, events: Iterable[ServerSentEvent]) -> None:
        for event in events:
            if event.data.startswith("[DONE]"):
                # `[DONE]` ends the reply only in a format that has such a marker. In others, a frame must end it.
                self._format.is_over |= self._format.end_marker is not None
                self.wants_more = False  # some servers keep the stream open
            elif self.wants_more and event.name != "ping" and event.data.strip():
                self._read_event(event)

    def _read_event(self, event: ServerSentEvent) -> None:
        frame = json.loads(event.data)
        if event.name == "error" and not (isinstance(frame, dict) and frame.get("error")):
            frame = {"error": frame}  # the form in which `error_in` recognizes it
        if not isinstance(frame, dict):
            return
        if self._format.has_event_names and event.name:
            frame.setdefault("type", event.name)
        self._read_frame(frame)

    def _read_frame(self, frame: JsonObject) -> None:
        self._raise_reported_error(frame)
        self._original_stream.add(frame)
        self._format.read_frame(frame)
        self.has_streamed_counts |= _has_counts(frame)

    def _raise_reported_error(self, frame: JsonObject) -> None:
        if error := self._format.error_in(frame):
            self._format.read_counts_of_failure(frame)
            raise reported_error(self._request, self._headers, error)

    def _clear_echoed_fields(self, stored: StoredReply) -> list[str]:
        """Empties the fields that the reply repeats from the request, such as `tools`, and returns their names."""
        if not self._format.echoed_fields:
            return []
        response = stored.get("body") or stored["frames"][0]["response"]
        names = [name for name in self._format.echoed_fields if name in response and name in self._request.body]
        set_echoed_fields([response, *(frame.get("response") for frame in self._original_stream.frames)], names, {})
        return names

    @contextmanager
    def _parse_errors_as_model_errors(self, *, is_reply: bool = True) -> Iterator[None]:
        """Turns parse errors into a ModelError.

        A body that is cut off or is not a reply is retried. A complete reply in a form that this code cannot read is
        not, because a retry would cost the same and fail again.
        """
        try:
            yield
        except (ValueError, TypeError, LookupError, AttributeError, RecursionError) as error:
            if is_reply and not isinstance(error, json.JSONDecodeError | BrokenStream):
                reason = f"runlog cannot read this reply in the format {self._format.name} ({describe(error)})"
                raise no_reply_error(self._request, reason, is_transient=False) from None
            reason = f"the reply is cut off, or is not in the format {self._format.name} ({describe(error)})"
            raise no_reply_error(self._request, reason) from None


def _has_counts(frame: JsonObject) -> bool:
    return bool(frame.get("usage") or frame.get("usageMetadata") or frame.get("type") == "message_start")


def _may_be_json(start_of_body: bytearray) -> bool:
    """Returns whether a body is still blank, or begins with `{` or `[`. Gateways send unreliable content types."""
    return start_of_body[:1000].lstrip(codecs.BOM_UTF8 + b" \t\r\n")[:1] in b"{["
