"""Copies an app for one turn, and gives the copy models and tools that are steps. The user's objects stay as they are.

ADK decides by the classes of agents, models and tools, so each copy keeps its class.
"""

import copy
import inspect
from typing import Any

from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext, LlmAgent, LoopAgent, ParallelAgent, SequentialAgent
from google.adk.agents.readonly_context import ReadonlyContext
from google.adk.apps import App
from google.adk.auth.auth_tool import AuthConfig
from google.adk.code_executors import BuiltInCodeExecutor
from google.adk.models.llm_request import LlmRequest
from google.adk.planners import BuiltInPlanner
from google.adk.plugins import BasePlugin
from google.adk.tools.agent_tool import AgentTool
from google.adk.tools.base_tool import BaseTool
from google.adk.tools.base_toolset import BaseToolset
from google.adk.tools.function_tool import FunctionTool
from google.adk.tools.tool_context import ToolContext
from google.adk.workflow import BaseNode, Workflow
from pydantic import BaseModel

from ._compaction import durable_compaction
from ._model_step import ModelStep
from ._tool_step import ToolStep, is_of_mcp
from ._turn import ID_PREFIX, Turn

_KNOWN_AGENTS = (BaseAgent, LlmAgent, LoopAgent, ParallelAgent, SequentialAgent)


def durable_app(app: App, turn: Turn) -> App:
    """Raises TypeError for a part that would act again after a takeover."""
    root = _Copier(turn, app.plugins).copy_of(app.root_agent)
    turn.no_repeat.check()
    compaction = app.events_compaction_config and durable_compaction(app.events_compaction_config, root, turn)
    plugins = [_Plugin(turn), *app.plugins]
    return app.model_copy(update={"root_agent": root, "plugins": plugins, "events_compaction_config": compaction})


class _Copier:
    def __init__(self, turn: Turn, plugins: list[BasePlugin]) -> None:
        self._turn, self._plugins = turn, plugins
        self._copies: dict[int, Any] = {}
        self._is_in_tool = False
        self._is_parallel = False

    def copy_of(self, value: Any) -> Any:
        """Follows all fields, because an agent of the user's own class can keep its sub-agents in any of them."""
        if type(value) in (list, tuple):
            return type(value)(map(self.copy_of, value))
        if type(value) is dict:
            return {key: self.copy_of(item) for key, item in value.items()}
        if isinstance(value, BaseNode) and not isinstance(value, BaseAgent | Workflow):
            if any(isinstance(field, BaseTool) for field in vars(value).values()):
                raise TypeError(f"The node {value.name} would run again after a takeover. Give its tool to an agent")
            return value
        is_graph = isinstance(value, BaseModel) and type(value).__module__.startswith("google.adk.workflow")
        if not (isinstance(value, BaseNode) or is_graph):
            return value
        return self._copies.get(id(value)) or self._copy_fields(value)

    def _copy_fields(self, original: BaseModel) -> BaseModel:
        if isinstance(original, BaseAgent) and not self._is_in_tool:
            _check_agent(original)
        self._is_parallel |= isinstance(original, ParallelAgent | Workflow)
        copied = self._copies[id(original)] = original.model_copy()
        vars(copied).update({name: self.copy_of(getattr(original, name)) for name in type(original).model_fields})
        if isinstance(original, LlmAgent):
            tools = [self._tool(tool, original) for tool in original.tools]
            vars(copied).update(tools=tools, model=self._model(original))
        return copied

    def _model(self, agent: LlmAgent) -> object:
        if type(agent).canonical_model_async is not LlmAgent.canonical_model_async:
            raise TypeError(f"The agent {agent.name} hides its model. Choose the model inside a BaseLlm of your own")
        rewrites_reply = agent.planner and not isinstance(agent.planner, BuiltInPlanner)
        can_mask = agent.after_model_callback or rewrites_reply or self._has_plugin_with("after_model_callback")
        # Parallel agents have no fixed order, so the name tells their steps apart.
        name = f"model {agent.name}" if self._is_parallel else "model"
        step = ModelStep(self._turn, agent.canonical_model, name, not can_mask, self._can_mask_results(agent))
        return agent.canonical_model.model_copy(update={"generate_content_async": step})

    def _tool(self, tool: Any, agent: LlmAgent) -> object:
        can_mask = self._can_mask_results(agent)
        if isinstance(tool, BaseToolset):
            return _Toolset(self._turn, tool, can_mask)
        function = tool.func if isinstance(tool, FunctionTool) else tool
        if isinstance(tool, BaseNode) or inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            remedy = "Use a function that returns its result, or an AgentTool"
            raise TypeError(f"A tool of {agent.name} adds events to the session, which a new host would lack. {remedy}")
        tool = tool if isinstance(tool, BaseTool) else FunctionTool(tool)
        self._turn.no_repeat.note([tool])
        if not isinstance(tool, AgentTool):
            return ToolStep.around(tool, self._turn, can_mask)

        # A sub-agent with a `mode` works on the chat's session, so each host must go through its steps.
        is_delegation = type(tool) is not AgentTool and any(tool.agent is one for one in agent.sub_agents)
        tool, was_in_tool = copy.copy(tool), self._is_in_tool
        self._is_in_tool |= not is_delegation
        tool.agent = self.copy_of(tool.agent)
        self._is_in_tool = was_in_tool
        return ToolStep.around(tool, self._turn, can_mask, is_step=not is_delegation)

    def _can_mask_results(self, agent: LlmAgent) -> bool:
        return bool(agent.after_tool_callback) or self._has_plugin_with("after_tool_callback")

    def _has_plugin_with(self, callback: str) -> bool:
        """`on_event_callback` can change everything."""
        methods = [
            (getattr(plugin, name), name) for plugin in self._plugins for name in (callback, "on_event_callback")
        ]
        return any(getattr(method, "__func__", None) is not getattr(BasePlugin, name) for method, name in methods)


def _check_agent(agent: BaseAgent) -> None:
    """In an AgentTool, all of an agent's work is part of a step."""
    kind = next(kind for kind in type(agent).__mro__ if kind.__module__.startswith("google.adk."))
    runs_code = isinstance(agent, LlmAgent) and not isinstance(agent.code_executor, BuiltInCodeExecutor | None)
    if kind not in _KNOWN_AGENTS or runs_code:
        raise TypeError(f"The agent {agent.name} would act again after a takeover. Call it through an AgentTool")


class _Toolset(BaseToolset):
    """Offers the tools of another toolset as steps."""

    def __init__(self, turn: Turn, inner: BaseToolset, can_mask: bool) -> None:
        super().__init__(disable_invocation_cache=True)
        self._turn, self._inner, self._can_mask = turn, inner, can_mask
        turn.no_repeat.unlisted.add(inner)

    async def get_tools(self, readonly_context: ReadonlyContext | None = None) -> list[BaseTool]:
        tools = await self._inner.get_tools_with_prefix(readonly_context)
        self._turn.no_repeat.note(tools)
        if is_of_mcp(self._inner) and not callable(self._inner.tool_filter):  # others can depend on the state
            self._turn.no_repeat.unlisted.discard(self._inner)
        return [ToolStep.around(tool, self._turn, self._can_mask) for tool in tools]

    async def process_llm_request(self, *, tool_context: ToolContext, llm_request: LlmRequest) -> None:
        await self._inner.process_llm_request(tool_context=tool_context, llm_request=llm_request)

    def get_auth_config(self) -> AuthConfig | None:
        return self._inner.get_auth_config()

    async def close(self) -> None:
        await self._inner.close()


class _Plugin(BasePlugin):
    """Comes before the app's plugins, and returns nothing, so that they all run."""

    def __init__(self, turn: Turn) -> None:
        super().__init__("runlog")
        self._turn = turn

    async def before_agent_callback(self, *, agent: BaseAgent, callback_context: object) -> None:
        if isinstance(agent, LlmAgent) and not isinstance(agent.canonical_model.generate_content_async, ModelStep):
            remedy = "Keep it in a field of its parent, in the edges of a workflow, or in an AgentTool"
            raise TypeError(f"invoke has not found the agent {agent.name} in the app, so it has no steps. {remedy}")

    async def on_event_callback(self, *, invocation_context: InvocationContext, event: Event) -> None:
        """If a callback has made a call, ADK has drawn its id. A new host must find the call's step."""
        for call in event.get_function_calls():
            id = call.id or ""
            if id.startswith("adk-") and not id.startswith(ID_PREFIX) and not (call.name or "").startswith("adk_"):
                call.id = ID_PREFIX + await self._turn.run.step(f"id for {event.author}", lambda step: step.key)
                if id in (waiting := event.long_running_tool_ids or set()):
                    waiting.symmetric_difference_update({id, call.id})

    async def on_tool_error_callback(self, *, tool_context: ToolContext, **_: Any) -> None:
        """What a callback makes of an exception is only for the model."""
        self._turn.readers.failed_calls.add(str(tool_context.function_call_id))
