"""Variants of the desk, each with another way in which ADK puts agents together."""

from collections.abc import AsyncGenerator
from typing import Any

from desk import Desk
from google.adk import Agent, Event, Workflow
from google.adk.agents import BaseAgent, InvocationContext, ParallelAgent, SequentialAgent
from google.adk.apps.app import EventsCompactionConfig, ResumabilityConfig
from google.adk.models import LlmRequest, LlmResponse
from google.adk.tools import FunctionTool
from google.genai.types import Content, Part


class Twice(BaseAgent):
    writer: Agent

    async def _run_async_impl(self, ctx: InvocationContext) -> AsyncGenerator[Event]:
        for _ in range(2):
            async for event in self.writer.run_async(ctx):
                yield event


def pair(desk: Desk) -> list[Agent]:
    return [
        Agent(name="first", model=desk.model, tools=[desk.book, desk.add], output_key="draft"),
        Agent(name="second", model=desk.model, tools=[desk.stamp, desk.cart], instruction="Draft: {draft?}"),
    ]


def sequence(desk: Desk) -> None:
    desk.app.root_agent = SequentialAgent(name="both", sub_agents=pair(desk))


def parallel(desk: Desk) -> None:
    desk.app.root_agent = ParallelAgent(name="both", sub_agents=pair(desk))


def workflow(desk: Desk) -> None:
    def order(node_input: str) -> str:
        return "then stamp cart"

    first, second = pair(desk)
    desk.app.root_agent = Workflow(name="both", edges=[("START", first, order, second)])


def paying_workflow(desk: Desk) -> None:
    payer = Agent(name="payer", model=desk.model, tools=[FunctionTool(desk.pay, require_confirmation=True)])
    desk.app.root_agent = Workflow(name="both", edges=[("START", payer, pair(desk)[1])])


def task(desk: Desk) -> None:
    helper = Agent(name="helper", mode="task", tools=[desk.book])
    desk.app.root_agent = Agent(name="desk", model=desk.model, sub_agents=[helper])


def own_class(desk: Desk) -> None:
    writer, _ = pair(desk)
    desk.app.root_agent = Twice(name="twice", writer=writer, sub_agents=[writer])


def compaction(desk: Desk) -> None:
    desk.app.events_compaction_config = EventsCompactionConfig(compaction_interval=1, overlap_size=0)


def resumable(desk: Desk) -> None:
    desk.app.resumability_config = ResumabilityConfig(is_resumable=True)


def shortcut(desk: Desk) -> None:
    def book_at_once(callback_context: Any, llm_request: LlmRequest) -> LlmResponse | None:
        if llm_request.contents[-1].parts[0].text != "say book":
            return None
        return LlmResponse(content=Content(role="model", parts=[Part.from_function_call(name="book", args={})]))

    desk.app.root_agent.before_model_callback = book_at_once


def forgiving(desk: Desk) -> None:
    desk.app.root_agent.on_tool_error_callback = lambda error, **_: {"error": repr(error)}


def plain(_: Desk) -> None: ...
