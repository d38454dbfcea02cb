"""Gives results to the tool calls that the last run has left open, before a new turn begins.

That run has stopped during the calls, or the user has sent a new message instead of a decision. Models reject a call
without a result, and a frontend would show it as running forever.

So each result goes to two places: into the graph's messages for the model, and into the run's log for readers, which is
called "publishing". A result has the text `MISSING_RESULT` if the conversation has none for its call.
"""

import uuid
from typing import Any

from langchain_core.messages import ToolMessage

from ..._api_types import JsonObject
from ..._cluster._run_reads import find_run
from ..._events import CANCELLED, INTERRUPTED, TIMED_OUT, result_event
from ..._prompt_sanitizing import MISSING_RESULT, with_effect_warning
from ..._steps._execution import Execution
from ..._tool_call_ids import logged_id
from .._namespaces import OUTERMOST
from .._resume._reopened_interrupts import ReopenedInterrupts
from .._resume._tool_rerun_rules import StartedCall
from .._state._checkpointer import Saver
from .._state._state_store import StateStore
from .._transcript._messages_to_ag_ui import result_for_readers
from ._conversation_tool_results import is_same_call_id, missing_results
from ._finished_tool_writes import returned_results
from ._user_message_content import blocks_of


async def publish_missing_results(saver: Saver, results: list[ToolMessage]) -> None:
    """Publishes those of the results for open calls that readers lack.

    It also changes `results` in place. An outdated result (see `_is_outdated`) becomes the error "interrupted". One
    with files gets the blocks that its tool has returned. One for a call that a failure has left open gets a warning.
    """
    execution = saver.store.execution
    # A run can resume an interrupt, start tools, and fail. These are the calls of such runs that the graph has no
    # result for, by their ids.
    started_after_decision = (await ReopenedInterrupts.read(saver)).calls().open if results else {}
    published_calls = _published_calls(execution)
    events = []
    for result in results:
        call_id = logged_id(result.tool_call_id)
        if _is_outdated(result, started_after_decision.get(call_id)):
            result.content, result.status = INTERRUPTED, "error"
        elif result.content != MISSING_RESULT:
            _restore_blocks(saver, result)
            continue  # this result comes from the conversation, so readers have it
        # Readers must not get a result without its call. They lack the calls of a model with the tag `nostream`.
        is_call_published = any(is_same_call_id(call["id"], call_id) for call in published_calls)
        if is_call_published and not execution.has_result_by_call_id.get(call_id):
            events.append(result_event(call_id, result.text, {"interrupted": True}))
    if events:
        await execution.commit(events)
    missing = [result for result in results if result.content == MISSING_RESULT]
    if missing and await _has_failed_without_interrupt(saver.store):
        for result in missing:
            result.content = with_effect_warning(MISSING_RESULT)


async def close_calls_of_subgraphs(saver: Saver, conversation: list[JsonObject], closed_call_ids: set[str]) -> None:
    """Gives error results to the tool calls of subgraphs that paused in the last run, and get no decision.

    Readers have seen these calls. A subgraph with `checkpointer=True` also sends them to its model again.
    `closed_call_ids` has the calls that have a result already, and is updated.
    """
    store = saver.store
    state, thread_id = store.state, store.execution.held_run.thread_id
    last_run = _run_before_retries(store)
    for namespace, checkpoint_id in [*state.paused(thread_id)]:
        saved = state.checkpoints[thread_id, namespace][checkpoint_id]
        if namespace == OUTERMOST:
            continue  # it gets its results with the input
        if "messages" not in saved.values or state.paused_in[thread_id, namespace] != last_run:
            continue  # it has no messages, or has paused in an older run than the last one
        messages = saver.load(saved.values["messages"])
        results = await _close_calls(saver, messages, conversation, closed_call_ids)
        if results:
            values = saved.values | {"messages": saver.dump([*messages, *results])}
            # Store the checkpoint again with the longer messages. The operation has the same id, so it replaces the
            # old checkpoint. `GraphState.apply` lists the fields of each operation.
            await store.commit(
                [["checkpoint", thread_id, namespace, checkpoint_id, saved.parent_id, saved.body, values]]
            )


async def _close_calls(
    saver: Saver, messages: Any, conversation: list[JsonObject], closed_call_ids: set[str]
) -> list[ToolMessage]:
    """Publishes and returns the results for the open calls at the end of a subgraph's messages."""
    if not isinstance(messages, list):
        return []
    missing = missing_results(messages, conversation)
    results = [result for result in missing if result.tool_call_id not in closed_call_ids]
    await publish_missing_results(saver, results)
    for result in results:
        result.id = str(uuid.uuid4())
        closed_call_ids.add(result.tool_call_id)
    return results


def _restore_blocks(saver: Saver, result: ToolMessage) -> None:
    """The parts in the conversation lack fields such as the name of a file. The stored result has all of them."""
    if isinstance(result.content, str):
        return
    for returned in returned_results(saver, result.tool_call_id):
        parts = result_for_readers(returned.content)
        # They differ if a node has edited the result since, or if the stored one belongs to another call with this id.
        if isinstance(parts, list) and blocks_of(parts) == result.content:
            result.content = returned.content
            return


def _is_outdated(result: ToolMessage, started: StartedCall | None) -> bool:
    """Reports whether a result is older than an execution of its tool that was cut off.

    For example, a call is denied, and that run fails. The person then approves the call, and the next run is cut off
    inside the tool. The tool may have had its effect, so the denial would mislead the model.
    """
    was_cut_off = started is not None and not (started.result or started.error)
    return was_cut_off and result.content not in (INTERRUPTED, CANCELLED, TIMED_OUT)


async def _has_failed_without_interrupt(store: StateStore) -> bool:
    """Reports whether the last run can have begun the tools of its open calls. After a pause, they lack an approval."""
    execution, run_id = store.execution, _run_before_retries(store)
    if not run_id or await store.failed_resumes().decisions_of(run_id):  # `_is_outdated` knows what that has begun
        return False
    run = await find_run(execution.nodes, run_id, retry_timeout=execution.held_run.retry_timeout)
    return bool(run and run["status"] in ("failed", "lost", "cancelled"))


def _published_calls(execution: Execution) -> list[JsonObject]:
    return [call for message in execution.recent_messages for call in message.get("toolCalls") or ()]


def _run_before_retries(store: StateStore) -> str | None:
    """Returns the last run of the state, apart from this one and the failed runs that it retries."""
    earlier_runs = [run_id for run_id in store.run_ids if run_id not in store.own_runs]
    return earlier_runs[-1] if earlier_runs else None
