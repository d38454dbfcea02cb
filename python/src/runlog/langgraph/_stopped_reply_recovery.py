"""Finds the partial replies that the user has read, but that the graph's state lacks.

If a run is cancelled or loses its host during a reply, the node never writes that reply. The next input adds it.
"""

from collections.abc import Sequence
from typing import Any

from langchain_core.messages import BaseMessage

from .._api_types import JsonObject
from .._cluster._run_reads import find_run, read_other_events
from .._events import WITHDRAWN
from ._graph_input import is_same_reply, writing_run_of
from ._replies_outside_state import is_unsaved_reply
from ._state_store import StateStore
from ._subgraph_visibility import is_from_worker


async def stopped_replies(
    store: StateStore, conversation: Sequence[JsonObject], state: Sequence[Any]
) -> list[JsonObject]:
    """Returns the last replies of cancelled or lost runs that belong to the chat, and that its state lacks."""
    execution = store.execution
    replies = [one for one in state if isinstance(one, BaseMessage) and one.type == "ai"]
    found: list[JsonObject] = []
    parallel: dict[str, set[str]] = {}  # the result of `_parallel_texts` for each run
    for message in reversed(conversation):
        if message["id"] in store.state.given_messages:
            break  # the graph has got this message as input, and with it all that was missing before it
        if message["role"] != "assistant" or is_unsaved_reply(message):
            continue
        if replies and is_same_reply(message, replies[-1]):
            break  # this is the newest reply of the state
        if is_from_worker(message) or not (run_id := writing_run_of(message, store.run_ids)):
            continue  # the text is from a subgraph outside the chat, or from a run that has not executed the graph
        if run_id not in parallel:
            run = await find_run(execution.nodes, run_id, retry_timeout=execution.held_run.retry_timeout)
            if not run or run["status"] not in ("cancelled", "lost"):
                break
            parallel[run_id] = await _parallel_texts(store, run_id)
        if message["id"] not in parallel[run_id]:
            found.append(message)
    return found


async def _parallel_texts(store: StateStore, run_id: str) -> set[str]:
    """Returns the ids of the texts that were still streaming when a run stopped, if there are several.

    None of several parallel texts counts as the reply. A live host withdraws them. If the host has died, the cluster
    ends them. Those END events are at the very end of the log, whereas a step record follows the END of a finished
    text.
    """
    envelopes, offset = await read_other_events(store.execution.nodes, run_id)
    closed = set()
    for stored in reversed(envelopes):
        event = stored["event"]
        offset -= 1  # the expected offset of this event
        # Stop at a gap in the offsets, or at a step record, which is a RAW event.
        if stored["offset"] != offset or event["type"] == "RAW":
            break
        if event["type"] == "TEXT_MESSAGE_END" and event.get("metadata") != WITHDRAWN and "subagentRunId" not in event:
            closed.add(event["messageId"])
    return closed if len(closed) > 1 else set()
