"""Gives each tool call its own interrupt id, so that the calls in one graph node do not get each other's approvals.

LangGraph gives the n-th `interrupt()` of a node the n-th resume value, and the n-th subgraph the n-th checkpoint. This
works only if the whole node runs again. But finished calls do not run again, so a call would get the approval or the
subgraph of another call. So each tool call gets interrupt ids of its own, derived from its *call key*: the string that
identifies it across runs. LangGraph has no documented way to do this.
"""

import copy
import hashlib

from langgraph.types import Interrupt


def interrupt_id(call_key: str) -> str:
    """Returns the id of a call's interrupts, in the form that LangGraph's ids have."""
    return hashlib.sha256(call_key.encode()).hexdigest()[:32]


def interrupt_of_call(interrupt: Interrupt, namespace: str, number: int, call_key: str) -> Interrupt:
    """Gives an interrupt the id of its call instead of that of its node. An interrupt of a subgraph keeps its id.

    LangGraph derives the id from `namespace`, the path of the node. Since LangGraph 1.2.20, the id of a node's later
    interrupts also depends on their `number`, which counts the interrupts of the node.
    """
    node_ids = (Interrupt.from_ns(None, name).id for name in (namespace, f"{namespace}|{number}"))
    if interrupt.id not in node_ids:
        return interrupt
    renamed = copy.copy(interrupt)
    renamed.id = interrupt_id(call_key)
    return renamed
