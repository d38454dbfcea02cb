"""Separates the interrupts and subgraphs of tool calls that run in the same node.

LangGraph gives the n-th `interrupt()` of a node the n-th answer, and the n-th subgraph the n-th checkpoint. This works
only if the whole node runs again. But finished calls do not run again, so a call would get the approval or the subgraph
of another one. LangGraph has no documented way to change the numbering. This module is the only one that uses the
private members of a node's config.
"""

import dataclasses
import hashlib
import itertools
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.runnables import RunnableConfig
from langgraph.pregel._messages import StreamMessagesHandler
from langgraph.types import Interrupt

_SCRATCHPAD = "__pregel_scratchpad"


def isolate(config: RunnableConfig, call: str, answers: list[Any]) -> None:
    """Changes the config of one call, so that its interrupts get these answers and its subgraphs their own numbers."""
    try:
        node = config["configurable"][_SCRATCHPAD]
        own = dataclasses.replace(
            node,
            resume=[*node.resume, *answers],
            interrupt_counter=itertools.count(len(node.resume)).__next__,
            subgraph_counter=itertools.count(int(interrupt_id(call)[:12], 16)).__next__,
        )
    except (KeyError, AttributeError, TypeError) as error:
        raise RuntimeError("durable_tools does not work with this version of LangGraph") from error
    config["configurable"] = {**config["configurable"], _SCRATCHPAD: own}


def streaming_handler() -> BaseCallbackHandler:
    """Returns a handler that makes models stream, and does not change how nodes run.

    The stream mode `messages` does the same. But with it, LangGraph 1.2 raises errors that an `error_handler` has
    handled.
    """
    return StreamMessagesHandler(lambda _: None, subgraphs=True)


def checkpointer_of(config: RunnableConfig) -> object:
    """Returns the checkpointer of the graph in which a node runs, or of the graphs around it."""
    return config.get("configurable", {}).get("__pregel_checkpointer")


def context_of(config: RunnableConfig) -> object:
    """Returns the runtime context of the graph that reads its checkpoint with a config."""
    return getattr(config["configurable"].get("__pregel_runtime"), "context", None)


def interrupt_id(call: str) -> str:
    """Returns the id of a call's interrupts, in the form that LangGraph's ids have."""
    return hashlib.sha256(call.encode()).hexdigest()[:32]


def own_interrupt(interrupt: Interrupt, namespace: str, call: str) -> Interrupt:
    """Gives an interrupt the id of its call in place of that of its node. An interrupt of a subgraph keeps its id."""
    if interrupt.id != Interrupt.from_ns(None, namespace).id:
        return interrupt
    return Interrupt(interrupt.value, id=interrupt_id(call))
