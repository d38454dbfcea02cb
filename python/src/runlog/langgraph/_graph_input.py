"""Makes the input of a graph from the conversation in the log.

The conversation has AG-UI messages, and the graph's state has LangChain messages. The state lasts from run to run, so
an input must have only what the state lacks. This module selects those messages and converts them. A reply has
different ids on the two sides, so replies are compared by their text and their tool calls.

A tool call can have two ids, too. `provider_id` is the one that the model knows. `logged_id` is the one in the log,
which is a hash if the provider's id is too long.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

from collections.abc import Collection, Sequence
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, ToolMessage

from .._api_types import JsonObject
from .._events import as_text, parse_object
from .._prompt_sanitizing import (
    ATTACHMENT_PLACEHOLDER,
    MISSING_RESULT,
    part_or_placeholder,
    readable_messages,
    source_of,
    with_placeholders,
)
from .._tool_call_ids import logged_id, provider_id
from ._message_lookup import call_ids_in

_BLOCK_TYPES = {"image": "image", "audio": "audio", "video": "video", "document": "file"}


def human_message(message: JsonObject) -> HumanMessage:
    """Converts the AG-UI message of a user."""
    content = message.get("content") or ""
    return HumanMessage(content if isinstance(content, str) else [_block(part) for part in content], id=message["id"])


def parts_of(content: Any, before: Any) -> str | list[JsonObject]:
    """Converts edited LangChain content back to AG-UI parts. Attachments come from `before`, the original parts."""
    if isinstance(content, str):
        return content
    originals = before if isinstance(before, list) else []
    parts: list[JsonObject] = []
    for index, block in enumerate(content):
        if block == ATTACHMENT_PLACEHOLDER and len(originals) == len(content):
            parts.append(originals[index])  # only the model gets the placeholder
        else:
            parts += _parts_for(block, originals)
    return parts


def _parts_for(block: Any, originals: list[JsonObject]) -> list[JsonObject]:
    """Returns at most one part. For an attachment, it is the first original part that converts to this block."""
    if isinstance(block, str):
        return [{"type": "text", "text": block}]
    if block.get("type") == "text":
        return [{"type": "text", "text": block["text"]}]
    return [part for part in originals if _block(part_or_placeholder(part)) == block][:1]


def new_for_graph(
    conversation: Sequence[JsonObject], given: Collection[str], run_ids: Collection[str]
) -> list[JsonObject]:
    """Returns the messages that the graph lacks: new user messages, and replies that it has not written.

    Such replies were imported, or come from another agent. They count only after the last message in `given`, which has
    the ids of the messages that the graph has got as input. `run_ids` has the runs that have executed the graph.

    For example, the conversation is `Q1 A1 Q2 A2 Q3`. The graph has got `Q1` and has written `A1`. Another agent has
    replied to `Q2` with `A2`. The result is `Q2 A2 Q3`.
    """
    last_given = max((index for index, message in enumerate(conversation) if message["id"] in given), default=-1)
    new = []
    for index, message in enumerate(conversation):
        if message["id"] in given:
            continue
        is_others_reply = _is_reply(message) and index > last_given and not writing_run_of(message, run_ids)
        if message["role"] == "user" or is_others_reply:
            new.append(message)
    return new


def is_from_subagent(message: JsonObject) -> bool:
    """Reports whether a subagent has written a message of the conversation."""
    return bool(message.get("subagentRunId"))


def _is_reply(message: JsonObject) -> bool:
    return message["role"] == "assistant" and not is_from_subagent(message)


def writing_run_of(message: JsonObject, run_ids: Collection[str]) -> str | None:
    """Returns the run that has written a reply, if it is in `run_ids`.

    The id of a reply is the id of its run, followed by two more parts that each begin with `-`.
    """
    run_id = str(message["id"]).rsplit("-", 2)[0]
    return run_id if run_id in run_ids else None


def from_conversation(messages: Sequence[JsonObject], conversation: Sequence[JsonObject]) -> list[BaseMessage]:
    """Converts some messages of a conversation. A reply brings the results of its calls."""
    return [converted for message in readable_messages([*messages]) for converted in _converted(message, conversation)]


def without_known(input: Sequence[Any], conversation: Sequence[JsonObject], state: Sequence[BaseMessage]) -> list[Any]:
    """Converts the items of a user-supplied input that come from `run.messages`, and drops those that the state has.

    A reply has another id in the state, so the model would get it twice.

    For example, the input is a system message followed by `Q1 A1 Q2` from the conversation, and the state has `Q1 A1`.
    The system message stays as it is. `Q1` is dropped by its id, and `A1` by its content. `Q2` becomes a HumanMessage.
    """
    by_id = {message["id"]: message for message in conversation}
    ids_in_state = {message.id for message in state}
    messages: list[Any] = []
    for position, message in enumerate(input, 1):
        is_from_conversation = isinstance(message, dict) and message == by_id.get(message.get("id"))
        if not is_from_conversation or message["role"] in ("system", "developer"):
            messages.append(message)
            continue
        if not _needs_conversion(message, ids_in_state, state):
            continue
        # An unreadable attachment raises an error in the newest message. In an older one, it becomes a placeholder.
        is_last = position == len(input)
        messages += _converted(message if is_last else with_placeholders(message), conversation)
    return messages


def _needs_conversion(message: JsonObject, ids_in_state: Collection[str | None], state: Sequence[BaseMessage]) -> bool:
    if message["role"] not in ("user", "assistant"):
        return False  # a tool result is converted together with the reply that has its call
    if message["id"] in ids_in_state:
        return False
    return message["role"] == "user" or not any(is_same_reply(message, old) for old in state)


def is_same_reply(message: JsonObject, reply: BaseMessage) -> bool:
    """Reports whether a reply in the conversation is a message of the graph."""
    calls = message.get("toolCalls") or ()
    ids = call_ids_in(reply)
    pairs = zip(calls, ids, strict=False)
    has_same_calls = bool(calls) == bool(ids) and all(is_same_call_id(call["id"], id) for call, id in pairs)
    return reply.type == "ai" and has_same_calls and (message.get("content") or "") == reply.text


def _converted(message: JsonObject, conversation: Sequence[JsonObject]) -> list[BaseMessage]:
    if message["role"] == "user":
        return [human_message(message)]
    calls = [
        {"id": provider_id(call), "name": call["function"]["name"], "args": _arguments(call["function"]["arguments"])}
        for call in message.get("toolCalls") or ()
    ]
    if not (text := message.get("content") or "") and not calls:
        return []
    results = (_result_of(call, conversation) for call in message.get("toolCalls") or ())
    return [AIMessage(text, tool_calls=calls, id=message["id"]), *results]


def _result_of(call: JsonObject, conversation: Sequence[JsonObject]) -> ToolMessage:
    results = [message for message in conversation if message.get("toolCallId") == call["id"]]
    result = result_for(call["id"], results, MISSING_RESULT)
    result.tool_call_id = provider_id(call)
    return result


def _arguments(text: str) -> JsonObject:
    """Parses the arguments of a call. LangChain needs an object, so any other text is wrapped in one."""
    arguments = parse_object(text or "{}")
    return {"incomplete": text} if arguments is None else arguments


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
    for message in reversed(conversation):
        if message["role"] == "tool" and is_same_call_id(message["toolCallId"], call_id):
            return ToolMessage(as_text(message["content"]), tool_call_id=call_id)
        if any(is_same_call_id(call["id"], call_id) for call in message.get("toolCalls", ())):
            break  # this is the call itself, so older results with that id belong to other calls
    return ToolMessage(otherwise, tool_call_id=call_id, status="error")


def has_result(conversation: Sequence[JsonObject], call_id: str, content: str) -> bool:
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


def _block(part: JsonObject) -> JsonObject:
    """Converts a content part of AG-UI to a content block of LangChain."""
    if part.get("type") == "text":
        return {"type": "text", "text": part["text"]}
    kind, source = source_of(part)
    field = {"data": "base64", "url": "url", "file": "file_id"}[source["type"]]
    block = {"type": _BLOCK_TYPES[kind], field: source["value"]}
    return block | ({"mime_type": source["mimeType"]} if source.get("mimeType") else {})
