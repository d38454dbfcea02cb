"""The durable engine. Pydantic AI hands it each *operation*, such as a model request, and it makes that a step."""

import copy
from collections.abc import AsyncIterable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pydantic_ai import AgentStreamEvent, RunContext
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.durable_exec import (
    JSON_CODEC,
    BaseDurabilityCapability,
    DurabilityEngineSpec,
    DurableOperation,
    DurableOperationBackend,
    JournalOperationNamer,
    ModelCompactMessagesId,
    ModelRequestId,
    ToolsetCallToolId,
    durable_unit_scope,
)
from pydantic_ai.models import Model

import runlog

from ._model_step import model_step, watch_reply
from ._tool_step import tool_step

type Operation = DurableOperation[Any, Any, Any]


class RunlogDurability(BaseDurabilityCapability[Any]):
    """Makes the model requests, tools and MCP calls of an agent steps. Outside a run, it changes nothing.

    `models` names the model objects that a run can choose instead of the agent's own, as in `{"fast": model}`.
    """

    engine_spec = DurabilityEngineSpec(
        engine_name="runlog",
        durable_unit_noun="step",
        durable_container_noun="run",
        codec=JSON_CODEC,
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
        toolset_lifecycles={"function": "enter-always", "mcp": "enter-in-durable-unit", "dynamic": "enter-never"},
    )

    def __init__(self, *, models: Mapping[str, Model] | None = None, name: str | None = None) -> None:
        """`models` has the model objects that a run can choose instead of the agent's own, by any names."""
        super().__init__(models=models, name=name, event_stream_handler=watch_reply)

    def for_agent(self, agent: AbstractAgent[Any, Any]) -> AbstractCapability[Any]:
        """Binds a copy to an agent. That needs no name, because steps are counted in each run."""
        named = copy.copy(self)
        named.name = self.name or agent.name or "agent"
        return BaseDurabilityCapability.for_agent(named, agent)

    @property
    def in_durable_context(self) -> bool:
        """Whether the caller belongs to a run."""
        return runlog.current_run() is not None

    def get_durable_operation_backend(self) -> DurableOperationBackend[Any]:
        """Returns what turns operations into steps."""
        return _Backend(JournalOperationNamer(self.name))

    async def durable_sleep(self, seconds: float) -> None:
        """Waits in a step, as between two polls of a background response."""
        await _current_run().sleep("sleep", max(seconds, 0))

    @property
    def has_wrap_run_event_stream(self) -> bool:
        """The handler of events is only for the live stream of a model, so it must not make an agent stream."""
        return False

    async def wrap_run_event_stream(
        self, ctx: RunContext[Any], *, stream: AsyncIterable[AgentStreamEvent]
    ) -> AsyncIterable[AgentStreamEvent]:
        """Passes the events on. The base class would make each of them a step."""
        async for event in stream:
            yield event


@dataclass(frozen=True)
class _Backend(DurableOperationBackend[object]):
    namer: JournalOperationNamer

    def bind(self, operation: Operation) -> Any:
        return _BoundOperation(operation, self.namer.operation_name(operation.operation_id))

    def config_for_tool(self, operation: Operation, *, tool: object | None, tool_name: str) -> object:
        return {}

    def registrations(self) -> Sequence[Callable[..., object]]:
        return ()

    def execution_attempt(self) -> int:
        step = runlog.current_step()
        return step.attempt if step else 1


@dataclass(frozen=True)
class _BoundOperation:
    operation: Operation
    name: str

    async def __call__(self, params: Any, *, config: object = None) -> Any:
        try:
            return await self._perform(_current_run(), params)
        except runlog.StepFailed as failure:
            if failure.code or not isinstance(failure.__cause__, Exception):
                raise
            error = failure.__cause__  # Pydantic AI and its hooks decide by the class
        raise error

    async def _perform(self, run: runlog.Run[Any], params: Any) -> Any:
        operation = self.operation

        async def handle() -> Any:
            with durable_unit_scope():
                return await operation.handler(params)

        match operation.operation_id:
            case ModelRequestId(model_name=model) | ModelCompactMessagesId(model_name=model):
                request = getattr(params, "request_context", params)  # a compaction has the settings there
                ctx, settings = params.run_context, request.model_settings or {}
                return await model_step(run, ctx, model, settings, handle, operation.result_codec)
            case ToolsetCallToolId():
                return await tool_step(run, params.ctx, params.name, handle, operation.result_codec)

        async def work(_: runlog.Step) -> object:
            return operation.result_codec.dump(await handle())

        # The hooks of parallel tool calls have no fixed order, so the id of the call tells their steps apart.
        ctx = getattr(params, "ctx", None) or params.run_context
        name = f"{self.name} {ctx.tool_call_id}" if ctx and ctx.tool_call_id else self.name
        return operation.result_codec.load(await run.step(name, work))


def _current_run() -> runlog.Run[Any]:
    run = runlog.current_run()
    assert run is not None, "Pydantic AI calls the engine only in a durable context"
    return run
