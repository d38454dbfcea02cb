"""Looks up the results of a graph's tool calls in the conversation, which has the AG-UI messages of the log.

A call can have another id there than in the graph: the log has a hash of an id that is too long, and the transcript
adds a suffix to an id that a provider has used before.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from langchain_core.messages import AIMessage, ToolMessage

from ..._api_types import JsonObject
from ..._events import WITHHELD, as_text, dicts_in
from ..._prompt_sanitizing import MISSING_RESULT
from ..._result_parts import is_block, result_content
from ..._tool_call_ids import logged_id
from ._user_message_content import blocks_of


def missing_results(state: Sequence[Any], conversation: Sequence[JsonObject]) -> list[ToolMessage]:
    """Returns results for the calls that the last run has left open, because models reject a call without one.

    That run was lost, failed or was cancelled, or the user has sent a new message instead of a decision.

    For example, the state ends with a reply that has the calls `c1` and `c2`, and with the result of `c1`. This returns
    one result, for `c2`: the one in the conversation if it has one, and otherwise an error.
    """
    # Go back over the results at the end of the state, to the reply that has made the calls.
    with_result = set()
    for message in reversed(state):
        if isinstance(message, ToolMessage):
            with_result.add(message.tool_call_id)
        elif isinstance(message, AIMessage):
            missing = [call["id"] for call in message.tool_calls if call["id"] not in with_result]
            return [result_for(call_id, conversation, MISSING_RESULT) for call_id in missing]
        else:
            break
    return []


def result_for(call_id: str | None, conversation: Sequence[JsonObject], otherwise: str) -> ToolMessage:
    """Returns the conversation's result for the newest call with an id, or else an error with the text `otherwise`."""
    message = newest_message_of(call_id, conversation)
    if message.get("role") == "tool":
        return ToolMessage(_content_of(message["content"]), tool_call_id=call_id)
    return ToolMessage(otherwise, tool_call_id=call_id, status="error")


def newest_message_of(call_id: str | None, conversation: Sequence[JsonObject]) -> JsonObject:
    """Returns the result of the newest call with an id, or else the reply with that call, or else an empty object."""
    for message in reversed(conversation):
        ids = (
            [message["toolCallId"]]
            if message["role"] == "tool"
            else [one["id"] for one in message.get("toolCalls", ())]
        )
        if any(is_same_call_id(id, call_id) for id in ids):
            return message
    return {}


def lacks_real_result(conversation: Sequence[JsonObject], call_id: str) -> bool:
    """Reports whether readers have a call, and either no result for it or one that is withheld."""
    message = newest_message_of(call_id, conversation)
    return message.get("role") == "assistant" or message.get("content") == WITHHELD


def _content_of(content: Any) -> Any:
    """Converts the content of a result. Its files stay files, because their Base64 as a text would flood the prompt."""
    if isinstance(content, list):
        return blocks_of(dicts_in(content))
    if isinstance(content, str) and content.startswith("[{"):  # `run.tool` stores the blocks of a tool as JSON
        with suppress(ValueError):
            blocks = json.loads(content)
            if blocks == dicts_in(blocks) and all(map(is_block, blocks)) and isinstance(result_content(blocks), list):
                return blocks
    return as_text(content)


def has_result(conversation: Sequence[JsonObject], call_id: str, content: object) -> bool:
    """Reports whether readers have a result with this content for a call already.

    A model can reuse an id. So the newest call with the id must have a result, and any of the calls with the id must
    have got `content`.
    """
    results = [
        message
        for message in conversation
        if message["role"] == "tool" and is_same_call_id(message["toolCallId"], call_id)
    ]
    newest_has_result = result_for(call_id, conversation, MISSING_RESULT).content != MISSING_RESULT
    return newest_has_result and any(result["content"] == content for result in results)


def is_same_call_id(id_in_transcript: str, call_id: str | None) -> bool:
    """Reports whether two ids name the same call. If a provider reuses an id, the transcript adds `--` and a number."""
    id = call_id and logged_id(call_id)
    return id_in_transcript == id or id_in_transcript.startswith(f"{id}--")
