"""Finds the partial replies that the user has read, but that the graph's state lacks.

A model's text streams to readers at once, but it enters the state only when its graph node ends. If the run *stops*
before that (it is cancelled or lost), the text is only in the conversation. The next input of the graph adds it.

`execution.nodes` is the connection to the runlog nodes, which are the servers. It has nothing to do with graph nodes.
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
    """Returns the partial replies of stopped runs that the graph's next input must add, the newest first.

    `conversation` has the AG-UI messages in the log, and `state` has the LangChain messages in the graph's state. The
    loop goes back through the conversation, and applies the first rule that fits each message:

    1. Stop at a message that the graph has got as input.
    2. Skip a message that is not the assistant's, and a text that a finished graph node has left out of the state.
    3. Stop at the newest reply that the state has.
    4. Skip a reply of a subgraph outside the chat, or of a run that has not executed this graph.
    5. Stop at a reply whose run was neither cancelled nor lost, or no longer exists.
    6. Collect the reply, unless it is one of several texts that were streaming in parallel.

    For example, the conversation is `Q1 A1 Q2 A2 Q3`. The user has cancelled the reply `A2` halfway, and has then sent
    `Q3`. The loop skips `Q3` (rule 2), collects `A2` (rule 6), and stops at `Q2` (rule 1). The result is `[A2]`.
    """
    execution = store.execution
    replies = [one for one in state if isinstance(one, BaseMessage) and one.type == "ai"]
    found: list[JsonObject] = []
    parallel: dict[str, set[str]] = {}  # for each stopped run that was looked up: the ids of its parallel texts
    for message in reversed(conversation):
        if message["id"] in store.state.given_messages:
            break  # rule 1: that input had all the replies that were missing before this message
        if message["role"] != "assistant" or is_unsaved_reply(message):
            continue  # rule 2
        if replies and is_same_reply(message, replies[-1]):
            break  # rule 3
        if is_from_worker(message) or not (run_id := writing_run_of(message, store.run_ids)):
            continue  # rule 4
        if run_id not in parallel:
            run = await find_run(execution.nodes, run_id, retry_timeout=execution.held_run.retry_timeout)
            if not run or run["status"] not in ("cancelled", "lost"):
                break  # rule 5
            parallel[run_id] = await _parallel_texts(store, run_id)
        if message["id"] not in parallel[run_id]:
            found.append(message)  # rule 6
    return found


async def _parallel_texts(store: StateStore, run_id: str) -> set[str]:
    """Returns the ids of the texts that were still streaming when a run stopped, if there are several.

    Nobody knows which of several texts would have become the reply, so none of them counts. A live host withdraws them
    from the conversation. If the host has died, the cluster ends them instead, and they stay in the conversation.

    The position of a text's END event tells who has ended it. A host stores the END of a finished text together with a
    step record, which follows it. The cluster adds its END events after the last step record. For example:

        offset 7     TEXT_MESSAGE_END a    the host has finished the text a
        offset 8     step record
        offset 9     TEXT_MESSAGE_END b    the cluster ends the open texts b and c
        offset 10    TEXT_MESSAGE_END c
        offset 11    the terminal event

    So this function reads backwards as far as the last step record. Here it returns `{b, c}`. Withdrawn texts and those
    of subagents do not count.
    """
    # `envelopes` has the events without the step records. `offset` begins behind the last event: 12 in the example.
    envelopes, offset = await read_other_events(store.execution.nodes, run_id)
    closed = set()
    for stored in reversed(envelopes):
        event = stored["event"]
        offset -= 1  # the expected offset of this event
        # A step record shows as a gap in the offsets. An older runlog node sends the record instead, as a RAW event.
        if stored["offset"] != offset or event["type"] == "RAW":
            break
        if event["type"] == "TEXT_MESSAGE_END" and event.get("metadata") != WITHDRAWN and "subagentRunId" not in event:
            closed.add(event["messageId"])
    return closed if len(closed) > 1 else set()
