"""Finds the replies that the user has read, but that the graph's state lacks.

Readers get a text while it streams, and a subgraph's calls and results at once. These enter the outermost state only
when their node there ends. If the run fails, stops or pauses before that, the next input of the graph adds them.

For example, the conversation is `Q1 A1 R1 A2 Q2`. An agent that is a node has paid in `A1 R1`, and the user has stopped
its reply `A2`. The state ends with `Q1`, so the next input needs `A1 R1 A2`.
"""

from collections.abc import Iterator, Sequence
from itertools import chain, groupby, takewhile
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage

from ..._api_types import JsonObject
from ..._cluster._run_reads import find_run, read_events_without_records
from ..._events import WITHDRAWN, WITHHELD, parse_object
from ..._steps._execution import Execution
from .._message_lookup import call_ids_in, field_of, messages_in, new_replies, results_after, results_in
from .._namespaces import OUTERMOST
from .._state._checkpointer import Saver
from .._state._state_store import StateStore
from .._transcript._failure_replies import FailureReplies
from .._transcript._unsaved_replies import is_unsaved_reply
from ._graph_input import from_conversation, is_same_reply, writing_run_of
from ._worker_message_filter import is_from_worker


async def replies_missing_from_state(
    saver: Saver, conversation: Sequence[JsonObject], in_state: Sequence[Any]
) -> list[JsonObject]:
    """Returns the graph's replies in the AG-UI `conversation` that the state's messages lack, the oldest first."""
    lacking: list[JsonObject] = []
    store, execution = saver.store, saver.store.execution
    last = FailureReplies(store.hidden_messages).as_published(_last_reply_of_turn(saver, in_state))
    replies = _replies_after(last, store, conversation)
    for run_id, of_run in groupby(reversed(replies), lambda reply: str(writing_run_of(reply, store.run_ids))):
        run = await find_run(execution.nodes, run_id, retry_timeout=execution.held_run.retry_timeout)
        if not run or run["status"] == "completed":
            break  # the graph itself has left out what its state lacks
        has_stopped = run["status"] in ("cancelled", "lost")
        ambiguous_ids = await _ambiguous_text_ids(execution, run_id) if has_stopped else ()
        lacking += [reply for reply in of_run if reply["id"] not in ambiguous_ids]
    return lacking[::-1]


def graph_messages_for(
    saver: Saver, replies: Sequence[JsonObject], conversation: Sequence[JsonObject], in_state: Sequence[Any]
) -> Iterator[BaseMessage]:
    """Yields lacking replies with their results, if possible as the objects that the graph has made.

    Those have what providers add, such as signatures. With their ids, a subgraph with a memory gets no message twice.
    """
    originals = new_replies(_unfinished_messages(saver), known=in_state) if replies else []
    published = FailureReplies(saver.store.hidden_messages).as_published
    for reply in replies:
        converted = from_conversation([reply], conversation)
        at = next((at for at, original in enumerate(originals) if is_same_reply(reply, published(original))), None)
        if at is None:
            yield from converted
            continue
        yield originals[at]
        real_results = results_after(originals, at)
        for call_id, result in zip(call_ids_in(originals[at]), results_in(converted), strict=False):
            result.tool_call_id = call_id
            yield result if result.content == WITHHELD else real_results.get(call_id, result)
        originals = originals[at + 1 :]


def _unfinished_messages(saver: Saver) -> list[Any]:
    """Returns the messages of unfinished graphs, and those that a rollback has taken back."""
    lists = [saved.checkpoint["channel_values"].get("messages") for _, saved in saver.stored.unfinished()]
    return lists + [saver.load(taken.messages) for taken in saver.store.state.rolled_back_messages.values()]


def _replies_after(last: AIMessage | None, store: StateStore, conversation: Sequence[JsonObject]) -> list[JsonObject]:
    """Returns this graph's replies to the user after `last`, and after the last message that it was given."""
    # The input with a given message has also had all replies that were missing before it.
    known_indexes = [at for at, message in enumerate(conversation) if message["id"] in store.state.given_messages]
    # No node has kept an unsaved reply, such as the output of a guardrail.
    replies = {at: m for at, m in enumerate(conversation) if m["role"] == "assistant" and not is_unsaved_reply(m)}
    if last:
        equal = [at for at, reply in replies.items() if is_same_reply(reply, last)]
        # Calls with the same ids can differ. But a person can also have edited the call that readers have.
        exact = [at for at in equal if _arguments_of(replies[at]) == [call["args"] for call in last.tool_calls]]
        known_indexes += exact or equal
    end = max(known_indexes, default=-1)
    later = (reply for at, reply in replies.items() if at > end)
    return [reply for reply in later if not is_from_worker(reply) and writing_run_of(reply, store.run_ids)]


def _arguments_of(reply: JsonObject) -> list[JsonObject | None]:
    return [parse_object(call["function"]["arguments"]) for call in reply.get("toolCalls", ())]


def _last_reply_of_turn(saver: Saver, in_state: Sequence[Any]) -> AIMessage | None:
    """Returns the last reply that the outermost graph has had in its turn. It may have removed that reply since."""
    state, thread_id = saver.store.state, saver.store.execution.held_run.thread_id
    checkpoints = (
        saver.stored.get(thread_id, OUTERMOST, id) for id in reversed(state.checkpoints[thread_id, OUTERMOST])
    )
    of_turn = takewhile(lambda saved: saved.metadata.get("source") != "input", checkpoints)
    for messages in chain([in_state], (saved.checkpoint["channel_values"].get("messages") for saved in of_turn)):
        for message in reversed([*messages_in(messages)]):
            if field_of(message, "id") in state.given_messages:
                break
            if isinstance(message, AIMessage):
                return message
    return None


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
        # A step record shows as a gap in the offsets.
        expected_offset = end_offset - len(events) - 1
        if stored["offset"] != expected_offset:
            break
        events.append(stored["event"])
    return events


def _ends_reply(event: JsonObject) -> bool:
    return event["type"] == "TEXT_MESSAGE_END" and event.get("metadata") != WITHDRAWN and "subagentRunId" not in event
