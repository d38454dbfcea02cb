"""Remembers why readers must not get the text of a ToolMessage, also on other hosts and in later runs.

The marks are stored with the hidden messages. So the graph's state stays as it is without runlog.
"""

from typing import Literal

from langchain_core.messages import BaseMessage, ToolMessage

from ..._events import TOOL_FAILED, WITHHELD
from .._channel_messages import Key
from ._failure_replies import MODEL_FAILED, FailureReplies
from ._hidden_messages import HiddenMessages
from ._messages_to_ag_ui import VisibleMessage, visible_form

Mark = Literal["error", "held"]
"""The text was made of a tool's exception, or has yet to pass the hooks of its agent."""


class ResultMarks:
    """The marks of a branch."""

    def __init__(self, hidden: HiddenMessages) -> None:
        self._hidden, self._failures = hidden, FailureReplies(hidden)

    def add(self, result: ToolMessage, mark: Mark) -> None:
        """Marks the text that a result has now."""
        self._hidden.add(visible_form(result)._replace(role=mark))

    def has(self, result: ToolMessage, mark: Mark) -> bool:
        return bool(self._hidden) and visible_form(result)._replace(role=mark) in self._hidden

    def is_error(self, result: ToolMessage) -> bool:
        """Reports whether a text was made of an exception: the tool's, or that of a model inside the tool."""
        return self.has(result, "error") or (bool(self._hidden) and self._failures.has(visible_form(result).text))

    def withhold(self, key: Key) -> None:
        """Marks the message with an id as one that never passes its hooks, whatever its text becomes."""
        self._hidden.add(VisibleMessage("withheld", str(key)))

    def is_withheld(self, result: ToolMessage) -> bool:
        return VisibleMessage("withheld", str(result.id)) in self._hidden

    def stand_in_for(self, message: BaseMessage) -> str | None:
        """Returns what readers get instead of a message in a final state, if they may not see it."""
        if not isinstance(message, ToolMessage):
            return MODEL_FAILED if self._failures.includes(message.id, visible_form(message)) else None
        if self.is_error(message):
            return TOOL_FAILED
        return WITHHELD if self.is_withheld(message) else None
