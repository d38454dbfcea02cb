"""Gives the model the results of the tools that ran before a decision was changed.

Example: a person approves a payment, the tool pays, the run fails, and the person now denies it. The graph's state is
rolled back to the interrupt (see `_reopened_interrupts`), but the payment stays. The model must learn of it, or it
could pay again. Such a tool call is an *effect*: a dictionary with the fields of `StartedCall`. The effect is
*settled*, and forgotten, when a graph node writes the message with its result, or when `run.tool` returns it.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

from collections.abc import Iterable
from typing import Any

from langchain_core.messages import BaseMessage, ToolMessage

from ..._api_types import JsonObject
from ..._events import CANCELLED, INTERRUPTED
from ..._tool_call_ids import logged_id
from .._input._conversation_tool_results import result_for
from .._message_lookup import call_ids_in, field_of, messages_in, new_replies, own_result
from .._state._record_format import Operation


def message_id_of(call_id: str, effect: JsonObject) -> str:
    """Returns the id of the message with an effect's result. `settle_operations` recognizes the message by this id."""
    return f"{effect['run_id']}-{logged_id(call_id)}-effect"


def result_of(call_id: str, effect: JsonObject, stored: Any, conversation: list[JsonObject]) -> Any:
    """Returns the result of a call that does not run again. `stored` is what its tool has returned, or None."""
    if stored is None:  # the tool has raised, was cancelled or was cut off, so the model gets an error
        # Readers may have seen this call as cancelled, and the model gets the same text. INTERRUPTED is the fallback.
        cancelled = result_for(call_id, conversation, INTERRUPTED).content == CANCELLED
        content = effect["error"] or (CANCELLED if cancelled else INTERRUPTED)
        stored = ToolMessage(content, tool_call_id=call_id, status="error")
    if message := own_result(stored, call_id):
        message.id, message.tool_call_id = message_id_of(call_id, effect), call_id
    return stored


def overwrite(rejection: BaseMessage | JsonObject, result: ToolMessage) -> None:
    """Replaces a node's rejection of a tool call with the real result, in place: the graph has the object already."""
    for name in ("id", "content", "status", "artifact"):
        if isinstance(rejection, dict):
            rejection[name] = getattr(result, name)
        else:
            setattr(rejection, name, getattr(result, name))


def settle_operations(written: Iterable[Any], effects: dict[str, JsonObject]) -> list[Operation]:
    """Returns a `settle` operation for each effect whose result is among the writes of a node.

    An operation is a change of the graph's stored state. This one removes the effect from that state.
    """
    ids = {field_of(message, "id") for message in messages_in([*written])} if effects else set()
    return [["settle", call_id] for call_id, effect in effects.items() if message_id_of(call_id, effect) in ids]


def insert_rolled_back(messages: list[Any], last_id: str, rolled_back_messages: list[BaseMessage]) -> bool:
    """Inserts the messages that a rollback has removed into `messages`, in place.

    They go after `last_id`, which is the last message before the interrupt, and after its tool results.

    It returns False if that is too early: `last_id` is still the last message, or its tool calls lack results. A node
    may then still treat the last message as the subject of the interrupt.

    For example, `last_id` is the id of `A1`, and the rolled-back messages are `A2 R2 A3`. `R1` and `R2` are the results
    of the tool calls in `A1` and `A2`:

        before         after
        Q1 A1          unchanged, because it is too early
        Q1 A1 R1       Q1 A1 R1 A2 R2 (without A3, which would end the prompt)
        Q1 A1 R1 Q2    Q1 A1 R1 A2 R2 A3 Q2
    """
    ids = [field_of(message, "id") for message in messages]
    if last_id not in ids[:-1]:
        return False
    position = _skip_results(messages, ids.index(last_id) + 1)
    if _has_open_calls(messages[:position]):
        return False

    new = new_replies(rolled_back_messages, known=messages)
    # A model's prompt must not end with an assistant message.
    while position == len(messages) and new and new[-1].type == "ai":
        new.pop()
    messages[position:position] = new
    return True


def _skip_results(messages: list[Any], position: int) -> int:
    """Returns the first position from this one on that has no tool result."""
    while position < len(messages) and field_of(messages[position], "tool_call_id"):
        position += 1
    return position


def _has_open_calls(messages: list[Any]) -> bool:
    """Reports whether a call of the last reply lacks its result."""
    open_calls: set[str] = set()
    for message in messages:
        call_id = field_of(message, "tool_call_id")
        if not call_id:
            open_calls = set(call_ids_in(message))
        open_calls.discard(call_id)
    return bool(open_calls)
