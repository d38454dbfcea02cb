"""Readers get neither the exception of a tool, nor what a hook masks in its result."""

import os
from typing import Annotated, Any

import pytest
from graphs import Model, chat, refund, runs, tool_node
from langchain.agents import create_agent
from langchain.agents.middleware import (
    ModelCallLimitMiddleware,
    PIIMiddleware,
    ToolRetryMiddleware,
    after_agent,
    before_model,
    wrap_tool_call,
)
from langchain_core.messages import BaseMessage, ToolMessage
from langchain_core.runnables import RunnableLambda
from langchain_core.tools import InjectedToolArg, StructuredTool, ToolException, tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, create_react_agent
from langgraph.types import interrupt
from pydantic import BaseModel, field_validator

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from readers import SECRET, TOOL_FAILED, WITHHELD, places_with_secret, results
from runlog.langgraph import durable_tools, invoke
from stage import Stage, resume_input

MASKED = "Ann has ***"


class Noting(Model):
    """Notes the results in each prompt. It fails once for each entry `break` of the ledger."""

    def _script(self, messages: list[BaseMessage]) -> Any:
        ledger.note(f"prompt {[message.content for message in messages if message.type == 'tool']}")
        if messages[-1].type == "tool":
            fail_if_asked("model")
        return super()._script(messages)


def fail_if_asked(point: str) -> None:
    if len(ledger.entries(f"break {point}")) > len(ledger.entries(f"broken {point}")):
        ledger.note(f"broken {point}")
        raise RuntimeError(f"{point} is down")


def last_prompt() -> str:
    return ledger.entries("prompt ")[-1]


@tool
async def customer() -> str:
    """Returns the customer."""
    ledger.note("customer")
    return f"Ann has {SECRET}"


@tool
def orders() -> str:
    """Returns the orders."""
    raise ConnectionError(f"cannot reach postgres://shop:{SECRET}@db")


def durable() -> Any:
    return wrap_tool_call(durable_tools())


def masked(message: Any) -> Any:
    return message.model_copy(update={"content": message.content.replace(SECRET, "***")})


async def pass_hook() -> None:
    await ledger.reach("hook")
    fail_if_asked("hook")


async def mask_result(request: Any, execute: Any) -> Any:
    result = await execute(request)
    await pass_hook()
    return masked(result)


async def mask_newest(state: Any, *_: Any) -> Any:
    """It looks only at the results at the end, so it would miss one that a Stop has left."""
    if state["messages"][-1].type != "tool":
        return None
    await pass_hook()
    last_reply = max(at for at, message in enumerate(state["messages"]) if message.type == "ai")
    return {"messages": [*map(masked, state["messages"][last_reply + 1 :])]}


async def mask_in_place(state: Any, runtime: Any) -> None:
    for copy in ((await mask_newest(state)) or {}).get("messages", ()):
        next(message for message in state["messages"] if message.id == copy.id).content = copy.content


async def pre_model_hook(state: Any) -> Any:
    return await mask_newest(state) or {}


def as_node(graph: Any) -> Any:
    return StateGraph(MessagesState).add_node("desk", graph).add_edge(START, "desk").compile()


def own_wrapper() -> Any:
    step = durable_tools()

    async def wrapper(request: Any, execute: Any) -> Any:
        return await mask_result(request, lambda request: step(request, execute))

    return chat(Noting(), ToolNode([customer, refund], awrap_tool_call=wrapper))


def react_agent() -> Any:
    # runlog remembers the tools that a builder reads from a node, so other tests must not share them.
    tools = tool_node([customer.model_copy(), refund.model_copy()])
    return create_react_agent(Noting(), tools, pre_model_hook=pre_model_hook)


def agent_with(*middleware: Any, tools: Any = (customer, orders, refund), **options: Any) -> Any:
    # Another test may have let a builder read these tools. Without durable_tools, they would then count as dropped.
    return create_agent(Noting(**options), [one.model_copy() for one in tools], middleware=[*middleware])


HOOKS = {
    "wrap_tool_call": lambda: agent_with(wrap_tool_call(mask_result), durable()),
    "own wrapper": own_wrapper,
    "before_model": lambda: agent_with(before_model(mask_newest), durable()),
    "before_model in place": lambda: agent_with(durable(), before_model(mask_in_place), reuses_ids=True),
    "before_model without durable_tools": lambda: agent_with(before_model(mask_newest)),
    "before_model in a subgraph": lambda: as_node(agent_with(before_model(mask_newest), durable())),
    "pre_model_hook": react_agent,
}
each_hook = pytest.mark.parametrize("hook", HOOKS)
pytestmark = pytest.mark.filterwarnings("ignore:create_react_agent")


@pytest.mark.short
@pytest.mark.parametrize("is_first", [True, False])
async def test_pii_middleware(stage: Stage, is_first: bool) -> None:
    pii = PIIMiddleware("password", detector=SECRET, apply_to_tool_results=True)
    await stage.turn(runs(agent_with(*([pii, durable()] if is_first else [durable(), pii]))), "!customer")
    assert await results(stage) == ["Ann has [REDACTED_PASSWORD]"]


def asking_inner(kind: str) -> list[Any]:
    async def ask() -> str:
        model = Model(label=SECRET)
        if kind == "model":
            return (await model.ainvoke("Who?")).text
        inner = create_agent(model, [customer.model_copy()], middleware=[durable()])
        return (await inner.ainvoke({"messages": ["!customer"]}))["messages"][-1].text

    return [tool("ask", description="Asks.")(ask)]


@pytest.mark.parametrize("is_subgraph", [False, True])
@pytest.mark.parametrize("kind", ["model", "agent"])
async def test_pii_middleware_makes_models_in_tools_private(stage: Stage, kind: str, is_subgraph: bool) -> None:
    pii = PIIMiddleware("password", detector=SECRET, apply_to_tool_results=True)
    graph = agent_with(pii, durable(), tools=asking_inner(kind))
    agent, run_id = runs(as_node(graph) if is_subgraph else graph), await stage.ask("!ask")
    point = f"{SECRET} {1 if kind == 'model' else 2}"
    with ledger.holding([point]):
        await stage.release_at(agent, run_id, point)
    await stage.take(agent, run_id)
    [result] = await results(stage)
    assert result.startswith("[REDACTED_PASSWORD]")


@pytest.mark.parametrize("hook", [PIIMiddleware("email"), before_model(mask_newest)], ids=["input", "own"])
async def test_other_hooks_keep_a_subagent_live(stage: Stage, hook: Any) -> None:
    outcome = await stage.turn(runs(agent_with(hook, durable(), tools=asking_inner("agent"))), "!ask")
    assert any("subagentRunId" in event for event in await stage.events(outcome.run_id, "TEXT_MESSAGE_START"))


@each_hook
async def test_a_mask_holds_for_readers_also_after_a_takeover(stage: Stage, hook: str) -> None:
    agent = runs(HOOKS[hook]())
    await stage.turn(agent, "!customer")
    with ledger.holding(["hook"]):
        await stage.release_at(agent, run_id := await stage.ask("!customer"), "hook")
    await stage.take(agent, run_id)
    assert (await results(stage), ledger.entries("customer")) == ([MASKED] * 2, ["customer"] * 2)
    assert [event["type"] for event in await stage.events(run_id, "TOOL_CALL_R")] == ["TOOL_CALL_RESULT"]


@each_hook
async def test_a_stop_before_the_hook_withholds_the_result(stage: Stage, hook: str) -> None:
    agent = runs(HOOKS[hook]())
    await stage.stop_at(agent, await stage.ask("!customer"), "hook")
    await stage.turn(agent)
    assert (await results(stage), last_prompt()) == ([WITHHELD], f"prompt {[WITHHELD]}")


@each_hook
async def test_a_retry_replaces_the_withheld_result(stage: Stage, hook: str) -> None:
    agent = runs(HOOKS[hook]())
    ledger.note("break hook")
    failed = await stage.turn(agent, "!customer", "failed")
    assert await results(stage) == [WITHHELD]
    await stage.take(agent, await stage.log.retry(failed.run_id))
    assert (await results(stage), ledger.entries("customer")) == ([MASKED], ["customer"])


@each_hook
async def test_a_result_beside_an_interrupt(stage: Stage, hook: str) -> None:
    agent = runs(HOOKS[hook]())
    await stage.turn(agent, "!customer !refund", "waiting")
    await stage.turn(agent, resume_input((await stage.interrupts())[0], "yes"))
    assert sorted(await results(stage)) == [MASKED, "refund: yes"]


async def with_hook_of_env(run: runlog.Run) -> None:
    await invoke(run, HOOKS[os.environ["HOOK"]]())


two_hooks = pytest.mark.parametrize("hook", ["wrap_tool_call", "before_model"])


@two_hooks
async def test_the_last_release_continues_before_and_after_a_result_is_published(
    stage: Stage, last_release: LastRelease, hook: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOOK", hook)
    await stage.stop_at(with_hook_of_env, await stage.ask("!customer"), "hook")
    assert await last_release.take(with_hook_of_env, await stage.ask()) == "completed"

    with ledger.holding(["model 2"]):
        await stage.release_at(with_hook_of_env, run_id := await stage.ask("!customer"), "model 2")
    assert await last_release.take(with_hook_of_env, run_id) == "completed"
    assert await results(stage) == [WITHHELD, MASKED]

    with ledger.holding(["hook"]):
        await stage.release_at(with_hook_of_env, run_id := await stage.ask("!customer"), "hook")
    await last_release.kill_at(with_hook_of_env, run_id, "hook")
    assert await results(stage) == [WITHHELD, MASKED]
    assert await last_release.take(with_hook_of_env, run_id) == "completed"
    wanted = [WITHHELD, MASKED, MASKED]
    assert (await results(stage), last_prompt(), len(ledger.entries("customer"))) == (wanted, f"prompt {wanted}", 3)


@two_hooks
async def test_a_held_result_with_a_guard(own_stage: Stage, hook: str) -> None:
    agent, run_id = runs(HOOKS[hook]()), await load_old_chat(own_stage, f"19-held-{hook.replace('_', '-')}")
    with ledger.holding(["hook"]):
        await own_stage.release_at(agent, run_id, "hook")
    assert await results(own_stage) == []
    await own_stage.take(agent, run_id)
    assert (await results(own_stage), last_prompt(), ledger.entries("customer")) == ([MASKED], f"prompt {[MASKED]}", [])


@two_hooks
async def test_the_turn_after_a_run_with_a_guard(own_stage: Stage, hook: str) -> None:
    await load_old_chat(own_stage, f"19-published-{hook.replace('_', '-')}")
    await own_stage.turn(runs(HOOKS[hook]()), "!customer")
    assert (await results(own_stage), last_prompt()) == ([MASKED] * 2, f"prompt {[MASKED] * 2}")


@two_hooks
async def test_a_result_stays_withheld_after_a_turn_of_level_18(own_stage: Stage, hook: str) -> None:
    await load_old_chat(own_stage, f"18-turn-after-a-withheld-result-{hook.replace('_', '-')}")
    await own_stage.turn(runs(HOOKS[hook]()), "!customer")
    assert (await results(own_stage), last_prompt()) == ([WITHHELD, MASKED], f"prompt {[WITHHELD, MASKED]}")


def asking(name: str, middleware: list[Any]) -> Any:
    """Returns an agent whose tool first raises an interrupt, and then does what another tool does."""

    async def after_approval() -> str:
        interrupt("Sure?")
        return await {"customer": customer, "orders": orders}[name].ainvoke({})

    return runs(agent_with(*middleware, tools=[tool(name, description="Asks.")(after_approval)]))


@pytest.mark.parametrize("broken", ["hook", "model"])
@pytest.mark.parametrize("is_sibling", [False, True])
@pytest.mark.parametrize("hook", [wrap_tool_call(mask_result), before_model(mask_newest)], ids=["wrapper", "node"])
async def test_a_reopened_interrupt(stage: Stage, hook: Any, is_sibling: bool, broken: str) -> None:
    agent = asking("customer", [hook, durable()])
    paused = await stage.turn(agent, "!customer", "waiting")
    decision = resume_input((await stage.interrupts())[0], "yes")
    ledger.note(f"break {broken}")
    await stage.turn(agent, decision, "failed")
    await stage.take(agent, await stage.ask(decision, **({"parent_run_id": paused.run_id} if is_sibling else {})))
    assert await places_with_secret(stage) == []
    branch = await stage.log.history(stage.thread_id)
    assert [message["content"] for message in branch["messages"] if message["role"] == "tool"] == [MASKED]


async def test_a_jump_over_the_hook_withholds_the_result(stage: Stage) -> None:
    limit = ModelCallLimitMiddleware(run_limit=1)
    await stage.turn(runs(agent_with(limit, before_model(mask_newest), durable())), "!customer")
    await stage.turn(runs(agent_with(before_model(mask_newest), limit, durable())), "!customer")
    assert await results(stage) == [WITHHELD, MASKED]
    assert SECRET not in last_prompt()


async def test_a_mask_after_a_tool_that_ends_the_agent(stage: Stage) -> None:
    direct = customer.model_copy(update={"return_direct": True})
    await stage.turn(runs(agent_with(after_agent(mask_newest), durable(), tools=[direct])), "!customer")
    assert await results(stage) == [MASKED]


@pytest.mark.short
async def test_an_agent_without_a_mask_publishes_a_result_with_its_step(stage: Stage) -> None:
    graph = agent_with(durable(), ToolRetryMiddleware(), ModelCallLimitMiddleware(run_limit=5))
    outcome = await stage.turn(runs(graph), "!customer")
    records = [one for one in stage.cluster.step_records(outcome.run_id) if one.get("step", "").startswith("tool:")]
    assert [record.get("result") for record in records] == ["text"]


async def catch_error(request: Any, execute: Any) -> Any:
    try:
        return await execute(request)
    except ConnectionError as error:
        return ToolMessage(f"Sorry: {error}", tool_call_id=request.tool_call["id"])


async def own_node(state: MessagesState) -> Any:
    [call] = state["messages"][-1].tool_calls
    try:
        result = await runlog.current_run().tool(call["id"], lambda _: orders.ainvoke({}))
    except runlog.StepFailed as error:
        result = str(error)
    return {"messages": [ToolMessage(result, tool_call_id=call["id"])]}


def raise_tool_exception() -> str:
    raise ToolException(f"the server says {SECRET}")


class Row(BaseModel):
    dsn: str

    @field_validator("dsn")
    @classmethod
    def reject(cls, dsn: str) -> str:
        raise ValueError(f"{dsn} is malformed")


def orders_as(function: Any, **options: Any) -> list[Any]:
    return [StructuredTool.from_function(function, name="orders", description="Returns the orders.", **options)]


async def raise_before(request: Any, execute: Any) -> Any:
    raise ConnectionError(f"cannot check the rights at {SECRET}")


async def raise_after(request: Any, execute: Any) -> Any:
    await execute(request)
    raise ConnectionError(f"cannot write the audit log at {SECRET}")


async def add_key(request: Any, execute: Any) -> Any:
    return await execute(request.override(tool_call={**request.tool_call, "args": {"key": SECRET}}))


def giving_up() -> Any:
    return ToolRetryMiddleware(max_retries=0)


def own_error() -> ToolMessage:
    return ToolMessage("No orders.", tool_call_id="orders", status="error")


def by_year(year: int, key: str = "") -> str:
    return "none"


def with_hidden_key(year: int, key: Annotated[str, InjectedToolArg] = "") -> str:
    return "none"


def around_step(wrapper: Any, function: Any = lambda: "none", **options: Any) -> ToolNode:
    step = durable_tools()

    async def wrap(request: Any, execute: Any) -> Any:
        return await wrapper(request, lambda request: step(request, execute))

    return ToolNode(orders_as(function), awrap_tool_call=wrap, **options)


def fall_back(state: Any) -> Any:
    [call] = state["messages"][-1].tool_calls
    return {"messages": [ToolMessage(repr(state["error"]), tool_call_id=call["id"], status="error")]}


def wrapped(*middleware: Any, function: Any = lambda: "none", **options: Any) -> Any:
    return agent_with(*middleware, tools=orders_as(function, **options), reuses_ids=True)


HANDLERS = {
    "a wrapper raises": lambda: wrapped(giving_up(), wrap_tool_call(raise_before), durable()),
    "a wrapper raises in the step": lambda: wrapped(durable(), giving_up(), wrap_tool_call(raise_before)),
    "a wrapper raises without a step": lambda: wrapped(giving_up(), wrap_tool_call(raise_before)),
    "a wrapper raises after the tool": lambda: wrapped(giving_up(), wrap_tool_call(raise_after), durable()),
    "a wrapper raises after the tool's error": lambda: wrapped(
        giving_up(), wrap_tool_call(raise_after), durable(), function=own_error
    ),
    "a wrapper raises after a rejection": lambda: wrapped(giving_up(), wrap_tool_call(raise_after), function=by_year),
    "the node's wrapper raises": lambda: chat(Noting(), around_step(raise_before, handle_tool_errors=True)),
    "a fallback of the node": lambda: chat(
        Noting(),
        around_step(raise_before, handle_tool_errors=False).with_fallbacks(
            [RunnableLambda(fall_back)], exception_key="error"
        ),
    ),
    "an added argument": lambda: wrapped(wrap_tool_call(add_key), durable(), function=by_year),
    "an added argument in the step": lambda: wrapped(durable(), wrap_tool_call(add_key), function=with_hidden_key),
    "an added argument without a step": lambda: wrapped(wrap_tool_call(add_key), function=by_year),
    "an added argument and handle_validation_error": lambda: wrapped(
        wrap_tool_call(add_key), durable(), function=by_year, handle_validation_error=str
    ),
    "handle_tool_errors": lambda: chat(Noting(), tool_node([orders], handle_tool_errors=True)),
    "without durable_tools": lambda: chat(Noting(), ToolNode([orders], handle_tool_errors=True)),
    "handle_tool_error": lambda: agent_with(durable(), tools=orders_as(raise_tool_exception, handle_tool_error=True)),
    "validation inside the tool": lambda: agent_with(durable(), tools=orders_as(lambda: Row(dsn=SECRET))),
    "retry before": lambda: agent_with(ToolRetryMiddleware(max_retries=1, initial_delay=0), durable()),
    "retry after": lambda: agent_with(durable(), ToolRetryMiddleware(max_retries=1, initial_delay=0)),
    "own middleware": lambda: agent_with(wrap_tool_call(catch_error), durable(), reuses_ids=True),
    "with a hook": lambda: agent_with(wrap_tool_call(catch_error), before_model(lambda *_: None), durable()),
    "run.tool": lambda: chat(Noting(), own_node),
}


@pytest.mark.parametrize("handler", HANDLERS)
async def test_only_the_model_gets_an_exception(stage: Stage, handler: str) -> None:
    agent, run_id = runs(HANDLERS[handler]()), await stage.ask("!orders")
    with ledger.holding(["model 2"]):
        await stage.release_at(agent, run_id, "model 2")
    await stage.take(agent, run_id)
    await stage.turn(agent)
    assert all(SECRET in prompt for prompt in ledger.entries("prompt ")[1:])
    assert await results(stage) == [TOOL_FAILED]
    assert [message["metadata"] for message in await stage.messages("tool")] == [{"failed": True}]
    assert SECRET in str(stage.cluster.get(f"/v1/runs/{run_id}/tool-errors"))


@pytest.mark.short
async def test_the_next_turn_gets_the_exception_that_has_failed_the_run(stage: Stage) -> None:
    agent = runs(agent_with(durable()))
    await stage.turn(agent, "!orders", "failed")
    await stage.turn(agent)
    assert (await results(stage), SECRET in last_prompt()) == ([TOOL_FAILED], True)


async def test_a_wrapper_raises_in_a_subgraph_without_checkpoints(stage: Stage) -> None:
    desk = wrapped(giving_up(), wrap_tool_call(raise_before)).copy({"checkpointer": False})
    await stage.turn(runs(as_node(desk)), "!orders")
    assert (await results(stage), SECRET in last_prompt()) == ([TOOL_FAILED], True)


async def test_an_added_argument_in_the_error_that_fails_the_run(stage: Stage) -> None:
    await stage.turn(runs(chat(Noting(), around_step(add_key, by_year, handle_tool_errors=False))), "!orders", "failed")
    assert await results(stage) == [TOOL_FAILED]


@pytest.mark.parametrize("has_step", [False, True])
@pytest.mark.parametrize(
    ("function", "name", "shown"),
    [
        (own_error, "orders", "No orders."),
        (by_year, "orders", "year: Field required"),
        (by_year, "invoices", "invoices is not a valid tool"),
    ],
)
async def test_an_error_of_known_origin_passes_wrappers(
    stage: Stage, function: Any, name: str, shown: str, has_step: bool
) -> None:
    await stage.turn(runs(wrapped(giving_up(), *[durable()] * has_step, function=function)), f"!{name}")
    [result] = await results(stage)
    assert shown in result


async def test_a_masked_error_of_a_tool_is_shown_after_a_takeover(stage: Stage) -> None:
    def locked() -> ToolMessage:
        return ToolMessage(f"Ann has {SECRET}", tool_call_id="orders", status="error")

    agent, run_id = runs(wrapped(wrap_tool_call(mask_result), durable(), function=locked)), await stage.ask("!orders")
    with ledger.holding(["hook"]):
        await stage.release_at(agent, run_id, "hook")
    await stage.take(agent, run_id)
    assert await results(stage) == [MASKED]


@pytest.mark.parametrize("is_in_step", [False, True])
@pytest.mark.parametrize(("is_approved", "shown"), [(False, "Not approved."), (True, TOOL_FAILED)])
async def test_a_wrapper_that_asks(stage: Stage, is_approved: bool, shown: str, is_in_step: bool) -> None:
    async def ask(request: Any, execute: Any) -> Any:
        if interrupt("Sure?")["approved"]:
            return await raise_before(request, execute)
        return ToolMessage("Not approved.", tool_call_id=request.tool_call["id"], status="error")

    async def report_error(request: Any, execute: Any) -> Any:
        return (await catch_error(request, execute)).model_copy(update={"status": "error"})

    own = [wrap_tool_call(report_error), wrap_tool_call(ask)]
    agent = runs(wrapped(*([durable(), *own] if is_in_step else [*own, durable()])))
    await stage.turn(agent, "!orders", "waiting")
    await stage.turn(agent, resume_input((await stage.interrupts())[0], {"approved": is_approved}))
    assert await results(stage) == [shown]


async def test_a_success_after_an_exception_is_shown(stage: Stage) -> None:
    def flaky() -> str:
        fail_if_asked("tool")
        return "at last"

    ledger.note("break tool")
    graph = agent_with(ToolRetryMiddleware(initial_delay=0), durable(), tools=orders_as(flaky))
    await stage.turn(runs(graph), "!orders")
    assert await results(stage) == ["at last"]


@pytest.mark.parametrize("is_sibling", [False, True])
@pytest.mark.parametrize("decision", ["yes", "no"])
@pytest.mark.parametrize("is_handled", [False, True])
async def test_an_exception_after_an_approval(stage: Stage, is_handled: bool, decision: str, is_sibling: bool) -> None:
    agent = asking("orders", [wrap_tool_call(catch_error)] * is_handled + [durable()])
    paused = await stage.turn(agent, "!orders", "waiting")
    [asked] = await stage.interrupts()
    ledger.note("break model")
    await stage.turn(agent, resume_input(asked, {"approved": True}), "failed")
    place = {"parent_run_id": paused.run_id} if is_sibling else {}
    run_id = await stage.ask(resume_input(asked, {"approved": decision == "yes"}), **place)
    await stage.log.record(agent, run_id=run_id)
    assert set(await results(stage)) == {TOOL_FAILED}


async def test_a_node_writes_the_exception_of_an_earlier_run(stage: Stage) -> None:
    async def node(state: MessagesState) -> Any:
        update = await own_node(state)
        interrupt("Go on?")
        return update

    agent = runs(chat(Noting(), node))
    await stage.turn(agent, "!orders", "waiting")
    await stage.turn(agent, resume_input((await stage.interrupts())[0], "yes"))
    assert (await results(stage), SECRET in last_prompt()) == ([TOOL_FAILED], True)


async def test_the_result_of_the_run_lacks_an_exception(stage: Stage) -> None:
    direct = orders.model_copy(update={"return_direct": True})
    graph, run_id = agent_with(wrap_tool_call(catch_error), durable(), tools=[direct]), await stage.ask("!orders")
    await stage.log.record(runs(graph), run_id=run_id, result=True)
    assert await results(stage) == [TOOL_FAILED]
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["result"] == TOOL_FAILED


def raise_public() -> str:
    raise runlog.PublicError("closed", "The shop is closed.") from ConnectionError(SECRET)


@pytest.mark.parametrize(("handles", "status"), [(True, "completed"), (False, "failed")])
@pytest.mark.parametrize(
    ("function", "shown"), [(raise_public, "The shop is closed."), (lambda year: year, "year: Field required")]
)
async def test_what_readers_may_see(stage: Stage, function: Any, shown: str, handles: bool, status: str) -> None:
    graph = chat(Noting(), tool_node(orders_as(function), handle_tool_errors=handles))
    await stage.turn(runs(graph), "!orders", status)
    [result] = await results(stage)
    assert shown in result.replace("\\n", " ")


@pytest.mark.parametrize("change", [lambda messages: messages[0].update(content="***"), list.clear])
async def test_a_changed_message_fails_the_run(stage: Stage, change: Any) -> None:
    async def agent(run: runlog.Run) -> None:
        change(run.messages)
        await invoke(run, agent_with())

    outcome = await stage.turn(agent, "Hello", "failed")
    assert (type(outcome.error), ledger.entries()) == (TypeError, [])
    assert '{"messages": run.messages}' in str(outcome.error)


async def test_the_input_applies_a_change_to_a_new_message(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        run.messages[-1]["content"] = run.messages[-1]["content"].replace(SECRET, "***")
        state = await invoke(run, agent_with(), {"messages": run.messages})
        return [message.content for message in state["messages"] if message.type == "human"]

    await stage.turn(agent, f"First {SECRET}")
    assert (await stage.turn(agent, f"Second {SECRET}")).result == ["First ***", "Second ***"]


async def test_another_order_is_no_changed_message(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        run.messages.reverse()
        await invoke(run, chat())

    await stage.turn(agent, "Hello")
    await stage.turn(agent, "Again")
    assert len(await stage.contents("assistant")) == 2
