"""Separates the interrupts and subgraphs of tool calls that run in the same node.

LangGraph gives the n-th `interrupt()` of a node the n-th answer, and the n-th subgraph the n-th checkpoint. This works
only if the whole node runs again. But finished calls do not run again, so a call would get the approval or the subgraph
of another one. LangGraph has no documented way to change the numbering.
"""

import hashlib
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.types import Interrupt

from ._private import renumber


def isolate(config: RunnableConfig, call: str, answers: list[Any]) -> None:
    """Changes the config of one call, so that its interrupts get these answers and its subgraphs their own numbers."""
    renumber(config, answers, int(interrupt_id(call)[:12], 16))


def interrupt_id(call: str) -> str:
    """Returns the id of a call's interrupts, in the form that LangGraph's ids have."""
    return hashlib.sha256(call.encode()).hexdigest()[:32]


def own_interrupt(interrupt: Interrupt, namespace: str, call: str) -> Interrupt:
    """Gives an interrupt the id of its call in place of that of its node. An interrupt of a subgraph keeps its id."""
    if interrupt.id != Interrupt.from_ns(None, namespace).id:
        return interrupt
    return Interrupt(interrupt.value, id=interrupt_id(call))
