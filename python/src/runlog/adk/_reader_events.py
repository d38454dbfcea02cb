"""Gives readers the replies and the results of tools, but nothing that a callback or a plugin has replaced.

A reply that nothing can change comes live, inside its step. All else comes from the events of the session.
"""

import json
import uuid
from collections import Counter
from typing import Any

from google.adk import Event
from google.adk.models.llm_response import LlmResponse
from google.genai.types import Content, FunctionCall
from pydantic_core import to_json

import runlog

type ReaderEvent = dict[str, Any]

_TOOL_FAILED = "The tool failed."


class LiveReply:
    """Streams one reply inside its step."""

    def __init__(self, step: runlog.Step) -> None:
        self._step = step
        self._streamed = {True: "", False: ""}  # reasoning and text, since the last whole response

    def show(self, response: LlmResponse) -> None:
        """A whole response repeats the partial ones before it."""
        for is_thought, write in ((True, self._step.reasoning), (False, self._step.text)):
            if not (text := text_of(response.content, is_thought=is_thought)):
                continue
            streamed = self._streamed[is_thought]
            self._streamed[is_thought] = streamed + text if response.partial else ""
            if new := text if response.partial else text[len(streamed) :]:
                write(new)
        for call in () if response.partial else response.get_function_calls():
            self._step.tool_call(str(call.id), str(call.name), _arguments_of(call))


class ReaderEvents:
    """Publishes the events of the session, apart from the replies that readers have got live."""

    def __init__(self, run: runlog.Run[Any], key_prefix: str) -> None:
        self._run, self._key_prefix = run, key_prefix
        self._uses: Counter[str] = Counter()
        self._failed_agents: set[str] = set()
        self._published_early: set[str] = set()
        self.live_replies: list[Content] = []
        self.failed_calls: set[str] = set()
        """The calls whose result may have the text of an exception."""
        self.denied_calls: set[str] = set()

    async def publish(self, event: Event, decided: set[str]) -> None:
        """`decided` has the calls that no longer wait for a confirmation."""
        if event.error_code and not event.content:
            self._failed_agents.add(event.author)
        if event.author == "user" or not event.content:
            return
        if results := event.get_function_responses():
            waiting = event.actions.requested_tool_confirmations.keys() - decided
            for result in (result for result in results if result.id not in waiting):
                if result.name in self._failed_agents:  # ADK makes the exception of a sub-agent its result
                    self._failed_agents.remove(result.name)
                    self.failed_calls.add(str(result.id))
                if result.id not in self._published_early:
                    await self.publish_result(str(result.id), result.response or {})
                self._published_early.discard(str(result.id))  # a model can use an id again
        if any(event.content is reply for reply in self.live_replies):
            return
        if events := _events_of_reply(event):
            await self._emit(f"reply {event.branch} {event.author}", events)  # parallel agents have no fixed order

    async def publish_result(self, call_id: str, response: dict[str, Any]) -> None:
        """ADK wraps a result that is no dict. Readers get it as the tool has returned it."""
        value = response["result"] if response.keys() == {"result"} else response
        content = value if isinstance(value, str) else to_json(value, bytes_mode="base64").decode()
        event: ReaderEvent = {"type": "TOOL_CALL_RESULT", "messageId": str(uuid.uuid4()), "toolCallId": call_id}
        if call_id in self.failed_calls:
            event |= {"content": _TOOL_FAILED, "metadata": {"failed": True}}
        else:
            event |= {"content": content} | ({"metadata": {"denied": True}} if call_id in self.denied_calls else {})
        self.failed_calls.discard(call_id)
        self.denied_calls.discard(call_id)
        self._published_early.add(call_id)
        await self._emit(f"result {call_id}", [event])

    async def _emit(self, subject: str, events: list[ReaderEvent]) -> None:
        self._uses[subject] += 1
        await self._run.emit(f"{self._key_prefix} {subject} {self._uses[subject]}", *events)


def text_of(content: Content | None, *, is_thought: bool = False) -> str:
    """Returns the text or the reasoning of a message."""
    parts = content.parts or [] if content else []
    return "".join(part.text for part in parts if part.text and bool(part.thought) == is_thought)


def _arguments_of(call: FunctionCall) -> str:
    return json.dumps(call.args or {}, ensure_ascii=False)


def _events_of_reply(event: Event) -> list[ReaderEvent]:
    events: list[ReaderEvent] = []
    for kind, role in (("REASONING_MESSAGE_", "reasoning"), ("TEXT_MESSAGE_", "assistant")):
        if text := text_of(event.content, is_thought=role == "reasoning"):
            id = {"messageId": event.id if role == "assistant" else f"{event.id}-reasoning"}
            start, content, end = (f"{kind}{name}" for name in ("START", "CONTENT", "END"))
            events += [
                {"type": start, **id, "role": role},
                {"type": content, **id, "delta": text},
                {"type": end, **id},
            ]
    for call in event.get_function_calls():
        if not str(call.name).startswith("adk_"):  # ADK's own requests to a client
            id = {"toolCallId": str(call.id)}
            events += [
                {"type": "TOOL_CALL_START", **id, "toolCallName": call.name, "parentMessageId": event.id},
                {"type": "TOOL_CALL_ARGS", **id, "delta": _arguments_of(call)},
                {"type": "TOOL_CALL_END", **id},
            ]
    return events
