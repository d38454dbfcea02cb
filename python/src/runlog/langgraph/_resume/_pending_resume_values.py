"""Selects the decisions of a run with which LangGraph must resume the graph's interrupts.

A decision is a person's response to an interrupt, and comes with the input of the run. An earlier host, or a failed
run, can have used some of the decisions already. The `StateStore` has the graph's state from the log, which shows that.
"""

from ..._cluster._run_reads import find_run
from .._namespaces import Graph
from .._state._state_store import StateStore
from ._decision_consent import Decisions, is_denial
from ._human_in_the_loop import rejection_for


async def unused_decisions(graph: Graph, store: StateStore) -> Decisions:
    """Returns the resume values that the graph still needs, by the ids of their interrupts."""
    decisions: Decisions = {}
    for id, decision in store.resume_values().items():
        # An interrupt is superseded if its graph node has used the decision, and has then raised another interrupt.
        # LangGraph would apply the decision to that new interrupt, which no person has seen yet.
        if id in store.state.superseded_interrupts:
            continue
        # Only a run that has ended as `waiting` has shown the interrupt to a person.
        # If another run, such as this one, has raised it again, the decision is not passed on.
        if await _has_ended_as_waiting(store, store.state.last_raising_run[id]):
            decisions[id] = decision
    return decisions | await _as_rejections(graph, store, decisions)


async def _has_ended_as_waiting(store: StateStore, run_id: str) -> bool:
    run = await find_run(store.execution.nodes, run_id, retry_timeout=store.execution.held_run.retry_timeout)
    return bool(run and run["status"] == "waiting")


async def _as_rejections(graph: Graph, store: StateStore, decisions: Decisions) -> Decisions:
    """Returns the denials and the cancels (None) in the format that LangChain's approval middleware expects."""
    denied = {id for id, decision in decisions.items() if is_denial(decision)}
    if not denied:
        return {}
    state = await graph.aget_state({"configurable": {"thread_id": store.execution.held_run.thread_id}})
    return {
        interrupt.id: rejection_for(interrupt.value, decisions[interrupt.id])
        for interrupt in state.interrupts
        if interrupt.id in denied
    }
