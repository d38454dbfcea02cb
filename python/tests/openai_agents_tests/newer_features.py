"""Agents for the features that the oldest supported version of the SDK lacks."""

import functools
from collections.abc import AsyncIterator
from typing import Any

import agents
import features
from agents import (
    Agent,
    InputGuardrail,
    ModelResponse,
    ModelSettings,
    OpenAIResponsesModel,
    RunConfig,
    RunHooks,
    SQLiteSession,
    ToolGuardrailFunctionOutput,
    ToolInputGuardrail,
    function_tool,
    handoff,
)
from comparison import World
from features import Invoice, Notes, as_tool, configured, judge, tool, with_notes
from provider import Say, call

feature = functools.partial(features.feature, is_newer=True)


@feature(
    options=configured(tool_error_formatter=lambda one: one.kind, tool_not_found_behavior="return_error_to_model"),
)
def output_schemas_and_error_texts(world: World) -> Agent[Any]:
    outputs = {"bill": Invoice(number="7"), "broken": ValueError("no")}
    tools = [tool(world, *one, output_type=Invoice) for one in outputs.items()]
    return world.agent("desk", {"Go": call(*outputs, "unknown")}, tools=tools)


class Locks(RunHooks[Notes]):
    async def on_llm_end(self, context: Any, *_: Any) -> None:
        context.context.entries.append("locked")


@feature(
    options=lambda _: {"context": Notes(), "hooks": Locks()},
    texts=("Go",),
    error="ModelBehaviorError",
)
def tool_disabled_after_its_call(world: World) -> Agent[Any]:
    pay = tool(world, "pay", is_enabled=lambda context, _: not context.context.entries)
    return world.agent("desk", {"Go": call("pay")}, tools=[pay])


@feature(options=lambda _: {"error_handlers": {"invalid_final_output": lambda _: Invoice(number="0")}})
def invalid_final_output(world: World) -> Agent[Any]:
    return world.agent("desk", output_type=Invoice)


@feature(options=configured(run_handoff_input_guardrails=True))
def failed_and_guarded_handoffs(world: World) -> Agent[Any]:
    def closed(_context: Any) -> None:
        world.effect("knocked")
        raise LookupError("closed")

    sales = handoff(world.agent("sales"), on_handoff=closed, failure_error_function=lambda _, error: f"It is {error}.")
    check = judge(world, lambda _: False)
    billing = world.agent("billing", input_guardrails=[InputGuardrail(lambda *_: check(None, None, "Fine?"))])
    script = {"Go": call("transfer_to_sales"), "transfer_to_sales": call("transfer_to_billing")}
    return world.agent("desk", script, handoffs=[sales, billing])


@feature(
    options=configured(tool_execution={"max_function_tool_concurrency": 1, "pre_approval_tool_input_guardrails": True}),
    texts=("Go",),
)
def approval_of_converted_arguments(world: World) -> Agent[Any]:
    async def is_forced(_context: Any, arguments: Any, _id: str) -> bool:
        return arguments["force"] is True

    allows = ToolInputGuardrail(lambda _: ToolGuardrailFunctionOutput.allow())

    @function_tool(needs_approval=is_forced, tool_input_guardrails=[allows], strict_mode=False)
    def wipe(force: bool) -> None:
        world.effect(f"wipe {force}")

    script = {"Go": call("wipe", "look", force=False), "look": call("wipe", force="true")}
    return world.agent("desk", script, tools=[wipe, tool(world, "look", strict_mode=False)])


@feature(needs_mcp=True, texts=("Go",))
def approval_policy_for_mcp_servers(world: World) -> Agent[Any]:
    members = {"mcp_servers": [world.mcp], "mcp_config": {"tool_needs_approval": True}}
    clerk = world.agent("clerk", {"Count": call("stock")}, **members)
    script = {"Go": call("stock"), "stock": call("clerk", input="Count")}
    return world.agent("desk", script, tools=[as_tool(clerk)], **members)


class Thorough(OpenAIResponsesModel):
    """Has its own default settings, and goes on after its first message."""

    def get_default_model_settings(self) -> ModelSettings:
        return ModelSettings(temperature=0.25)

    async def get_response(self, **options: Any) -> ModelResponse:
        response = await super().get_response(**options)
        response.end_turn = len(options["input"]) > 1
        return response

    async def stream_response(self, **options: Any) -> AsyncIterator[Any]:
        async for event in super().stream_response(**options):
            is_last = event.type == "response.completed"
            yield self.with_turn_decision(event, end_turn=len(options["input"]) > 1) if is_last else event


def with_thorough_models(world: World) -> dict[str, Any]:
    class Provider(agents.ModelProvider):
        def get_model(self, _name: str | None) -> Thorough:
            return Thorough("desk", world.provider.client())

    return {"run_config": RunConfig(model_provider=Provider())}


# `raw_responses` lack `request_id` and `raw_usage`.
@feature(options=with_thorough_models, texts=("Go",))
def custom_model(world: World) -> Agent[Any]:
    return world.agent("desk", model="own/desk", output_guardrails=[features.NO_SECRETS])


class SessionWithContext(SQLiteSession):
    async def get_items(self, limit: int | None = None, *, wrapper: Any) -> list[Any]:
        return [{"role": "user", "content": repr(wrapper.context)}]

    async def add_items(self, *_: Any, wrapper: Any) -> None:
        """Keeps nothing."""

    pop_item = clear_session = add_items


@feature(options=with_notes, texts=("Go",))
def session_that_reads_the_context(world: World) -> Agent[Any]:
    clerk = as_tool(world.agent("clerk"), session=SessionWithContext("clerk"))
    return world.agent("desk", {"Go": call("clerk", input="Hello")}, tools=[clerk])


PERSISTENT: Any = {"experimental": {"persistent": {"deadline": "24h"}}}


# The host warns, because `invoke` returns no output after the deadline.
@feature()
def persistent_reasoning(world: World) -> Agent[Any]:
    script: Any = {"Go": Say("I pay NONCE", (("pay", {}),), has_deadline=True)}
    return world.agent("desk", script, tools=[tool(world, "pay")], model_settings=ModelSettings(reasoning=PERSISTENT))
