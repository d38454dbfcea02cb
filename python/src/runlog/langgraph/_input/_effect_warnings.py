"""Tells the model that a tool call without a real result may have taken effect.

A tool pays, and the user presses Stop. The call gets the result `{"status":"interrupted","reason":"cancelled"}`, which
sounds like "not paid". So the graph's message gets a further sentence. Readers get the result without it.

The input of a turn has the sentence already. Any other message is replaced in the list of a checkpoint, which is also
the list that the next node gets. That covers `durable_tools`, `run.tool` and a rollback. A result that a reply follows
stays as it is, so old chats keep their prompts.
"""

from collections.abc import Iterable
from typing import Any

from langchain_core.messages import AIMessage, ToolMessage

from ..._events import CANCELLED, INTERRUPTED, TIMED_OUT
from ..._prompt_sanitizing import CUT_OFF_RESULTS, with_effect_warning
from .._message_lookup import field_of
from .._private_api import TASKS

# A call without any result can also have waited for an approval, so `_missing_tool_results.py` decides on that one.
_AFTER_BEGIN = (INTERRUPTED, CANCELLED, TIMED_OUT)
_PLAIN_BY_WARNED = {with_effect_warning(result): result for result in CUT_OFF_RESULTS}


def add_warnings(values: dict[str, Any], channels: Iterable[str]) -> None:
    """Changes the lists in some channels of a checkpoint in place."""
    changed = [channel for channel in channels if _add_after_last_reply(values.get(channel))]
    for send in values.get(TASKS, ()) if changed else ():  # a `Send` has got its own list before this checkpoint
        _add_after_last_reply(field_of(send.arg, "messages"))


def without_warning(content: Any) -> Any:
    """Returns the content of a result as readers have it."""
    return _PLAIN_BY_WARNED.get(content, content) if isinstance(content, str) else content


def with_warning(message: Any) -> Any:
    """Returns a copy with the warning if a message needs it. An outer graph can share the object."""
    if isinstance(message, ToolMessage) and message.content in _AFTER_BEGIN:
        return message.model_copy(update={"content": with_effect_warning(message.text)})
    # A reducer that only appends leaves a dictionary as it is.
    if isinstance(message, dict) and "tool_call_id" in message and message.get("content") in _AFTER_BEGIN:
        return message | {"content": with_effect_warning(message["content"])}
    return message


def _add_after_last_reply(messages: Any) -> bool:
    has_changed = False
    for index in reversed(range(len(messages))) if isinstance(messages, list) else ():
        if isinstance(messages[index], AIMessage):
            break
        if (warned := with_warning(messages[index])) is not messages[index]:
            messages[index], has_changed = warned, True
    return has_changed
