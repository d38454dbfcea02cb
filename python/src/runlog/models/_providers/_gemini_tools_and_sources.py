"""Reads the "extras" of a reply of Gemini: built-in tool calls, their results, generated files and cited sources.

A built-in tool is one that the provider runs, such as code execution. A candidate is one of several alternative
replies, and only the first one counts.
"""

from collections.abc import Iterator

from ..._api_types import JsonObject
from ..._events import dicts_in
from ._built_in_tools_and_sources import ReplyExtra, cited_source, file_at, inline_file, unknown_part
from ._provider_json import first_object_in, objects_in, without_none


def extras_in(response: JsonObject) -> Iterator[ReplyExtra]:
    """Yields the extras in the parts of a reply, and then its sources."""
    candidate = first_object_in(response, "candidates")
    for part in map(without_none, objects_in(first_object_in(candidate, "content").get("parts"))):
        if extra := _tool_activity_in(part) or _file_in(part) or _placeholder_for(part):
            yield extra
    yield from map(cited_source, _citations_of(candidate))


def is_built_in_tool_call(part: JsonObject) -> bool:
    """Returns whether a part calls a built-in tool."""
    return bool(first_object_in(part, "executableCode") or first_object_in(part, "toolCall"))


def _tool_activity_in(part: JsonObject) -> ReplyExtra | None:
    """Returns the call or the result of a built-in tool."""
    if code := first_object_in(part, "executableCode"):
        return ReplyExtra(code.get("id"), "code_execution", code)
    if call := first_object_in(part, "toolCall"):
        return ReplyExtra(call.get("id"), str(call.get("toolType")).lower(), call.get("args"))
    if result := first_object_in(part, "codeExecutionResult"):
        return ReplyExtra(result.get("id"), result=result, has_failed=result.get("outcome") != "OUTCOME_OK")
    if response := first_object_in(part, "toolResponse"):
        return ReplyExtra(response.get("id"), result=response.get("response") or {})
    return None


def _file_in(part: JsonObject) -> ReplyExtra | None:
    kind = "reasoning-file" if part.get("thought") else "file"
    if file := first_object_in(part, "inlineData"):
        return inline_file(file.get("mimeType"), file.get("data"), kind)
    if file := first_object_in(part, "fileData"):
        return file_at(file.get("fileUri"), file.get("mimeType"), kind)
    return None


def _placeholder_for(part: JsonObject) -> ReplyExtra | None:
    """Returns a placeholder if a part has content of an unknown kind. The name of its field says the kind."""
    if part.keys() & {"text", "functionCall"}:
        return None
    # `thought` and `thoughtSignature` only describe the content of a part.
    names = [name for name in part if not name.startswith("thought")]
    return unknown_part("google", names[0]) if names else None


def _citations_of(candidate: JsonObject) -> Iterator[JsonObject]:
    """Yields the results of a search ("grounding"), the citations, and the URLs that the model has read."""
    chunks = objects_in(first_object_in(candidate, "groundingMetadata").get("groundingChunks"))
    search_results = [result for chunk in chunks for result in chunk.values()]
    cited = first_object_in(candidate, "citationMetadata")
    urls = first_object_in(candidate, "urlContextMetadata").get("urlMetadata")
    yield from dicts_in(search_results, cited.get("citationSources"), cited.get("citations"), urls)
