"""The base class for the request and reply formats of model APIs.

The durable transport understands four APIs: Chat Completions, OpenAI's Responses, Anthropic's Messages and Gemini. Each
has a subclass of `ApiFormat`, which translates between the provider's JSON and the types in this file.

A frame is the JSON of one event of a streamed reply.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar, NamedTuple

from .._api_types import JsonObject
from ._live_events import LiveEvents
from ._providers._built_in_tools_and_sources import ReplyExtra
from ._stream_compaction import DeltaPatterns


class ToolCall(NamedTuple):
    """A tool call in a model's reply."""

    id: str | None
    name: str
    arguments: str
    """JSON text, unless the model has failed to write that."""


class SentCall(NamedTuple):
    """A tool call as a later request repeats it."""

    id: str | None
    name: object
    arguments: object
    """As JSON text, or parsed."""


class UserMessage(NamedTuple):
    """A message of the user in a request."""

    texts: list[str]


class ModelMessage(NamedTuple):
    """An earlier reply of the model in a request."""

    calls: list[SentCall]


class ToolResult(NamedTuple):
    """The result of a tool call in a request. Step records have a hash of this tuple, so its order must stay."""

    id: str | None
    content: Any
    """A text or a list of parts, in the form of the provider."""
    has_failed: bool = False
    name: object = None
    """The name of the tool. Only Gemini's results have it."""


ConversationEntry = UserMessage | ModelMessage | ToolResult


class Turn(NamedTuple):
    """How far the conversation in a request has come. Step names have a hash of this tuple."""

    texts: list[str]
    """The id of the reply that the request continues, if any, and the texts of the last user message."""
    result_count: int
    """The number of tool results after that message."""


class BrokenStream(ValueError):
    """Frames are missing, or belong to another reply."""


@dataclass
class ApiFormat(ABC):
    """Reads one request and its reply.

    The caller passes the reply to `read_frame` or `read_body`, which send its text to `live_events` at once. The
    methods after those two describe the reply that has been read.
    """

    name: ClassVar[str]
    """Names the format in step records and error messages, such as "chat"."""
    provider: ClassVar[str]
    """Names the provider in the token usage, such as "openai"."""
    delta_patterns: ClassVar[DeltaPatterns]
    """Describes the deltas of a stream, so that consecutive ones can be merged for the step record."""
    has_event_names: ClassVar[bool] = False
    """Whether each server-sent event has an `event:` line with the frame's type."""
    end_marker: ClassVar[str | None] = None
    """The data of an event that follows the last frame, such as `[DONE]`."""
    echoed_fields: ClassVar[tuple[str, ...]] = ()
    """The fields of a request that its reply repeats. The step record omits them."""

    request: JsonObject
    live_events: LiveEvents = field(default_factory=LiveEvents)
    is_over: bool = False
    """Whether the provider has said that no frame follows."""

    @abstractmethod
    def __post_init__(self) -> None:
        """Begins an empty reply."""

    @abstractmethod
    def conversation(self) -> Iterator[ConversationEntry]:
        """Yields the conversation in the request."""

    def previous_reply_ids(self) -> list[str]:
        """Returns the id of the reply that the request continues, if the provider keeps the conversation."""
        return []

    def current_turn(self) -> Turn:
        """Returns how far the conversation in the request has come."""
        user_texts: list[str] = []
        result_count = 0
        for entry in self.conversation():
            if isinstance(entry, ToolResult):
                result_count += 1
            elif isinstance(entry, UserMessage):
                user_texts = entry.texts
                result_count = 0
        return Turn([*self.previous_reply_ids(), *user_texts], result_count)

    def error_in(self, frame: JsonObject) -> Any:
        """Returns the error that a frame or a body reports in spite of the status 200."""
        return frame.get("error")

    @abstractmethod
    def read_frame(self, frame: JsonObject) -> None:
        """Reads the next frame of a stream."""

    @abstractmethod
    def read_body(self, body: JsonObject) -> None:
        """Reads a reply without a stream."""

    def is_complete(self) -> bool:
        """Returns whether the stream may end here."""
        return self.is_over

    @abstractmethod
    def merged_frames(self) -> list[JsonObject]:
        """Returns the whole stream with its deltas merged, for the step record."""

    @abstractmethod
    def generate_stream(self, merged_frames: list[JsonObject]) -> Iterator[JsonObject]:
        """Splits the result of `merged_frames` into a stream again."""

    @abstractmethod
    def tool_calls(self) -> list[ToolCall]:
        """Returns the reply's calls of the program's tools."""

    @abstractmethod
    def extras(self) -> Iterator[ReplyExtra]:
        """Yields the reply's calls of the provider's built-in tools, their results, its sources and its files."""

    def extras_so_far(self) -> Iterator[ReplyExtra]:
        """Like `extras`, for a stream that has not ended."""
        return self.extras()

    @abstractmethod
    def usage_reports(self) -> list[JsonObject]:
        """Returns what the provider has reported so far. `_usage/_entries.py` describes the reports.

        There are several if the provider has called models several times for the reply, as for a compaction.
        """

    def has_final_counts(self) -> bool:
        """Returns whether no later frame of the stream could change `usage_reports`."""
        return self.is_complete()

    def read_counts_of_failure(self, frame: JsonObject) -> None:  # noqa: B027
        """Reads the counts in a frame or a body that reports an error."""
