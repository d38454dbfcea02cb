"""The base class for wire formats, and its helpers. A wire format is the JSON dialect of a provider's API.

A subclass reads the conversation in a request, and the reply in a response. A frame is the JSON of one event of a
stream. To store a stream, the subclass joins its frames into a few. `replay` splits those into a stream again.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, ClassVar, NamedTuple

from .._api_types import JsonObject
from ._live_events import LiveEvents
from ._stream_compaction import DeltaPatterns


class Call(NamedTuple):
    """The model wants the agent to run a tool."""

    id: str | None
    name: str
    arguments: str


class BrokenStream(ValueError):
    """Frames are missing, or belong to another reply."""


class SentCall(NamedTuple):
    """A call as a later request repeats it."""

    id: str | None
    name: object
    arguments: object
    """As JSON text, or parsed."""


class SentReply(NamedTuple):
    """A message or an item of the model in a request."""

    calls: list[SentCall]


class Result(NamedTuple):
    """The result of a tool call, as a request has it."""

    id: str | None
    content: Any
    """A text or a list of parts, in the form of the provider."""
    has_failed: bool = False
    name: object = None


Input = list[str] | SentReply | Result
"""An entry of the conversation in a request. A list has the texts of a user message."""


@dataclass
class WireFormat(ABC):
    """Reads one reply in one format. It publishes the reply while it streams, and joins its deltas."""

    name: ClassVar[str]
    provider: ClassVar[str]
    deltas: ClassVar[DeltaPatterns]
    has_event_names: ClassVar[bool] = False
    last_event: ClassVar[str | None] = None
    """The data of an event that follows the last frame."""
    echoes: ClassVar[tuple[str, ...]] = ()
    """The fields of a request that its reply repeats. A stream has them in `response`."""

    request: JsonObject
    live_events: LiveEvents = field(default_factory=LiveEvents)
    is_over: bool = False
    """Whether the provider has said that no frame follows."""

    @abstractmethod
    def __post_init__(self) -> None:
        """Begins an empty reply."""

    def turn(self) -> tuple[list[str], int]:
        """Returns the texts of the user's last message, and the number of results after it."""
        user_texts, results = list[str](), 0
        for input in self.inputs():
            if isinstance(input, Result):
                results += 1
            elif isinstance(input, list):
                user_texts, results = input, 0
        return [*self.continued(), *user_texts], results

    def continued(self) -> list[str]:
        """Returns the id of the reply that the request continues, if any."""
        return []

    @abstractmethod
    def inputs(self) -> Iterator[Input]:
        """Yields the conversation in the request."""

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
    def joined(self) -> list[JsonObject]:
        """Returns the complete stream in its stored form."""

    @abstractmethod
    def replay(self, joined: list[JsonObject]) -> Iterator[JsonObject]:
        """Rebuilds a stream from the result of `joined`. It is used if the original frames are not stored."""

    @abstractmethod
    def body(self) -> JsonObject:
        """Returns the content of the complete reply, in the form that it has without a stream."""

    @abstractmethod
    def calls(self) -> list[Call]:
        """Returns the calls of the complete reply, without those that the provider has performed itself."""

    @abstractmethod
    def tokens(self) -> list[JsonObject]:
        """Returns the tokens so far for each pass of a model, with the names of AG-UI. Unknown fields are None."""

    def error_in(self, frame: JsonObject) -> Any:
        """Returns the error that a frame or a body reports in spite of the status 200."""
        return frame.get("error")


def texts_of(content: Any) -> list[str]:
    """Returns the texts in the content of a message, which is a string or a list of parts."""
    parts = content if isinstance(content, list) else [content]
    texts = (part.get("text") if isinstance(part, dict) else part for part in parts)
    return [text for text in texts if isinstance(text, str)]


def text_of(content: Any) -> str:
    """Returns the joined texts in the content of a message."""
    return "".join(texts_of(content))


def key_of(name: object, arguments: object) -> str:
    """Returns a fingerprint of a tool call, to match it without an id. 5 equals 5.0, because SDKs convert numbers."""
    with suppress(ValueError):
        arguments = json.loads(arguments if isinstance(arguments, str) else json.dumps(arguments), parse_int=float)
    return json.dumps([name, arguments or {}], sort_keys=True)


def id_in(holder: JsonObject, name: str) -> str | None:
    """Returns the id of a call, if a part of a request has one."""
    value = holder.get(name)
    return value if isinstance(value, str) and value else None


def objects_in(values: Any) -> list[JsonObject]:
    """Returns the objects in a value or a list. It ignores the rest, because validation is the provider's job."""
    return [value for value in (values if isinstance(values, list) else [values]) if isinstance(value, dict)]


def update(joined: JsonObject, frame: JsonObject) -> None:
    """Merges a frame into `joined`. An empty value overwrites nothing, because providers send those as filler."""
    joined.update({name: value for name, value in frame.items() if value or joined.get(name) is None})


def without(value: JsonObject, *names: str) -> JsonObject:
    """Returns a copy of an object that lacks some fields."""
    return {name: item for name, item in value.items() if name not in names}


def sum_of(*counts: int | None) -> int | None:
    """Returns the sum of the known counts, or None if none is known."""
    known = [count for count in counts if count is not None]
    return sum(known) if known else None


def openai_tokens(reply: JsonObject, input: str, output: str) -> list[JsonObject]:
    """Implements `WireFormat.tokens` for both APIs of OpenAI. Each has its own words for input and output."""
    usage = reply.get("usage") or (reply.get("x_groq") or {}).get("usage") or {}
    of_input, of_output = (usage.get(f"{side}_tokens_details") or {} for side in (input, output))
    read, written, total = (usage.get(f"{side}_tokens") for side in (input, output, "total"))
    if total and usage.get("prompt_audio_seconds"):  # Mistral counts audio only in the total
        read = total - (written or 0)
    elif total and read is not None:  # other servers do that with reasoning
        written = max(written or 0, total - read)
    cached = (
        of_input.get("cached_tokens"),
        *map(usage.get, ("prompt_cache_hit_tokens", "cached_tokens", "num_cached_tokens")),
    )
    tokens = {
        "model": reply.get("model"),
        "inputTokens": read,
        "outputTokens": written,
        "totalTokens": total,
        "reasoningTokens": of_output.get("reasoning_tokens"),
        "cachedInputTokens": next((count for count in cached if count is not None), None),
        "cacheWriteInputTokens": of_input.get("cache_write_tokens"),
    }
    return [tokens]
