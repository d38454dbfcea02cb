"""Keeps Pydantic AI's own history in a private list, and adds what only the transcript has.

The list has the messages, and then a *mark* that says how much of the transcript they cover:

    {"seen": "u7", "summary": null, "runId": "r9", "invocation": 1, "deferred": ["call-3"], "unapproved": []}

That is the user message `seen`, and all that follows it up to the next one. A chat without a whole list, or with a
newer summary, begins with the whole transcript.
"""

from collections.abc import Collection, Sequence
from itertools import dropwhile, takewhile
from typing import Any

from ag_ui.core import Message
from pydantic import TypeAdapter
from pydantic_ai import ModelMessage, ModelMessagesTypeAdapter, ModelResponse, TextPart
from pydantic_ai.messages import sanitize_messages
from pydantic_ai.ui.ag_ui import AGUIAdapter

import runlog

type Shown = dict[str, Any]
"""A message of the transcript."""

_AG_UI_MESSAGES = TypeAdapter(list[Message])


class History:
    """The history of one call of `invoke`."""

    def __init__(self, saved: runlog.PrivateList, transcript: list[Shown], run_id: str) -> None:
        self._saved = saved
        user_ids = [message["id"] for message in transcript if message["role"] == "user"]
        summary = next((one["id"] for one in transcript if (one.get("metadata") or {}).get("runlog.summary")), None)
        *items, mark = saved.items or [{}]
        is_of_this_run = mark.get("runId") == run_id
        self.invocation: int = mark["invocation"] + 1 if is_of_this_run else 1
        """Counts the calls of `invoke` in the run."""
        seen = user_ids[-1] if user_ids else None
        self._mark = {"seen": seen, "summary": summary, "runId": run_id, "invocation": self.invocation}

        self.messages: list[ModelMessage]
        self.deferred: set[str]
        """The calls whose results come from outside, as from the frontend."""
        self.unapproved: set[str] = {*mark.get("unapproved", ())}
        """The calls of the last reply that have asked for an approval, and have not got it."""
        # By the id of each message from the list: that message, which keeps its id in use, and its item.
        self._loaded: dict[int, tuple[ModelMessage, Any]] = {}
        if mark and mark["summary"] == summary and (is_of_this_run or not saved.is_partial):
            loaded = ModelMessagesTypeAdapter.validate_python(items)
            self._loaded = {id(message): (message, item) for message, item in zip(loaded, items, strict=True)}
            self.messages = _caught_up(loaded, transcript, mark["seen"])
            self.deferred = {*mark["deferred"]}
        else:
            self.messages = load(transcript)
            self.deferred = {call["id"] for message in transcript for call in message.get("toolCalls") or ()}

    def save(self, messages: Sequence[ModelMessage]) -> None:
        """Also gives the messages to a second `invoke` in this run."""
        self._save_items(_items_of(messages))

    def save_progress(self, messages: Sequence[ModelMessage]) -> None:
        """Like `save`, in case the run is lost. It converts only the messages that are not from the list.

        So it can miss what a hook has changed in place. The `save` at the end of the turn has that.
        """
        new_items = iter(_items_of([message for message in messages if id(message) not in self._loaded]))
        items = [found[1] if (found := self._loaded.get(id(message))) else next(new_items) for message in messages]
        try:
            self._save_items(items)
        except (TypeError, ValueError):  # a hook has put an object into a value that a message shares with its item
            self.save(messages)

    def _save_items(self, items: list[Any]) -> None:
        calls = {"deferred": sorted(self.deferred), "unapproved": sorted(self.unapproved)}
        self._saved.items = [*items, self._mark | calls]
        self._saved.save(self._saved.items)


def _items_of(messages: Sequence[ModelMessage]) -> list[Any]:
    # A prompt has the aliases of a tool's result.
    items: list[Any] = ModelMessagesTypeAdapter.dump_python([*messages], mode="json", by_alias=True)
    return items


def load(messages: list[Shown]) -> list[ModelMessage]:
    """Converts messages of the transcript, and trusts them no more than Pydantic AI's own route does."""
    call_ids = {call["id"] for message in messages for call in message.get("toolCalls") or ()}
    usable = [message for message in messages if _is_usable(message, call_ids)]
    loaded = AGUIAdapter.load_messages(_AG_UI_MESSAGES.validate_python(usable))
    for message in loaded:
        message.metadata = None  # it has only the message's id, of which the next call would warn
    return sanitize_messages(loaded, resolved_tool_call_ids=call_ids)


def _is_usable(message: Shown, call_ids: Collection[str]) -> bool:
    """A provider rejects reasoning without its signature. `_open_calls.py` takes the results of earlier calls."""
    if message["role"] == "tool":
        return message["toolCallId"] in call_ids
    return message["role"] not in ("reasoning", "activity")


def _caught_up(history: list[ModelMessage], transcript: list[Shown], seen: str | None) -> list[ModelMessage]:
    after_seen = [*takewhile(lambda message: message["id"] != seen, reversed(transcript))][::-1]
    later = [*dropwhile(lambda message: message["role"] != "user", after_seen)]
    covered = after_seen[: len(after_seen) - len(later)]

    # A model's step that fails or is stopped leaves no reply, or an empty one.
    while history and isinstance(last := history[-1], ModelResponse) and last.state == "interrupted" and not later:
        history.pop()
    if later and covered and (text := _plain_text_of(covered[-1])) and not _ends_with_reply(history):
        history.append(ModelResponse([TextPart(text)], state="interrupted"))
    return history + load(later)


def _plain_text_of(message: Shown) -> str | None:
    return message.get("content") if message["role"] == "assistant" and not message.get("toolCalls") else None


def _ends_with_reply(history: list[ModelMessage]) -> bool:
    return bool(history) and isinstance(history[-1], ModelResponse) and bool(history[-1].parts)
