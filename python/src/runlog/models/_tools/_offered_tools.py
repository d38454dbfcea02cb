"""A model can call a tool that does not exist. This module tells such a name from those that the request offers."""

from ..._api_types import JsonObject
from ..._events import dicts_in

_LISTS = ("tools", "functions", "functionDeclarations", "function_declarations")
# A stored prompt of OpenAI and a cache of Gemini have tools that the request does not show.
_FIELDS_WITH_HIDDEN_TOOLS = ("prompt", "cachedContent", "cached_content")


def may_have_offered(body: JsonObject, name: str) -> bool:
    """Returns False only if a request lists all its tools, and none has this name."""
    names = _names_in(body)
    has_hidden_tools = any(body.get(field) for field in _FIELDS_WITH_HIDDEN_TOOLS)
    # A tool search hides the tools that it has loaded, if the provider keeps the conversation.
    keeps_loaded_tools = bool(body.get("previous_response_id") or body.get("conversation")) and "tool_search" in names
    return not names or has_hidden_tools or keeps_loaded_tools or name in names


def _names_in(owner: JsonObject) -> list[object]:
    """Returns the names of the tools in a request, or in a part of it that groups tools."""
    tools = dicts_in(*(owner.get(field) for field in _LISTS))
    names = [name for tool in tools if (name := _name_of(tool))]
    # An item of the input can add tools, as the output of a tool search does.
    return names + [name for part in dicts_in(tools, owner.get("input")) for name in _names_in(part)]


def _name_of(tool: JsonObject) -> object:
    owners = dicts_in([tool.get("function"), tool.get("custom"), tool])
    return next((owner["name"] for owner in owners if owner.get("name")), tool.get("type"))
