"""Agents for the features that the documentation and the examples of the OpenAI Agents SDK describe."""

import asyncio
import dataclasses
from collections.abc import Callable
from typing import Any

from agents import (
    Agent,
    AgentHooks,
    GuardrailFunctionOutput,
    Handoff,
    HostedMCPTool,
    InputGuardrail,
    ModelSettings,
    OutputGuardrail,
    RunConfig,
    RunContextWrapper,
    RunHooks,
    Runner,
    SQLiteSession,
    ToolGuardrailFunctionOutput,
    ToolInputGuardrail,
    ToolOutputGuardrail,
    ToolOutputImage,
    WebSearchTool,
    function_tool,
    handoff,
)
from agents.extensions.handoff_filters import remove_all_tools
from agents.run import ModelInputData
from comparison import SECRET, Feature, World
from provider import Say, call
from pydantic import BaseModel

FEATURES: dict[str, Feature] = {}


def feature(**members: Any) -> Callable[[Any], Any]:
    def add(build: Any) -> Any:
        FEATURES[build.__name__] = Feature(build, **members)
        return build

    return add


@dataclasses.dataclass
class Notes:
    entries: list[str] = dataclasses.field(default_factory=list)


class Invoice(BaseModel):
    number: str


def with_notes(_: World) -> dict[str, Any]:
    return {"context": Notes()}


def configured(**members: Any) -> Callable[[World], dict[str, Any]]:
    return lambda _: {"run_config": RunConfig(**members)}


def tool(world: World, name: str, output: Any = "done", **options: Any) -> Any:
    async def function(context: RunContextWrapper[Any]) -> Any:
        await world.reach(name)
        world.effect(name)
        if isinstance(context.context, Notes):
            context.context.entries.append(name)
        if isinstance(output, Exception):
            raise output
        return output

    return function_tool(function, name_override=name, **options)


def judge(world: World, trips: Callable[[Any], bool]) -> Any:
    """Returns the function of a guardrail that asks a model."""
    agent = world.agent("judge")

    async def check(_context: Any, _agent: Any, value: Any) -> GuardrailFunctionOutput:
        text = value if isinstance(value, str) else value[-1]["content"]
        verdict = (await Runner.run(agent, text)).final_output
        world.effect(verdict)
        return GuardrailFunctionOutput(Invoice(number=verdict), trips(text))

    return check


def as_tool(agent: Agent[Any], **options: Any) -> Any:
    return agent.as_tool(agent.name, "Helps.", **options)


@feature()
def tools(world: World) -> Agent[Any]:
    image = ToolOutputImage(image_url="data:image/png;base64,AAAA")
    outputs = {"data": {"open": True}, "model": Invoice(number="7"), "image": image, "broken": ValueError("no")}
    return world.agent("desk", {"Go": call(*outputs)}, tools=[tool(world, *one) for one in outputs.items()])


def newest_only(data: Any) -> ModelInputData:
    return ModelInputData(data.model_data.input[-4:], f"{data.model_data.instructions} Be brief.")


@feature(options=lambda _: {"context": Notes(), "run_config": RunConfig(call_model_input_filter=newest_only)})
def settings(world: World) -> Agent[Any]:
    return world.agent(
        "desk",
        {"Go": call("login"), "login": call("send")},
        tools=[tool(world, "login"), tool(world, "send", is_enabled=lambda context, _: bool(context.context.entries))],
        instructions=lambda context, _: f"Done so far: {context.context.entries}",
        model_settings=ModelSettings(tool_choice="required"),
        tool_use_behavior={"stop_at_tool_names": ["send"]},
    )


class Starts(RunHooks[Notes]):
    async def on_tool_start(self, context: Any, agent: Any, tool: Any) -> None:
        context.context.entries.append(f"{agent.name} starts {tool.name}")


class Ends(AgentHooks[Notes]):
    async def on_end(self, context: Any, _agent: Any, output: Any) -> None:
        context.context.entries.append(output)


# A new host calls them again.
@feature(options=lambda _: {"context": Notes(), "hooks": Starts()}, texts=("Go",))
def hooks(world: World) -> Agent[Any]:
    tools = [tool(world, "look"), tool(world, "pay", needs_approval=True)]
    return world.agent("desk", {"Go": call("look"), "look": call("pay")}, tools=tools, hooks=Ends())


# The message has the JSON.
@feature()
def typed_outputs(world: World) -> Agent[Any]:
    script = {"Go": '{"number":"NONCE"}', "Thanks": call("bill")}
    bill = tool(world, "bill", Invoice(number="7"))
    return world.agent("desk", script, output_type=Invoice, tools=[bill], tool_use_behavior="stop_on_first_tool")


# A reply with `include_in_history=False` is not shown.
@feature(options=lambda _: {"max_turns": 1, "error_handlers": {"max_turns": lambda _: "I give up."}})
def error_handler(world: World) -> Agent[Any]:
    return world.agent("desk", {"Go": call("look")}, tools=[tool(world, "look")])


# The text so far is the reply, unless the SDK raises.
@feature(texts=("Go",), error="ModelBehaviorError")  # newer versions raise it
def token_limit(world: World) -> Agent[Any]:
    writer = world.agent("writer", {"Write": Say("It was NONCE", status="incomplete")})
    script = {"Go": call("writer", input="Write"), "writer": Say("Chapter NONCE", status="incomplete")}
    return world.agent("desk", script, tools=[as_tool(writer)])


# Other providers count tokens only with `include_usage=True`.
@feature(texts=("Hello", "Go", "Thanks"))
def chat_completions(world: World) -> Agent[Any]:
    script = {"Go": call("pay"), "pay": Say("It is NONCE", status="incomplete")}
    return world.agent("desk", script, tools=[tool(world, "pay", needs_approval=True)], chat=True)


# Part of the model call. Readers do not see them.
@feature()
def hosted_tools(world: World) -> Agent[Any]:
    mcp = HostedMCPTool({"type": "mcp", "server_label": "wiki", "connector_id": "wiki", "require_approval": "never"})
    return world.agent("desk", {"Go": Say("I found NONCE", searches=True)}, tools=[WebSearchTool(), mcp])


# A filter does not change the transcript.
@feature(options=with_notes, start_with_last_agent=True, texts=("Go", "Back", "Thanks"))
def handoffs(world: World) -> Agent[Any]:
    def noted(context: RunContextWrapper[Notes], invoice: Invoice) -> None:
        world.effect(f"handoff {invoice}")
        context.context.entries.append(invoice.number)

    script = {"transfer_to_billing": call("refund"), "Back": call("transfer_to_desk", "transfer_to_desk")}
    billing = world.agent("billing", script, tools=[tool(world, "refund")])
    forth = handoff(billing, on_handoff=noted, input_type=Invoice)
    billing.handoffs.append(
        desk := world.agent("desk", {"Go": call("transfer_to_billing", number="7")}, handoffs=[forth])
    )
    return desk


@feature(texts=("Go",))
def handoff_with_a_filter(world: World) -> Agent[Any]:
    forth = handoff(world.agent("billing"), input_filter=remove_all_tools)
    script = {"Go": call("look", "transfer_to_billing", "transfer_to_billing")}
    return world.agent("desk", script, tools=[tool(world, "look")], handoffs=[forth])


@feature(options=configured(nest_handoff_history=True), texts=("Go",))
def handoff_that_chooses(world: World) -> Agent[Any]:
    agents = [world.agent("day"), world.agent("night")]

    async def choose(_context: Any, _arguments: str) -> Agent[Any]:
        world.effect("chosen")
        return agents[1]

    return world.agent("desk", {"Go": call("shift")}, handoffs=[Handoff("shift", "Passes on.", {}, choose, "shift")])


@feature(options=with_notes, decide=lambda name: {"approved": name == "pay"})
def approvals(world: World) -> Agent[Any]:
    async def always(_context: Any, _arguments: Any, _id: str) -> bool:
        return True

    tools = [tool(world, "look"), tool(world, "pay", needs_approval=True), tool(world, "wipe", needs_approval=always)]
    script = {"transfer_to_billing": call("pay", "wipe", "look")}
    return world.agent(
        "desk", {"Go": call("transfer_to_billing")}, handoffs=[world.agent("billing", script, tools=tools)]
    )


@feature(
    options=configured(tool_error_formatter=lambda _: "Ask tomorrow."),
    decide=lambda name: {"approved": name == "pay", "always": True},
)
def approvals_in_a_row(world: World) -> Agent[Any]:
    script = {"Go": call("pay"), "pay": call("pay", "look"), "look": call("wipe")}
    tools = [tool(world, "look"), tool(world, "pay", needs_approval=True), tool(world, "wipe", needs_approval=True)]
    return world.agent("desk", script, tools=tools)


@feature(options=with_notes, decide=lambda name: {"approved": name != "wipe"})
def approvals_of_inner_agents(world: World) -> Agent[Any]:
    tools = [tool(world, "look"), tool(world, "pay", needs_approval=True), tool(world, "wipe", needs_approval=True)]
    clerk = world.agent("clerk", {"Pay": call("look", "pay"), "pay": call("wipe")}, tools=tools)
    return world.agent("desk", {"Go": call("clerk", input="Pay")}, tools=[as_tool(clerk, needs_approval=True)])


@feature(options=lambda _: {"context": {"key": SECRET}}, texts=("Go",))
def approval_two_levels_down(world: World) -> Agent[Any]:
    clerk = world.agent("clerk", {"Pay": call("pay")}, tools=[tool(world, "pay", needs_approval=True)])
    chief = world.agent("chief", {"Ask": call("clerk", input="Pay")}, tools=[as_tool(clerk)])
    return world.agent("desk", {"Go": call("chief", input="Ask")}, tools=[as_tool(chief)])


def paying_twice(world: World, cue: str) -> Agent[Any]:
    """Calls `pay` and `wipe` again after another approval, so a stored state must have kept their decisions."""
    tools = [tool(world, name, needs_approval=True) for name in ("pay", "wipe", "sign")]
    script = {cue: call("wipe", "pay"), "pay": call("sign"), "sign": call("pay", "wipe", "look")}
    return world.agent("clerk", script, tools=[*tools, tool(world, "look")])


@feature(decide=lambda name: {"approved": name != "wipe", "always": True}, texts=("Go",))
def lasting_decisions_after_a_handoff(world: World) -> Agent[Any]:
    clerk = paying_twice(world, "transfer_to_clerk")
    return world.agent("desk", {"Go": call("transfer_to_clerk")}, handoffs=[clerk], tools=[as_tool(clerk)])


@feature(decide=lambda name: {"approved": name != "wipe", "always": True}, texts=("Go",))
def lasting_decisions_of_an_inner_agent(world: World) -> Agent[Any]:
    clerk = as_tool(paying_twice(world, "Pay"), on_stream=lambda _: None)
    return world.agent("desk", {"Go": call("clerk", input="Pay")}, tools=[clerk])


# Connect them before `invoke`.
@feature(needs_mcp=True)
def mcp_server(world: World) -> Agent[Any]:
    clerk = world.agent("clerk", {"Count": call("stock")}, mcp_servers=[world.mcp])
    script = {"Go": call("stock"), "stock": call("order"), "order": call("clerk", input="Count")}
    return world.agent("desk", script, mcp_servers=[world.mcp], tools=[as_tool(clerk)])


# The first reply and its tools wait for them.
@feature(texts=("Go", "Cheat", "Thanks"))
def input_guardrails(world: World) -> Agent[Any]:
    cheats = InputGuardrail(judge(world, lambda text: text == "Cheat"), run_in_parallel=False)
    beside = InputGuardrail(lambda *_: GuardrailFunctionOutput(None, False), name="beside")
    return world.agent("desk", {"Go": call("look")}, tools=[tool(world, "look")], input_guardrails=[cheats, beside])


# The reply does not stream. It appears when they have passed it.
@feature(texts=("Salary", "Go", "Thanks"))
def output_guardrails(world: World) -> Agent[Any]:
    salaries = OutputGuardrail(judge(world, lambda text: SECRET in text))
    script = {"Salary": f"{SECRET} NONCE", "Go": call("look")}
    return world.agent("desk", script, tools=[tool(world, "look")], output_guardrails=[salaries])


NO_SECRETS = OutputGuardrail(lambda _context, _agent, output: GuardrailFunctionOutput(None, SECRET in output))


@feature(options=configured(output_guardrails=[NO_SECRETS]), texts=("Go", "Salary"))
def guarded_output_of_a_tool(world: World) -> Agent[Any]:
    tools = [tool(world, "look", {"open": True}), tool(world, "salary", SECRET)]
    script = {"Go": call("look"), "Salary": call("salary")}
    return world.agent("desk", script, tools=tools, tool_use_behavior="stop_on_first_tool")


# Readers see only what the model gets.
@feature(texts=("Go", "Thanks", "Leak"))
def tool_guardrails(world: World) -> Agent[Any]:
    def check(data: Any) -> ToolGuardrailFunctionOutput:
        if data.context.tool_name == "leak":
            return ToolGuardrailFunctionOutput.raise_exception()
        if SECRET in str(data.output):
            return ToolGuardrailFunctionOutput.reject_content("[removed]")
        return ToolGuardrailFunctionOutput.allow()

    forbids = ToolInputGuardrail(lambda _: ToolGuardrailFunctionOutput.reject_content("not allowed"))
    outputs = {"salary": SECRET, "look": {"open": True}, "leak": SECRET}
    tools = [tool(world, *one, tool_output_guardrails=[ToolOutputGuardrail(check)]) for one in outputs.items()]
    tools.append(tool(world, "wipe", tool_input_guardrails=[forbids]))
    return world.agent("desk", {"Go": call("salary", "look", "wipe"), "Leak": call("leak")}, tools=tools)


@feature(options=with_notes, texts=("Go",))
def inner_agent_with_handoffs(world: World) -> Agent[Any]:
    checked = [OutputGuardrail(judge(world, lambda _: False))]
    script = {"transfer_to_billing": call("pay")}
    billing = world.agent("billing", script, tools=[tool(world, "pay")], output_guardrails=checked)
    forth = handoff(billing, on_handoff=lambda _: world.effect("handoff"))
    clerk = world.agent("clerk", {"Pay": call("transfer_to_billing")}, handoffs=[forth])
    return world.agent("desk", {"Go": call("clerk", input="Pay")}, tools=[as_tool(clerk, on_stream=lambda _: None)])


@feature(texts=("Go", "Again"))
def inner_agent_with_a_session(world: World) -> Agent[Any]:
    clerk = world.agent("clerk", {"Pay": call("pay")}, tools=[tool(world, "pay")])
    script = {"Go": call("clerk", input="Pay"), "Again": call("clerk", input="What have you done?")}
    return world.agent("desk", script, tools=[as_tool(clerk, session=SQLiteSession("clerk"))])


@feature(texts=("Go",))
def inner_agents_in_a_function(world: World) -> Agent[Any]:
    clerk = world.agent("clerk", {"Pay": call("pay")}, tools=[tool(world, "pay", needs_approval=True)])

    @function_tool
    async def office() -> str:
        paused, other = await asyncio.gather(Runner.run(clerk, "Pay"), Runner.run(clerk, "Hello"))
        state = paused.to_state()
        state.approve(paused.interruptions[0])
        return f"{(await Runner.run(clerk, state)).final_output} {other.final_output}"

    return world.agent("desk", {"Go": call("office")}, tools=[office])
