"""Stores the interrupts that tools raise, and gives each tool the decisions on its own interrupts.

A tool that has called `interrupt()` runs from its start after the decision. So it needs the decisions on all its
earlier interrupts again, followed by the new one. LangGraph calls them "resume values", and gives the n-th one to the
n-th `interrupt()`.

`call.key` identifies a tool call across hosts and runs. All interrupts of a call have the same id, which is a hash of
that key. The `Saver` is the checkpointer, which stores the graph's state in the log as a list of operations.
"""

from collections import defaultdict
from typing import Any, NamedTuple

from langgraph.errors import GraphInterrupt
from langgraph.types import Interrupt

from .._private_api import isolate_call_counters
from .._resume._decision_consent import Decisions
from .._state._checkpointer import Saver
from ._interrupt_isolation import interrupt_id, interrupt_of_call
from ._tool_call import DurableCall


class Resumption(NamedTuple):
    """What one attempt of a tool has got."""

    resume_values: list[Any]
    next_interrupt: int
    """LangGraph's number for the first interrupt without a resume value."""


class ToolInterrupts:
    """The interrupts of the tool calls in one invocation."""

    def __init__(self, saver: Saver, decisions: Decisions) -> None:
        self.call_ids: dict[str, str | None] = {}
        """The published id of the tool call for each interrupt."""
        self._saver, self._decisions = saver, decisions
        self._raised_by_node: defaultdict[str, dict[str, Interrupt]] = defaultdict(dict)

    def resume(self, call: DurableCall) -> Resumption:
        """Prepares a call for an attempt: it puts the call's resume values into its config."""
        stored = self._saver.store.state.tool_resume_values.get(call.key)
        resume_values = self._saver.load(stored) if stored else []
        hashed_key = interrupt_id(call.key)
        if hashed_key in self._decisions:
            resume_values.append(self._decisions[hashed_key])
        # Each call numbers its subgraphs from a hash of its key, so that parallel calls never share a subgraph's state.
        first_subgraph = int(hashed_key[:12], 16)
        # This replaces LangGraph's counters of interrupts and subgraphs in the config, for this call only.
        next_interrupt = isolate_call_counters(
            call.request.runtime.config, resume_values, first_subgraph=first_subgraph
        )
        return Resumption(resume_values, next_interrupt)

    async def store(self, call: DurableCall, error: GraphInterrupt, resumption: Resumption) -> None:
        """Stores that a tool has paused, with the resume values that it has used."""
        # LangGraph derives an interrupt's id from its node, which parallel calls share. Use the id of the call instead.
        interrupts = [
            interrupt_of_call(interrupt, call.namespace, resumption.next_interrupt, call.key)
            for interrupt in error.args[0]
        ]
        ids = [interrupt.id for interrupt in interrupts]
        # `tool_pause` stores the resume values for the next attempt. `ask` stores which interrupts the call has raised.
        pause = ["tool_pause", call.key, self._saver.dump(resumption.resume_values)]
        await self._saver.store.commit([pause, ["ask", ids]])
        # The call's decision is now among the stored resume values. It must not resume the new interrupt, too.
        self._decisions.pop(interrupt_id(call.key), None)
        self._raised_by_node[call.namespace].update(zip(ids, interrupts, strict=True))
        self.call_ids.update(dict.fromkeys(ids, call.published_id))

    def of_node(self, namespace: str) -> GraphInterrupt | None:
        """Returns the interrupts of all calls of a node."""
        interrupts = self._raised_by_node.get(namespace)
        return GraphInterrupt(tuple(interrupts.values())) if interrupts else None

    def restart_node(self, namespace: str) -> None:
        """Forgets the interrupts of a node's last attempt."""
        self._raised_by_node.pop(namespace, None)
