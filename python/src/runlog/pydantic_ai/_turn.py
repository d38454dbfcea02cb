"""The capability that `invoke` adds for one run of an agent. It connects that run with readers and with the history."""

from collections.abc import AsyncIterable
from contextvars import ContextVar
from typing import Any

from pydantic_ai import AgentStreamEvent, CallToolsNode, ModelMessage, ModelRequestNode, RunContext, ToolDefinition
from pydantic_ai.capabilities import AbstractCapability, CapabilityOrdering
from pydantic_ai.models import ModelRequestContext
from pydantic_ai.result import FinalResult
from pydantic_graph import End

import runlog

from ._history import History
from ._open_calls import OpenCalls
from ._reader_events import ReaderEvents
from ._toolset_checks import NoRepeat


class Turn(AbstractCapability[Any]):
    """The steps of models and tools find it with `turn_of`."""

    def __init__(self, run: runlog.Run[Any], history: History, calls: OpenCalls, no_repeat: NoRepeat) -> None:
        super().__init__()
        self._history, self._calls, self._no_repeat = history, calls, no_repeat
        self._outer_step = runlog.current_step()
        self._run_id: str | None = None
        self._messages: list[ModelMessage] | None = None
        self.readers = ReaderEvents(run, f"pydantic-ai {history.invocation}", calls.shown)
        self.edits = calls.edits
        """The arguments that approvers have chosen, by the id of the call."""
        self.no_repeat = no_repeat.names
        self.is_live = False
        """Whether readers get a reply while it is streamed."""

    def is_own(self, ctx: RunContext[Any]) -> bool:
        """Returns whether the caller belongs to the invoked agent, and not to an inner agent or a running tool."""
        return ctx.run_id == self._run_id and runlog.current_step() is self._outer_step

    def save(self) -> None:
        """Saves the messages of the agent. Before its first request or tool, they can lack the newest one."""
        if self._messages is not None:
            self._history.save(self._messages)

    def get_ordering(self) -> CapabilityOrdering:
        """Readers get the events after all other capabilities."""
        return CapabilityOrdering(position="outermost")

    async def before_run(self, ctx: RunContext[Any]) -> None:
        """Finds out whether a capability can mask the stream. It gets a reply only when the model's step has ended."""
        capabilities: list[AbstractCapability[Any]] = []
        assert ctx.root_capability is not None
        ctx.root_capability.apply(capabilities.append)
        self.is_live = not any(one.has_wrap_run_event_stream for one in capabilities if one is not self)
        self._run_id = ctx.run_id

    async def prepare_tools(self, ctx: RunContext[Any], tool_defs: list[ToolDefinition]) -> list[ToolDefinition]:
        """Checks `no_repeat`, now that the tools of MCP servers are known."""
        self._no_repeat.check(tool_defs)
        return tool_defs

    async def wrap_run_event_stream(
        self, ctx: RunContext[Any], *, stream: AsyncIterable[AgentStreamEvent]
    ) -> AsyncIterable[AgentStreamEvent]:
        """Publishes the events."""
        async for event in self.readers.publish(stream):
            yield event

    async def before_model_request(self, ctx: RunContext[Any], request_context: ModelRequestContext) -> Any:
        """Saves the results of the tools, in case the run is lost."""
        self._messages = ctx.messages
        self._history.save_progress(ctx.messages)
        return request_context

    async def after_model_request(self, ctx: RunContext[Any], *, request_context: Any, response: Any) -> Any:
        """Forgets the calls of the last reply, because a provider can use their ids again."""
        self._history.unapproved.clear()
        return response

    async def before_node_run(self, ctx: RunContext[Any], *, node: Any) -> Any:
        """Saves the calls of a reply before their tools run, in case the run is lost."""
        if isinstance(node, CallToolsNode) and node.model_response.tool_calls:
            self._messages = ctx.messages
            self._history.save_progress(ctx.messages)
        return node

    async def after_node_run(self, ctx: RunContext[Any], *, node: Any, result: Any) -> Any:
        """Ends the run after the decided calls, if others of their reply still wait."""
        if not (self._calls.are_waiting and isinstance(node, CallToolsNode)):
            return result
        if isinstance(result, ModelRequestNode):
            ctx.messages.append(result.request)
            result = End(FinalResult(self._calls.waiting))
        ctx.messages[:] = self._calls.without_placeholders(ctx.messages)
        return result


current_turn: ContextVar[Turn | None] = ContextVar("runlog_pydantic_ai_turn", default=None)


def turn_of(ctx: RunContext[Any]) -> Turn | None:
    """Returns the turn whose replies and results readers get, if the caller belongs to it."""
    turn = current_turn.get()
    return turn if turn and turn.is_own(ctx) else None
