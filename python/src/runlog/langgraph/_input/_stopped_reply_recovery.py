"""Finds the partial replies that the user has read, but that the graph's state lacks.

A model's text streams to readers at once, but it enters the state only when its graph node ends. If the run *stops*
before that (it is cancelled or lost), the text is only in the conversation. The next input of the graph adds it.

For example, the conversation is `Q1 A1 Q2 A2 Q3`. The user has cancelled the reply `A2` halfway, and has then sent
`Q3`. The state ends with `Q2`, so the next input needs `A2`. If several texts were streaming at once, none is added.
"""

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage

from ..._api_types import JsonObject
from ..._cluster._run_reads import find_run, read_events_without_records
from ..._events import WITHDRAWN
from ..._steps._execution import Execution
from .._state._state_store import StateStore
from .._transcript._unsaved_replies import is_unsaved_reply
from ._graph_input import is_same_reply, writing_run_of
from ._worker_message_filter import is_from_worker


class _Reply(NamedTuple):
    message: JsonObject
    run_id: str


async def stopped_replies(
    store: StateStore, conversation: Sequence[JsonObject], in_state: Sequence[Any]
) -> list[JsonObject]:
    """Returns the partial replies in the AG-UI `conversation` that the state's messages lack, the newest first."""
    partial_replies: list[JsonObject] = []
    ambiguous_ids_by_run: dict[str, set[str]] = {}
    for reply in _replies_after_state(store, conversation, in_state):
        if reply.run_id not in ambiguous_ids_by_run:
            if not await _has_stopped(store.execution, reply.run_id):
                break  # that run has left no partial reply, and its input had the older ones
            ambiguous_ids_by_run[reply.run_id] = await _ambiguous_text_ids(store.execution, reply.run_id)
        if reply.message["id"] not in ambiguous_ids_by_run[reply.run_id]:
            partial_replies.append(reply.message)
    return partial_replies


def _replies_after_state(
    store: StateStore, conversation: Sequence[JsonObject], in_state: Sequence[Any]
) -> Iterator[_Reply]:
    """Yields this graph's replies to the user, the newest first, back to the last message that the state has."""
    last_reply_in_state = _last_reply(in_state)
    for message in reversed(conversation):
        if message["id"] in store.state.given_messages:
            # The graph has got this message as input, together with all replies that were missing before it.
            return
        if message["role"] != "assistant":
            continue
        if is_unsaved_reply(message):
            continue  # its node has ended without keeping it, as with the output of a guardrail
        if last_reply_in_state is not None and is_same_reply(message, last_reply_in_state):
            return
        if is_from_worker(message):
            continue  # it is not part of the chat, as with an agent inside a tool
        if run_id := writing_run_of(message, store.run_ids):  # otherwise another agent has written it
            yield _Reply(message, run_id)


def _last_reply(messages: Sequence[Any]) -> BaseMessage | None:
    replies = [message for message in messages if isinstance(message, BaseMessage) and message.type == "ai"]
    return replies[-1] if replies else None


async def _has_stopped(execution: Execution, run_id: str) -> bool:
    run = await find_run(execution.nodes, run_id, retry_timeout=execution.held_run.retry_timeout)
    return bool(run and run["status"] in ("cancelled", "lost"))


async def _ambiguous_text_ids(execution: Execution, run_id: str) -> set[str]:
    """Returns the ids of the texts that were streaming when a run's host died, if there are several.

    Nobody knows which of them would have become the reply. The cluster has ended them after the host's last step
    record. For example, this log gives `b` and `c`:

        END a, step record, CONTENT b, CONTENT c, (the host dies), END b, END c
    """
    events = await _events_after_last_step_record(execution, run_id)
    ids = {event["messageId"] for event in events if _ends_reply(event)}
    return ids if len(ids) > 1 else set()


async def _events_after_last_step_record(execution: Execution, run_id: str) -> list[JsonObject]:
    without_step_records, end_offset = await read_events_without_records(execution.nodes, run_id)
    events: list[JsonObject] = []
    for stored in reversed(without_step_records):
        # A step record shows as a gap in the offsets. An older server sends the record instead, as a RAW event.
        expected_offset = end_offset - len(events) - 1
        if stored["offset"] != expected_offset or stored["event"]["type"] == "RAW":
            break
        events.append(stored["event"])
    return events


def _ends_reply(event: JsonObject) -> bool:
    return event["type"] == "TEXT_MESSAGE_END" and event.get("metadata") != WITHDRAWN and "subagentRunId" not in event
