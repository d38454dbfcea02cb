"""Keeps the session in a private list, and adds what only the transcript has.

The list has the state with which the session has begun, the events, and then a *mark*:

    {"seen": "u7", "summary": null, "runId": "r9", "invocation": 1, "finished": {"call-3": {"cart": ["soil"]}}}

The events cover the transcript up to the user message `seen`, and all that follows it up to the next one. `finished`
has the changes of the state that the run's tools have made. After a Stop, their events can be missing.
"""

import json
from itertools import dropwhile, takewhile
from typing import Any

from google.adk import Event
from google.adk.sessions import State
from google.genai.types import Content, Part
from pydantic_core import PydanticSerializationError, to_jsonable_python

import runlog

from ._reader_events import text_of
from ._transcript import events_of, parts_of


class History:
    """The session as one call of `invoke` finds and continues it."""

    def __init__(self, saved: runlog.PrivateList, run: runlog.Run[Any], root_name: str) -> None:
        self._saved, self._root_name = saved, root_name
        transcript: list[Any] = run.messages
        is_of_this_run = bool(saved.items) and saved.items[-1].get("runId") == run.run_id
        is_usable = bool(saved.items) and (is_of_this_run or not saved.is_partial)
        first_state, *items, mark = saved.items if is_usable else ({}, {})
        self.first_state: dict[str, Any] = first_state
        self.events = [Event.model_validate_json(json.dumps(item)) for item in items]
        self._items: list[Any] = items
        self.invocation: int = mark["invocation"] + 1 if is_of_this_run else 1
        """Counts the calls of `invoke` in the run."""
        self.finished_before: dict[str, dict[str, Any]] = mark.get("finished", {})

        summary = next((one["id"] for one in transcript if (one.get("metadata") or {}).get("runlog.summary")), None)
        seen = mark.get("seen")
        if summary != mark.get("summary"):
            self.first_state, self._root_name = self.state(), self._last_agent()
            self.events, seen = [], None
        after_seen = [*takewhile(lambda message: message["id"] != seen, reversed(transcript))][::-1]
        later = [*dropwhile(lambda message: message["role"] != "user", after_seen)] if seen else after_seen
        self._covered = after_seen[: len(after_seen) - len(later)]
        # The result of an earlier call can stand behind a new message.
        asked = [*takewhile(lambda message: message["role"] in ("user", "tool"), reversed(later))]
        self._asked = [message for message in reversed(asked) if message["role"] == "user"]
        self._foreign = [message for message in later if not any(message is one for one in self._asked)]

        parts = [part for message in self._asked for part in parts_of(message)]
        self.question = Content(role="user", parts=parts) if parts else None
        """The user's new messages. They are one message for ADK, so that its plugins check them all."""
        self.has_gone_on = any(message["role"] == "user" for message in self._foreign)
        """Whether the chat has had turns with another agent since."""
        seen = next((message["id"] for message in reversed(self._foreign) if message["role"] == "user"), seen)
        self._mark: dict[str, Any] = {"seen": seen, "summary": summary, "runId": run.run_id, "finished": {}}

    @property
    def ends_with_reply(self) -> bool:
        """Whether the model has nothing to reply to."""
        return next((event.content.role for event in reversed(self.events) if event.content), "model") == "model"

    def state(self) -> dict[str, Any]:
        """Returns the state after all events."""
        changes = (change for event in self.events for change in event.actions.state_delta.items())
        return self.first_state | dict(changes)

    def catch_up(self) -> None:
        """Adds the text of a reply that was stopped, and the turns of other agents. Call it after changing events."""
        if self._asked or self._foreign:
            self.events += self._stopped_reply()
        self.events += events_of(self._foreign, self._last_agent())
        self._items = [*map(_item_of, self.events)]
        self.save()

    def note_question(self) -> None:
        """From the next save on, later turns leave the question to the session."""
        if self._asked:
            self._mark["seen"] = self._asked[-1]["id"]

    def note_finished(self, call_id: str, state_delta: dict[str, Any]) -> bool:
        """Returns whether the tool has changed anything that lasts."""
        if lasting := json_of_state(state_delta):
            self._mark["finished"] = self._mark["finished"] | {call_id: lasting}
        return bool(lasting)

    def append(self, event: Event) -> None:
        """Keeps a copy, because the agent can still change the values of its state."""
        self._items.append(item := _item_of(event))
        self.events.append(Event.model_validate_json(json.dumps(item)))

    def save(self) -> None:
        """Also gives the session to a second `invoke` in this run."""
        self._saved.items = [self.first_state, *self._items, self._mark | {"invocation": self.invocation}]
        self._saved.save(self._saved.items)

    def _stopped_reply(self) -> list[Event]:
        replies = [message for message in self._covered if message["role"] == "assistant"]
        text = replies[-1].get("content") if replies else None
        turn = takewhile(lambda event: not is_question(event), reversed(self.events))
        if not text or text in "".join(text_of(event.content) for event in reversed([*turn])):
            return []
        return [Event(author=self._last_agent(), content=Content(role="model", parts=[Part(text=text)]))]

    def _last_agent(self) -> str:
        """ADK gives the next message to the author of the last event."""
        agents = (one.actions.transfer_to_agent or one.author for one in reversed(self.events) if one.author != "user")
        return next(agents, self._root_name)


def is_question(event: Event) -> bool:
    """Returns whether an event is a message of the user, and not a decision or the input of a workflow's node."""
    is_message = event.author == "user" and bool(event.content)
    return is_message and not (event.get_function_responses() or event.node_info.path)


def json_of_state(state: dict[str, Any]) -> dict[str, Any]:
    """Returns the values that outlast a turn, as a database keeps them. ADK would store the `repr` of an object."""
    found = {}
    for key, value in state.items():
        try:
            if not key.startswith(State.TEMP_PREFIX):
                found[key] = to_jsonable_python(value, bytes_mode="base64", by_alias=False)
        except PydanticSerializationError as error:
            raise TypeError(f"The state {key} has no JSON form, so the next turn would lack it. Store data") from error
    return found


def _item_of(event: Event) -> Any:
    return event.model_dump(mode="json", exclude_none=True)
