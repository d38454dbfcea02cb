"""Rejects decisions on interrupts for which the graph no longer waits. LangGraph would silently ignore them.

A person could then believe that an approved tool call has run. An interrupt is *stale* if the graph has had another
turn since then (it is *overtaken*), or if another branch has raised it. Only the graph's state counts, and not how the
conversation shows the tool call: a graph that still waits takes the call from its checkpoint.

A decision is an approval, a denial, or *unclear*: its payload says neither yes nor no, like a free text.
"""

from ..._decisions import outdated_error, skipped_call_error
from .._namespaces import Graph
from .._state._state_store import StateStore
from ._decision_consent import Decisions, consent_in
from ._reopened_interrupts import ReopenedInterrupts


async def check_decisions(
    graph: Graph, store: StateStore, reopened: ReopenedInterrupts | None, *, has_messages: bool
) -> bool:
    """Checks the decisions of this run, and returns whether the graph must run.

    It raises if the graph would ignore an approval. It also raises for a stale unclear decision, unless the run has
    messages or a decision that is not stale.

    `store` has the graph's stored state and this run's decisions. `reopened` knows what has happened since the
    interrupts that this run resumes. `has_messages` says whether the run's input has messages.
    """
    decisions = store.decisions()
    overtaken = {id: decisions[id] for id in decisions if reopened and reopened.is_overtaken(id)}
    open_ids = await _open_interrupt_ids(graph, store) if overtaken or store.run_decisions.for_other_branches else set()
    # An overtaken interrupt is not stale if the graph has raised it again.
    stale = {id: overtaken[id] for id in overtaken if id not in open_ids} | store.run_decisions.for_other_branches
    current = _without(decisions, stale)

    brings_more = has_messages or bool(current)
    _check_stale(store, stale, brings_more=brings_more)
    store.resume_values()  # only a check: it fails the run if HumanInTheLoopMiddleware cannot take an approval
    await _check_approved_calls(graph, store, reopened, current)
    # The graph runs, unless it is paused and this run only closes stale interrupts. It would then raise its open
    # interrupts again.
    return brings_more or not open_ids


def _without(decisions: Decisions, excluded: Decisions) -> Decisions:
    return {id: decision for id, decision in decisions.items() if id not in excluded}


async def _open_interrupt_ids(graph: Graph, store: StateStore) -> set[str]:
    state = await graph.aget_state({"configurable": {"thread_id": store.execution.held_run.thread_id}})
    return {interrupt.id for interrupt in state.interrupts}


def _check_stale(store: StateStore, stale: Decisions, *, brings_more: bool) -> None:
    """A stale approval fails the run, even if the agent catches the error. A stale denial does no harm.

    A stale unclear decision raises an error that the agent may catch, and only if the run brings nothing else.
    """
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
    approved = [id for id in decisions if id in store.run_decisions.about_tool_calls and consent_in(decisions[id])]
    if not reopened or not approved:
        return
    settings = {"thread_id": store.execution.held_run.thread_id, "checkpoint_id": reopened.checkpoint_id}
    paused = await graph.aget_state({"configurable": settings})
    if not paused.tasks:
        advice = "Invoke the graph that has asked before any other, and keep its node names."
        raise store.execution.fail(skipped_call_error(approved[0], advice))
