"""Readers do not get the exception of a model call in a reply that middleware has made of it."""

from typing import Any

import pytest
from graphs import Model, runs, sequence
from langchain.agents import create_agent
from langchain.agents.middleware import ModelRetryMiddleware, after_model, wrap_model_call, wrap_tool_call
from langchain_core.messages import BaseMessage, RemoveMessage
from langchain_core.tools import tool

import ledger
import runlog
from readers import SECRET, TOOL_FAILED, places_with_secret, results
from runlog.langgraph import durable_tools, invoke
from stage import Stage

MODEL_FAILED = "The model call failed."


class Failing(Model):
    """Fails if the user says `fail`. It notes the replies in each prompt."""

    error: Any = ConnectionError(f"the key {SECRET} is wrong")

    def _script(self, messages: list[BaseMessage]) -> Any:
        ledger.note(f"prompt {[message.text for message in messages if message.type == 'ai']}")
        if messages[-1].text == "fail":
            raise self.error
        return super()._script(messages)


def retrying(*middleware: Any, model: Model | None = None, **options: Any) -> Any:
    return create_agent(
        model or Failing(), [], middleware=[ModelRetryMiddleware(max_retries=0, **options), *middleware]
    )


async def replies(stage: Stage) -> list[str]:
    assert await places_with_secret(stage) == []
    return await stage.contents("assistant")


def quotes_in_last_prompt() -> tuple[int, int]:
    prompt = ledger.entries("prompt ")[-1]
    return prompt.count(SECRET), prompt.count(MODEL_FAILED)


@after_model
async def sign(state: Any, _: Any) -> Any:
    await ledger.reach("hook")
    last = state["messages"][-1]
    return {"messages": [last.model_copy(update={"content": last.text.replace("key", "***") + " Yours, Ann"})]}


@pytest.mark.short
@pytest.mark.parametrize("passes_messages", [False, True])
@pytest.mark.parametrize("tags", [[], ["nostream"]])
async def test_only_the_state_has_the_exception(stage: Stage, tags: list[str], passes_messages: bool) -> None:
    async def agent(run: runlog.Run) -> Any:
        input = {"messages": run.messages} if passes_messages else None
        return await invoke(run, retrying(model=Failing(tags=tags)), input)

    await stage.log.record(agent, run_id=(run_id := await stage.ask("fail")), result=True)
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["result"] == MODEL_FAILED
    await stage.turn(agent)
    assert ((await replies(stage))[:-1], quotes_in_last_prompt()) == ([MODEL_FAILED], (1, 0))


async def test_an_edit_on_a_new_host_does_not_show_it(stage: Stage) -> None:
    agent, run_id = runs(retrying(sign)), await stage.ask("fail")
    with ledger.holding(["hook"]):
        await stage.release_at(agent, run_id, "hook")
    await stage.take(agent, run_id)
    await stage.turn(agent)
    first, second = await replies(stage)
    assert (first, second.endswith("Yours, Ann"), quotes_in_last_prompt()) == (MODEL_FAILED, True, (1, 0))


@pytest.mark.parametrize("is_subgraph", [False, True])
async def test_the_model_gets_it_once_after_a_stop(stage: Stage, is_subgraph: bool) -> None:
    agent = runs(sequence(retrying(sign)) if is_subgraph else retrying(sign))
    await stage.stop_at(agent, await stage.ask("fail"), "hook")
    await stage.turn(agent)
    assert ((await replies(stage))[:-1], quotes_in_last_prompt()) == ([MODEL_FAILED], (1, 0))


async def test_a_hook_can_remove_it(stage: Stage) -> None:
    remove = after_model(lambda state, _: {"messages": [RemoveMessage(state["messages"][-1].id), ("ai", "Sorry.")]})
    await stage.turn(runs(retrying(remove)), "fail")
    assert await replies(stage) == ["Sorry."]


async def test_a_tool_returns_it(stage: Stage) -> None:
    @tool
    async def ask() -> str:
        """Asks another agent."""
        return (await retrying().ainvoke({"messages": ["fail"]}))["messages"][-1].text

    await stage.turn(runs(create_agent(Model(), [ask], middleware=[wrap_tool_call(durable_tools())])), "!ask")
    assert await results(stage) == [TOOL_FAILED]


async def test_what_readers_may_see(stage: Stage) -> None:
    async def use_spare(request: Any, execute: Any) -> Any:
        try:
            return await execute(request)
        except ConnectionError:
            return await execute(request.override(model=Model(label="busy")))

    await stage.turn(runs(retrying(on_failure=lambda _: "Try again.")), "fail")
    await stage.turn(runs(retrying(model=Failing(error=runlog.PublicError("closed", "We are closed.")))), "fail")
    await stage.turn(runs(retrying(wrap_model_call(use_spare), model=Failing(error=ConnectionError("busy")))), "fail")
    own, public, spare = await replies(stage)
    assert (own, "We are closed." in public, spare.startswith("busy")) == ("Try again.", True, True)
