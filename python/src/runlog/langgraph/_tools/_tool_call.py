"""Describes one tool call of a graph, and gives it the key under which its result is stored.

A node can run again on a new host or in the next run. Its calls must then get the same *call keys*, which have the form
`NAMESPACE CALL_ID CHECKSUM COUNT`. The id alone is not unique: a node can use it for other arguments (the checksum
covers the tool's name and arguments), or twice for the same arguments (the count).
"""

import asyncio
import json
import zlib
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass, field
from typing import Any

from langchain_core.messages import ToolCall, ToolMessage
from langchain_core.runnables.config import var_child_runnable_config
from langgraph.prebuilt.tool_node import ToolCallRequest
from langgraph.types import Command

from ..._api_types import JsonObject
from ..._tool_call_ids import logged_id
from .._state._graph_state import GraphState
from ._tool_state_writes import Writes, replay

Result = ToolMessage | Command[Any]
Execute = Callable[[ToolCallRequest], Awaitable[Result]]


@dataclass
class DurableCall:
    """One tool call, and how to execute it."""

    request: ToolCallRequest
    execute: Execute
    repeat: bool
    """Whether the tool may run again after a host has died during the call."""
    no_repeat: Collection[str]
    """The option `no_repeat` of the `durable_tools` that wraps this call."""
    edit: JsonObject | None
    """The new `name` and `args`, if a person has edited the call while approving it."""
    namespace: str
    id: str
    """The tool call id in the log. It can differ from the provider's id, which the graph's messages have."""
    key: str
    """The call key, which identifies the call across hosts and runs."""
    task: asyncio.Task[Any]
    is_hidden: bool
    """Whether the call belongs to a reply that readers do not see. They then get neither the call nor its result."""
    can_be_masked: bool
    """Whether middleware around the step, or a hook of the agent, can change the result before the model gets it."""
    writes: Writes = field(default_factory=list)
    """What the tool has written directly to the graph's state."""

    @property
    def published_id(self) -> str | None:
        return None if self.is_hidden else self.id

    async def run(self) -> Result:
        """Runs the tool. Call it in its own task: it gives later middleware the call's config and resume values."""
        var_child_runnable_config.set(self.request.runtime.config)
        return await self.execute(self.request)

    def replay(self, stored: Any) -> Result:
        """Returns a stored result instead of running the tool, and repeats the tool's writes to the graph's state."""
        result: Result = replay(stored, self.request.runtime.config)
        return result

    def error(self, content: str) -> ToolMessage:
        tool_call = self.request.tool_call
        return ToolMessage(content, tool_call_id=tool_call["id"] or "", name=tool_call["name"], status="error")


class CallKeys:
    """Makes the call keys of one invocation."""

    def __init__(self) -> None:
        self._counts_by_node: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def next(self, state: GraphState, tool_call: ToolCall, edit: JsonObject | None, namespace: str) -> str:
        """Returns the key of a node's next call."""
        call_id = tool_call["id"] and logged_id(tool_call["id"])
        prefix = f"{namespace} {call_id}"
        key_without_count = f"{prefix} {checksum_of(tool_call)}"
        if edit:
            # An edited call has the checksum of the edit. But old records have it under the original
            # checksum, and such a call must keep its key.
            stored_keys = {*state.tools_in_progress, *state.tool_results, *state.tool_resume_values}
            if f"{key_without_count} 1" not in stored_keys:
                key_without_count = f"{prefix} {checksum_of(edit)}"
        counts = self._counts_by_node[namespace]
        counts[key_without_count] += 1
        return f"{key_without_count} {counts[key_without_count]}"

    def release(self, call: DurableCall) -> None:
        """Frees the key of a call that has raised, so that a retry by middleware gets the same key."""
        key_without_count = call.key.rpartition(" ")[0]
        self._counts_by_node[call.namespace][key_without_count] -= 1

    def restart_node(self, namespace: str) -> None:
        """Makes the counts of a node begin again."""
        self._counts_by_node.pop(namespace, None)


def checksum_of(call: ToolCall | JsonObject) -> str:
    """Returns a checksum of the name and the arguments of a call."""
    content = json.dumps([call["name"], call["args"]], default=lambda value: type(value).__name__)
    return f"{zlib.crc32(content.encode()):x}"
