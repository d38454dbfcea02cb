"""Separates the interrupts and subgraphs of tool calls that run in the same node.

LangGraph gives the n-th `interrupt()` of a node the n-th answer, and the n-th subgraph the n-th checkpoint. This works
only if the whole node runs again. But finished calls do not run again, so a call would get the approval or the subgraph
of another one. LangGraph has no documented way to change the numbering.
"""

import hashlib

from langgraph.types import Interrupt


def interrupt_id(call: str) -> str:
    """Returns the id of a call's interrupts, in the form that LangGraph's ids have."""
    return hashlib.sha256(call.encode()).hexdigest()[:32]


def own_interrupt(interrupt: Interrupt, namespace: str, call: str) -> Interrupt:
    """Gives an interrupt the id of its call in place of that of its node. An interrupt of a subgraph keeps its id."""
    if interrupt.id != Interrupt.from_ns(None, namespace).id:
        return interrupt
    return Interrupt(interrupt.value, id=interrupt_id(call))
