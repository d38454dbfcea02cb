"""Rejects decisions on interrupts for which the graph no longer waits. LangGraph would silently ignore them.

A person could then believe that an approved tool call has run. An interrupt is stale if the graph has had another turn
since then (it is *overtaken*), or if another branch has raised it. The conversation's version of the call does not
matter: a graph that still waits gives its tool the call from the checkpoint.
"""

from typing import Any

from langgraph.pregel import Pregel

from .._decisions import outdated_error, skipped_call_error
from ._reopened_interrupts import ReopenedInterrupts
from ._resume_values import consent_in
from ._state_store import StateStore


async def check_decisions(
    graph: Pregel[Any, Any, Any, Any], store: StateStore, reopened: ReopenedInterrupts | None, *, has_messages: bool
) -> bool:
    """Raises if the graph would ignore an approval, or an unclear decision that is all the run brings.

    It returns False if the run only closes older interrupts. The graph must not run then, because it would raise its
    open interrupts again.

    The function sorts the run's decisions into three groups:

    - `overtaken`: the graph has had another turn since it raised the interrupt.
    - `ignored`: the overtaken ones whose interrupt is not open now, and those for interrupts of other branches. Among
      these, an approval fails the run, and a denial is harmless.
    - `approved`: the approvals of tool calls that are not ignored. The graph must have a paused node for them.
    """
    thread = {"thread_id": store.execution.held_run.thread_id}
    decisions = store.decisions()

    # Find the decisions that the graph would ignore. An overtaken interrupt is not stale if it is open again.
    overtaken = {id: decisions[id] for id in decisions if reopened and reopened.is_overtaken(id)}
    open_ids: set[str] = set()
    if overtaken or store.other_branch_decisions:
        state = await graph.aget_state({"configurable": thread})
        open_ids = {one.id for one in state.interrupts}
    ignored = {id: overtaken[id] for id in overtaken if id not in open_ids} | store.other_branch_decisions

    # An ignored denial does no harm. A decision that is neither yes nor no (`consent is None`) raises only if the run
    # has nothing else for the graph.
    brings_more = has_messages or bool(decisions.keys() - ignored.keys())
    for id, decision in ignored.items():
        if consent := consent_in(decision):
            raise store.execution.fail(outdated_error(id))
        if consent is None and not brings_more:
            raise outdated_error(id)
    store.resume_values()  # it raises for an approval that the middleware cannot take

    # An approved tool call needs a paused node. There is none if this is another graph, or if the node was renamed.
    approved = [
        id for id in decisions if id in store.tool_call_interrupts and id not in ignored and consent_in(decisions[id])
    ]
    if reopened and approved:
        paused = await graph.aget_state({"configurable": thread | {"checkpoint_id": reopened.checkpoint_id}})
        if not paused.tasks:
            advice = "Invoke the graph that has asked before any other, and keep its node names."
            raise store.execution.fail(skipped_call_error(approved[0], advice))
    return brings_more or not open_ids
