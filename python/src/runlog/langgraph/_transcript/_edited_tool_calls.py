"""Shows readers the arguments that a tool really gets, if they differ from those of the model's call.

For example, the transcript has the call `pay(amount=900)`. A person approves it with the *edit*
`{"name": "pay", "args": {"amount": 90}}`. A correction then puts the new amount into the transcript.

A correction finds its message by `before`, and replaces it with `after`. Here the two are the same, because a message
with a call is found by its text and the call's id, and not by the call's arguments.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from ..._api_types import JsonObject
from ..._tool_call_ids import logged_id
from .._input._conversation_tool_results import is_same_call_id
from .._resume._human_in_the_loop import EDITS
from ._known_messages import KnownMessages
from ._message_corrections import Correction
from ._messages_to_ag_ui import VisibleMessage, text_of


def corrections_in_writes(known: KnownMessages, writes: Sequence[tuple[str, Any]]) -> Iterator[Correction]:
    """Yields a correction for each edit that LangChain's approval middleware has written to the graph's state."""
    for call_id, edit in dict(writes).get(EDITS, {}).items():
        if message := message_with_call(known, logged_id(call_id), edit):
            yield _correction_to(message)


def message_with_call(known: KnownMessages, call_id: str, edit: JsonObject | None) -> VisibleMessage | None:
    """Returns the graph's newest message with a call, with the edit applied and without its other calls.

    The result is None if the call is unknown, or hidden from readers.
    """
    for message in reversed(known.by_key.values()):
        call = next((call for call in message.visible.calls if call.id == call_id), None)
        if not call:
            continue
        if known.is_hidden(message):
            return None
        if edit:
            call = call._replace(name=edit["name"], arguments=text_of(edit["args"] or {}))
        return message.visible._replace(calls=(call,))
    return None


def corrections_if_outdated(
    transcript: list[JsonObject], call_id: str, in_graph: VisibleMessage | None, *, has_interrupted: bool
) -> list[Correction]:
    """Returns a correction if the transcript's call differs from `in_graph`, the result of `message_with_call`.

    `has_interrupted` says that the call's tool has raised an interrupt before.
    """
    published_text, published_call = _newest_call(transcript, call_id)
    if not in_graph or not published_call:
        return []
    [call] = in_graph.calls
    if (call.name, call.arguments) == (published_call["name"], published_call["arguments"]):
        return []
    if has_interrupted:
        # The graph's text can differ from that of the transcript, and a correction finds its message by the text, too.
        in_graph = in_graph._replace(text=published_text)
    return [_correction_to(in_graph)]


def _newest_call(transcript: list[JsonObject], call_id: str) -> tuple[str, JsonObject | None]:
    """Returns the text of the newest message with a call, and the `function` of that call."""
    for message in reversed(transcript):
        for call in message.get("toolCalls") or ():
            if is_same_call_id(call["id"], call_id):
                return message.get("content") or "", call["function"]
    return "", None


def _correction_to(message: VisibleMessage) -> Correction:
    return Correction(id="", before=message, later_duplicates=0, after=message)  # only a user message needs the `id`
