"""Keeps the finished calls of hosted tools if the user stops a reply, so that the model does not make them again.

For example, the model has created a ticket through a hosted MCP server, and the user presses Stop while it reports
that. The chat keeps the text so far. But the step of the model gets no outcome, and only that would have the call.

So the finished items go into a record of their own, and the text ends with a layout that refers to them (see
`_reply_layout`). After a failure or a takeover, the reply is withdrawn as a whole.
"""

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import step_record
from .._step import Attempt
from ._reply_layout import IN_TRANSCRIPT, layout_of_stopped

STOPPED_ITEMS = "stoppedItems"
"""The field of that record."""


def keep_hosted_calls(attempt: Attempt, finished: list[JsonObject], shown_text: str) -> None:
    """`finished` has the items that the model has completed, and `shown_text` is the text that readers have got."""
    items = _kept_items(finished, keeps_messages=bool(shown_text))
    if not items:
        return
    writer, run_id = attempt.writer, attempt.writer.held_run.run_id
    try:
        writer.add_after_stop(step_record({STOPPED_ITEMS: items}))
    except RunlogError:  # they are too large
        return
    attempt.text.end_after_stop(layout_of_stopped(items, shown_text, run_id))


def _kept_items(finished: list[JsonObject], *, keeps_messages: bool) -> list[JsonObject]:
    """Returns the items up to the last hosted call. A text that readers lack has not passed its guardrails."""
    kept: list[JsonObject] = []
    is_next_kept = False  # OpenAI rejects reasoning without the item after it
    for item in reversed(finished):
        if item["type"] == "message":
            is_next_kept = keeps_messages and bool(kept)
        elif item["type"] != "reasoning":
            is_next_kept = item["type"] not in IN_TRANSCRIPT and bool(item.get("id"))
        if is_next_kept:
            kept.insert(0, item)
    return kept
