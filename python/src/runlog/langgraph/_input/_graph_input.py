"""Makes the input of a graph from the conversation in the log.

The conversation has AG-UI messages, and the graph's state has LangChain messages. The state lasts from run to run, so
an input must have only what the state lacks. In this example, `Q` is a user message, and `A` is a reply:

    conversation    Q1 A1 Q2 A2 Q3      the graph has written A1, and another agent has written A2
    state           Q1 A1
    input                 Q2 A2 Q3

A reply has different ids on the two sides, so replies are compared by their text and their tool calls.
"""

from collections.abc import Collection, Sequence
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage

from ..._api_types import JsonObject
from ..._events import parse_object
from ..._prompt_sanitizing import (
    MISSING_RESULT,
    readable_messages,
    with_placeholders,
)
from ..._tool_call_ids import provider_id
from .._message_lookup import call_ids_in
from .._transcript._messages_to_ag_ui import text_for_readers
from ._conversation_tool_results import is_same_call_id, result_for
from ._user_message_content import human_message


def new_for_graph(
    conversation: Sequence[JsonObject], given: Collection[str], run_ids: Collection[str]
) -> list[JsonObject]:
    """Returns the messages that the graph lacks: new user messages, and replies that it has not written.

    `given` has the ids of the messages that the graph has got as input, such as `Q1`. The replies of others count only
    after the last of these. `run_ids` has the runs that have executed the graph.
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
    """Converts some messages of a conversation. A reply brings the results of its calls.

    An attachment that no model can read becomes a placeholder, except in the last message.
    """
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
    return reply.type == "ai" and has_same_calls and (message.get("content") or "") == text_for_readers(reply)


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
    """Returns the result of a call. Providers need one, so `MISSING_RESULT` stands in if the log has none."""
    results = [message for message in conversation if message.get("toolCallId") == call["id"]]
    result = result_for(call["id"], results, MISSING_RESULT)
    result.tool_call_id = provider_id(call)  # the id that the model knows, which can differ from the one in the log
    return result


def _arguments(text: str) -> JsonObject:
    """Parses the arguments of a call. LangChain needs an object, so any other text is wrapped in one."""
    arguments = parse_object(text or "{}")
    return {"incomplete": text} if arguments is None else arguments
