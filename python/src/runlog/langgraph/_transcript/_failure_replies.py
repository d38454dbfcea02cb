"""Gives readers a fixed text for a *failure reply*: one that no model wrote, and that quotes a model call's exception.

`ModelRetryMiddleware` writes such a reply by default. The marks are stored with the hidden messages. So other hosts and
later runs know them, and the graph's state stays as it is without runlog.
"""

from collections.abc import Iterable
from typing import Any

from langchain_core.messages import AIMessage

from ..._errors import PublicError
from .._channel_messages import Key
from ._hidden_messages import HiddenMessages
from ._messages_to_ag_ui import VisibleMessage, visible_form

MODEL_FAILED = "The model call failed."


def quotes_any(text: str, errors: Iterable[BaseException]) -> bool:
    """Reports whether a text has the message of an exception that readers may not see."""
    private = (error for error in errors if not isinstance(error, PublicError) and str(error).strip())
    return any(str(error) in text or repr(error) in text for error in private)


class FailureReplies:
    """The failure replies of a branch."""

    def __init__(self, hidden: HiddenMessages) -> None:
        self._hidden = hidden

    def add(self, text: str) -> None:
        self._hidden.add(VisibleMessage("failure", text.strip()))

    def has(self, text: str) -> bool:
        """Also finds the text in a copy, such as the result of a tool that has asked an inner agent."""
        return VisibleMessage("failure", text.strip()) in self._hidden

    def add_edited(self, key: Key) -> None:
        """Marks the message with an id, whatever its text becomes. An edit can keep any part of the exception."""
        self._hidden.add(VisibleMessage("edited failure", str(key)))

    def includes(self, key: Key | None, visible: VisibleMessage) -> bool:
        if visible.role != "assistant" or not visible.text:
            return False
        return self.has(visible.text) or VisibleMessage("edited failure", str(key)) in self._hidden

    def for_readers(self, key: Key | None, visible: VisibleMessage) -> VisibleMessage:
        return visible._replace(text=MODEL_FAILED) if self.includes(key, visible) else visible

    def as_published(self, message: Any) -> Any:
        """Returns an item of a graph's state with the text that the transcript has for it."""
        is_failure = (
            self._hidden and isinstance(message, AIMessage) and self.includes(message.id, visible_form(message))
        )
        return message.model_copy(update={"content": MODEL_FAILED}) if is_failure else message
