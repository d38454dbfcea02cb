"""Adapts the copy of a prompt that a chat model gets. The graph's state stays as it is.

Hosts compare the texts in the state, and the user's code reads them. But the model needs two changes:

- The result of a tool that was cut off says only `"reason":"cancelled"`, which sounds like "nothing has happened". If
  `mark_as_cut_off` has marked it, it gets a warning. Older results have no mark, and so keep their text.
- Claude can call its own search together with a tool of the app. The search then gets its result in the next reply. If
  a user message comes first, Anthropic rejects each prompt with that open call. So the call is left out.
"""

from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage

from .._events import dicts_in
from .._prompt_sanitizing import CUT_OFF_RESULTS, with_effect_warning

_MARK = "runlog.cut_off"  # in `response_metadata`, which no provider gets
_ANTHROPIC_CALLS = ("server_tool_use", "mcp_tool_use")
_EMPTY_REPLY = "[The assistant said nothing here.]"  # providers reject a reply without content


def mark_as_cut_off(result: ToolMessage) -> ToolMessage:
    """Records in a result that its tool may have had its effect, unless it is a real result. It returns the result."""
    if result.content in CUT_OFF_RESULTS:
        result.response_metadata[_MARK] = True
    return result


def copy_for_model(messages: list[BaseMessage]) -> list[BaseMessage]:
    """Returns the messages to send. Those that need no change are the same objects."""
    closed_ids = {_id_of_closed_call(block) for message in messages for block in dicts_in(message.content)}
    last_user_index = max((index for index, message in enumerate(messages) if message.type == "human"), default=0)
    earlier = [_without_open_calls(message, closed_ids) for message in messages[:last_user_index]]
    return [*map(_with_warning, [*earlier, *messages[last_user_index:]])]


def _with_warning(message: BaseMessage) -> BaseMessage:
    # Middleware can have replaced the text since, for example to shorten the prompt.
    if message.response_metadata.get(_MARK) and message.content in CUT_OFF_RESULTS:
        return message.model_copy(update={"content": with_effect_warning(str(message.content))})
    return message


def _without_open_calls(message: BaseMessage, closed_ids: set[Any]) -> BaseMessage:
    if not isinstance(message, AIMessage) or isinstance(message.content, str):
        return message
    # Only Anthropic gives each finished call a block with its result. Other providers can have LangChain's type, too.
    is_of_anthropic = message.response_metadata.get("model_provider") == "anthropic"
    types = (*_ANTHROPIC_CALLS, "server_tool_call") if is_of_anthropic else _ANTHROPIC_CALLS
    open_calls = [
        block for block in dicts_in(message.content) if block.get("type") in types and block.get("id") not in closed_ids
    ]
    if not open_calls:
        return message
    kept = [block for block in message.content if block not in open_calls]
    return message.model_copy(update={"content": kept if kept or message.tool_calls else _EMPTY_REPLY})


def _id_of_closed_call(block: dict[str, Any]) -> Any:
    """Returns the id of the provider's call whose result a block is. LangChain wraps unknown blocks in `value`."""
    inner = next(iter(dicts_in([block.get("value")])), {})
    return block.get("tool_use_id") or block.get("tool_call_id") or inner.get("tool_use_id")
