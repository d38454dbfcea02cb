"""Removes the calls of Claude's own tools that can no longer get a result from a graph's messages.

Claude can call its search together with a tool of the app. The search then gets its result in the next reply. If a user
message comes first, Anthropic rejects each later prompt that has the open call.

The reply is replaced in the list of a checkpoint, which is also the list that the next node gets. A state update would
not work, because a reducer may only append. The text and the app's calls stay the same, so readers get no correction.
"""

from typing import Any

from langchain_core.messages import AIMessage

from ..._events import dicts_in
from .._message_lookup import field_of
from .._private_api import TASKS

_CALLS = ("server_tool_use", "mcp_tool_use")
_STANDARD_CALL = "server_tool_call"  # LangChain's type for these, with `output_version="v1"`
_THINKING = ("thinking", "redacted_thinking", "reasoning")


class OpenProviderCalls:
    """Searches the messages of a graph once for each new user message, and not at each checkpoint."""

    def __init__(self) -> None:
        self._searched: dict[str, tuple[int, object]] = {}  # by namespace: the last user message, with its index

    def remove(self, namespace: str, values: dict[str, Any]) -> bool:
        """Changes the lists in the values of a checkpoint in place. It returns whether `messages` has changed."""
        messages = values.get("messages")
        if not isinstance(messages, list) or not (end := _last_user_index(messages)):
            return False
        searched_end, searched_message = self._searched.get(namespace, (0, None))
        if searched_end == end and searched_message is messages[end]:
            return False
        self._searched[namespace] = end, messages[end]
        if not _remove_before(end, messages):
            return False
        for send in values.get(TASKS, ()):  # a `Send` has got its own list before this checkpoint
            if isinstance(sent := field_of(send.arg, "messages"), list):
                _remove_before(_last_user_index(sent), sent)
        return True


def _last_user_index(messages: list[Any]) -> int:
    """Returns 0 if there is no user message."""
    return next((index for index in reversed(range(len(messages))) if _is_from_user(messages[index])), 0)


def _is_from_user(message: Any) -> bool:
    """A reducer that only appends leaves a dictionary or a tuple as it is. A stored tuple becomes a list."""
    if isinstance(message, tuple | list):
        return bool(message) and message[0] in ("user", "human")
    return field_of(message, "type") == "human" or field_of(message, "role") in ("user", "human")


def _remove_before(end: int, messages: list[Any]) -> bool:
    """Replaces the replies with open calls by copies, because an outer graph can share the objects."""
    calls = {index: ids for index in range(end) if (ids := _call_ids_of(messages[index]))}
    if not calls:
        return False
    blocks = (block for message in messages[min(calls) :] for block in dicts_in(field_of(message, "content")))
    closed_ids = {*map(_id_of_closed_call, blocks)}
    open_calls = {index: open_ids for index, ids in calls.items() if (open_ids := ids - closed_ids)}
    for index, open_ids in open_calls.items():
        messages[index] = _without_calls(messages[index], open_ids)
    return bool(open_calls)


def _call_ids_of(message: Any) -> set[Any] | None:
    if not isinstance(content := getattr(message, "content", None), list) or not isinstance(message, AIMessage):
        return None
    # Only Anthropic gives each finished call a block with its result. Other providers can have LangChain's type, too.
    types = (*_CALLS, _STANDARD_CALL) if message.response_metadata.get("model_provider") == "anthropic" else _CALLS
    return {block.get("id") for block in content if isinstance(block, dict) and block.get("type") in types}


def _id_of_closed_call(block: dict[str, Any]) -> Any:
    """Returns the id of the provider's call whose result a block is."""
    return field_of(_unwrapped(block), "tool_use_id") or block.get("tool_call_id")


def _without_calls(reply: AIMessage, call_ids: set[Any]) -> AIMessage:
    # A stream can leave an empty string among the blocks. LangChain would send it, and Anthropic rejects that, too.
    kept = [block for block in reply.content if block and field_of(block, "id") not in call_ids]
    while kept and field_of(_unwrapped(kept[-1]), "type") in _THINKING:  # Anthropic rejects it at the end of a reply
        kept.pop()
    # LangChain leaves an empty reply out of Claude's prompt. A text in its place would reach readers as an edit.
    return reply.model_copy(update={"content": kept or ""})


def _unwrapped(block: Any) -> Any:
    """LangChain wraps the blocks for which it has no type of its own."""
    return field_of(block, "value") if field_of(block, "type") == "non_standard" else block
