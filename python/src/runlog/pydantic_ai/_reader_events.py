"""Gives readers what Pydantic AI's own AG-UI route would send to a frontend.

The library converts its events, and so hides private tools and metadata. It hands them over in two streams:

- Inside the step of a model, the reply comes live. A new host skips that step.
- The stream of the agent has that reply again, and all other events. It is the same on each host.
"""

from collections import Counter
from collections.abc import AsyncIterable, AsyncIterator
from typing import Any

from pydantic_ai import (
    AgentStreamEvent,
    CustomEvent,
    DeferredToolRequestsEvent,
    FinalResultEvent,
    PartDeltaEvent,
    PartEndEvent,
    PartStartEvent,
    ToolReturnPart,
)
from pydantic_ai.messages import EnqueuedMessagesEvent, ModelResponseRejectedEvent, ToolResultEvent
from pydantic_ai.ui.ag_ui import AGUIEventStream

import runlog

type Event = dict[str, Any]

_OF_A_REPLY = PartStartEvent | PartDeltaEvent | PartEndEvent | FinalResultEvent
_FOR_READERS = CustomEvent | DeferredToolRequestsEvent | EnqueuedMessagesEvent | ModelResponseRejectedEvent
_MARK_BY_OUTCOME = {"failed": "failed", "retried": "failed", "denied": "denied", "interrupted": "interrupted"}


class LiveReply:
    """Streams one reply inside its step."""

    def __init__(self, step: runlog.Step) -> None:
        self._step, self._converter = step, AGUIEventStream[Any, Any]()
        self._calls: dict[str, tuple[str, list[str]]] = {}  # the name and the pieces of the arguments
        self.call_ids: list[str] = []
        """The tool calls that readers get."""

    async def show(self, native: AgentStreamEvent) -> None:
        """Hands an event of the model to the step."""
        for event in await _converted(self._converter, native):
            match event:
                case {"type": "TEXT_MESSAGE_CONTENT", "delta": delta}:
                    self._step.text(delta)
                case {"type": "REASONING_MESSAGE_CONTENT", "delta": delta}:
                    self._step.reasoning(delta)
                case {"type": "TOOL_CALL_START", "toolCallId": id, "toolCallName": name}:
                    self._calls[id] = name, []
                case {"type": "TOOL_CALL_ARGS", "toolCallId": id, "delta": delta}:
                    self._calls[id][1].append(delta)
                case {"type": "TOOL_CALL_RESULT", "toolCallId": id}:  # of a provider's own tool
                    self._store_call(id)
                    self._step.emit(event)

    def finish(self) -> None:
        """Adds the remaining calls. The pieces of parallel calls can follow the end of their part."""
        for id in [*self._calls]:
            self._store_call(id)

    def _store_call(self, id: str) -> None:
        if call := self._calls.pop(id, None):
            self._step.tool_call(id, call[0], "".join(call[1]))
            self.call_ids.append(id)


class ReaderEvents:
    """Publishes the stream of the agent, apart from the replies that readers have got live."""

    def __init__(self, run: runlog.Run[Any], key_prefix: str, open_calls: set[str]) -> None:
        self._run, self._key_prefix = run, key_prefix
        self._converter = AGUIEventStream[Any, Any]()
        self._uses: Counter[str] = Counter()
        self._is_reply_shown = False
        self.open_calls = open_calls
        """The ids of the tool calls that readers have got, and that wait for their result."""

    def note_live_reply(self, call_ids: list[str]) -> None:
        """Is called when a model's step has ended whose reply was live."""
        self._is_reply_shown = True
        self.open_calls.update(call_ids)

    async def publish(self, stream: AsyncIterable[AgentStreamEvent]) -> AsyncIterator[AgentStreamEvent]:
        """Passes on the events of one node of the agent's graph."""
        reply: list[Event] = []
        async for native in stream:
            events = await _converted(self._converter, native)
            if isinstance(native, _OF_A_REPLY):
                reply += events
            elif isinstance(native, ToolResultEvent):
                await self._publish_result(native, events)
            elif isinstance(native, _FOR_READERS):
                # Parallel tools have no fixed order, so each counts its own events.
                await self._emit(f"event {getattr(native, 'tool_call_id', None)}", events)
            yield native
        if not self._is_reply_shown:  # a hook has made the reply, or filters the stream
            await self._emit("reply", _with_joined_deltas(reply))
        self._is_reply_shown = False

    async def _publish_result(self, native: ToolResultEvent, events: list[Event]) -> None:
        call_id = native.part.tool_call_id
        mark = _MARK_BY_OUTCOME.get(native.part.outcome if isinstance(native.part, ToolReturnPart) else "retried")
        if call_id not in self.open_calls:
            events = [event for event in events if event["type"] != "TOOL_CALL_RESULT"]
        elif mark:
            events = [one | {"metadata": {mark: True}} if one["type"] == "TOOL_CALL_RESULT" else one for one in events]
        self.open_calls.discard(call_id)
        await self._emit(f"result {call_id}", events)

    async def _emit(self, subject: str, events: list[Event]) -> None:
        self._uses[subject] += 1
        self.open_calls.update(event["toolCallId"] for event in events if event["type"] == "TOOL_CALL_START")
        if events:
            await self._run.emit(f"{self._key_prefix} {subject} {self._uses[subject]}", *events)


async def _converted(converter: AGUIEventStream[Any, Any], native: AgentStreamEvent) -> list[Event]:
    """Encrypted values only serve a history that the frontend keeps. `transform_stream` would swallow exceptions."""
    return [
        event.model_dump(mode="json", by_alias=True, exclude_none=True, exclude={"timestamp"})
        async for event in converter.handle_event(native)
        if event.type != "REASONING_ENCRYPTED_VALUE"
    ]


def _with_joined_deltas(events: list[Event]) -> list[Event]:
    """One append has a limited number of events."""
    joined: list[Event] = []
    for event in events:
        if joined and "delta" in event and joined[-1] | {"delta": event["delta"]} == event:
            joined[-1]["delta"] += event["delta"]
        else:
            joined.append(event)
    return joined
