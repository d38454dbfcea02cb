"""Rejects decisions on interrupts for which the graph no longer waits. LangGraph would silently ignore them.

A person could then believe that an approved tool call has run. An interrupt is stale if the graph has had another turn
since then (it is *overtaken*), or if another branch has raised it. The conversation's version of the call does not
matter: a graph that still waits gives its tool the call from the checkpoint.
"""

from .._decisions import outdated_error, skipped_call_error
from ._namespaces import Graph
from ._reopened_interrupts import ReopenedInterrupts
from ._resume_values import Decisions, consent_in
from ._state_store import StateStore


async def check_decisions(
    graph: Graph, store: StateStore, reopened: ReopenedInterrupts | None, *, has_messages: bool
) -> bool:
    """Raises if the graph would ignore an approval, or an unclear decision that is all the run brings.

    It returns False if the run only closes older interrupts. The graph must not run then, because it would raise its
    open interrupts again.
    """
    decisions = store.decisions()
    overtaken = {id: decisions[id] for id in decisions if reopened and reopened.is_overtaken(id)}
    open_ids = await _open_interrupt_ids(graph, store) if overtaken or store.other_branch_decisions else set()
    # An overtaken interrupt is not stale if the graph has raised it again.
    stale = {id: overtaken[id] for id in overtaken if id not in open_ids} | store.other_branch_decisions
    current = _without(decisions, stale)

    brings_more = has_messages or bool(current)
    _check_stale(store, stale, brings_more=brings_more)
    store.resume_values()  # it raises for an approval that the middleware cannot take
    await _check_approved_calls(graph, store, reopened, current)
    return brings_more or not open_ids


def _without(decisions: Decisions, excluded: Decisions) -> Decisions:
    return {id: decision for id, decision in decisions.items() if id not in excluded}


async def _open_interrupt_ids(graph: Graph, store: StateStore) -> set[str]:
    state = await graph.aget_state({"configurable": {"thread_id": store.execution.held_run.thread_id}})
    return {interrupt.id for interrupt in state.interrupts}


def _check_stale(store: StateStore, stale: Decisions, *, brings_more: bool) -> None:
    """A stale approval fails the run. A stale denial does no harm."""
    for id, decision in stale.items():
        consent = consent_in(decision)
        if consent:
            raise store.execution.fail(outdated_error(id))
        is_unclear = consent is None
        if is_unclear and not brings_more:
            raise outdated_error(id)


async def _check_approved_calls(
    graph: Graph, store: StateStore, reopened: ReopenedInterrupts | None, decisions: Decisions
) -> None:
    """An approved tool call needs a paused node. There is none if this is another graph, or the node was renamed."""
    approved = [id for id in decisions if id in store.tool_call_interrupts and consent_in(decisions[id])]
    if not reopened or not approved:
        return
    settings = {"thread_id": store.execution.held_run.thread_id, "checkpoint_id": reopened.checkpoint_id}
    paused = await graph.aget_state({"configurable": settings})
    if not paused.tasks:
        advice = "Invoke the graph that has asked before any other, and keep its node names."
        raise store.execution.fail(skipped_call_error(approved[0], advice))
