"""A graph runs an approved call as it was shown, or its run fails."""

import json
import uuid
from typing import Any

import pytest
from graphs import Model, chat, runs, sequence
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_tool_call
from langchain_core.messages import AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk
from langchain_core.tools import tool
from langgraph.prebuilt import ToolNode
from langgraph.types import interrupt

import ledger
import runlog
from random_approvals import (
    REWRITTEN,
    SEEDS,
    Chat,
    Shop,
    approve_after_a_regenerate,
    catch_the_error_of_an_overtaken_call,
    invoke_twice,
)
from random_jobs import Jobs
from runlog.langgraph import durable_tools, invoke
from stage import Stage


class Clerk(Model):
    shop: Any

    async def _astream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> Any:
        amounts = await self.shop.calls_for(messages[-1].text)
        calls = [{"id": id, "name": "refund", "args": {"euros": euros}} for id, euros in amounts.items()]
        yield ChatGenerationChunk(message=AIMessageChunk(str(uuid.uuid4()), tool_calls=calls))


class InTheTool(Shop):
    reads_payloads = True

    async def agent(self, run: runlog.Run) -> None:
        @tool
        async def refund(euros: int) -> str:
            """Refunds, if a person agrees."""
            decision = interrupt(euros)
            if not (isinstance(decision, dict) and decision.get("approved") is True):
                return "Not approved."
            return await self.pay(**decision.get("editedArgs", {"euros": euros}))

        await invoke(run, self.graph(refund))

    def graph(self, refund: Any) -> Any:
        return chat(Clerk(shop=self), ToolNode([refund], awrap_tool_call=durable_tools()))

    def shown(self, listed: dict[str, Any]) -> int:
        return super().shown(listed) if "toolCall" in listed else int(listed["interrupt"]["message"])


class InParallelNodes(InTheTool):
    def graph(self, refund: Any) -> Any:
        return create_agent(Clerk(shop=self), [refund], middleware=[wrap_tool_call(durable_tools())])


class WithMiddleware(Shop):
    most_calls = 1  # the calls of a reply share one interrupt

    async def agent(self, run: runlog.Run) -> None:
        @tool
        async def refund(euros: int) -> str:
            """Refunds."""
            return await self.pay(euros)

        middleware = [HumanInTheLoopMiddleware({"refund": True}), wrap_tool_call(durable_tools())]
        await invoke(run, create_agent(Clerk(shop=self), [refund], middleware=middleware))

    def payload(self, approved: bool, euros: int | None = None) -> Any:
        edit = {"type": "edit", "edited_action": {"name": "refund", "args": {"euros": euros}}}
        return {"decisions": [edit if euros else {"type": "approve" if approved else "reject"}]}

    def shown(self, listed: dict[str, Any]) -> int:
        return json.loads(listed["interrupt"]["message"])["action_requests"][0]["args"]["euros"]


both_kinds = pytest.mark.parametrize("kind", [InTheTool, WithMiddleware])


@pytest.mark.parametrize("kind", [InTheTool, InParallelNodes, WithMiddleware])
@pytest.mark.parametrize("seed", SEEDS)
async def test_random_actions(stage: Stage, kind: type[Shop], seed: int) -> None:
    await Chat(kind(stage, reuses_ids=seed % 3 == 2), seed).play()


@both_kinds
@pytest.mark.parametrize("seed", SEEDS)
async def test_random_jobs(stage: Stage, kind: type[Shop], seed: int) -> None:
    await Jobs(kind(stage), seed).play()  # the interrupts of two graphs never share an id


@both_kinds
@pytest.mark.short
async def test_a_replaced_call_never_runs(stage: Stage, kind: type[Shop]) -> None:
    await approve_after_a_regenerate(kind(stage))


@both_kinds
async def test_a_graph_without_the_interrupted_node_does_not_start(stage: Stage, kind: type[Shop]) -> None:
    [request] = await (shop := kind(stage)).ask()
    other = runs(sequence(lambda _: ledger.note("other")))
    outcome = await stage.turn(other, {"resume": [shop.decision(request)]}, "failed")
    assert (outcome.error.code, ledger.entries()) == ("approved_call_skipped", [])
    assert (await shop.decide(request), shop.paid) == ("completed", [1])


async def test_the_interrupted_run_has_closed_the_call_itself(stage: Stage) -> None:
    async def twice(run: runlog.Run) -> None:
        await shop.agent(run)
        await shop.agent(run)

    shop = InTheTool(stage)
    await stage.turn(twice, "Refund", "waiting")
    assert (await shop.decide(*await shop.listed()), shop.paid) == ("interrupt_outdated", [])


@both_kinds
async def test_a_new_call_with_the_id_of_a_stopped_one_runs(stage: Stage, kind: type[Shop]) -> None:
    [request] = await (shop := kind(stage, reuses_ids=True)).ask()
    await shop.decide(request, trouble="stop at tool")
    await shop.decide(request, "deny", text="Refund more")
    assert (await shop.decide(*await shop.listed()), shop.paid) == ("completed", [2])


@pytest.mark.parametrize("kind", [InTheTool, InParallelNodes])
@pytest.mark.parametrize("text", [None, "Another text"])
async def test_a_call_that_interrupts_again_shows_what_will_run(stage: Stage, kind: type[Shop], text: Any) -> None:
    first, _ = await (shop := kind(stage)).ask("Refund Refund")
    await shop.rewrite(REWRITTEN, text)
    await shop.decide(first, "deny")
    [second] = await shop.listed()
    assert (await shop.decide(second), shop.paid) == ("completed", [second.euros])


async def test_a_caught_error_fails_the_run(stage: Stage) -> None:
    await catch_the_error_of_an_overtaken_call(InTheTool(stage))


@both_kinds
async def test_a_second_invoke_pays_nothing(stage: Stage, kind: type[Shop]) -> None:
    await invoke_twice(kind(stage))


@pytest.mark.parametrize("kind", [InTheTool, InParallelNodes])
@pytest.mark.parametrize("verb", ["deny", "cancel"])
async def test_a_tool_that_returns_after_a_denial_counts_as_denied(stage: Stage, kind: type[Shop], verb: str) -> None:
    second, first = sorted(await (shop := kind(stage)).ask("Refund Refund"), key=lambda one: -one.euros)
    await shop.send({"resume": [shop.decision(first, verb), shop.decision(second)]})
    assert (await outcomes(stage), shop.paid) == (["denied", "succeeded"], [2])
    assert await stage.contents("tool") == ["Not approved.", "paid 2"]


@pytest.mark.parametrize(
    ("before", "after", "wanted"),
    [
        (("deny", "deny"), ("deny", "deny"), ["denied", "denied"]),
        (("deny", "deny"), ("deny", "approve"), ["denied", "succeeded"]),
        (("approve", "deny"), ("deny", "cancel"), ["succeeded", "denied"]),
    ],
)
async def test_the_outcomes_after_a_reopened_request(stage: Stage, before: Any, after: Any, wanted: list[str]) -> None:
    requests = sorted(await (shop := InTheTool(stage)).ask("Refund Refund"), key=lambda one: one.euros)
    await shop.send({"resume": [*map(shop.decision, requests, before)]}, "failure at model")
    await shop.send({"resume": [*map(shop.decision, requests, after)]})
    assert await outcomes(stage) == wanted


async def test_an_input_for_a_tool_is_no_denial(stage: Stage) -> None:
    [request] = await (shop := InTheTool(stage)).ask()
    await shop.send({"resume": [shop.decision(request) | {"payload": {"seat": "4A"}}]})
    assert await outcomes(stage) == ["succeeded"]


async def outcomes(stage: Stage) -> list[str]:
    """Returns those of the thread's calls, in their order."""
    newest = (await stage.log.thread(stage.thread_id))["runs"][0]["runId"]
    history = stage.cluster.get(f"/v1/runs/{newest}/tools", scope="thread")
    return [call["outcome"] for call in history["toolCalls"]]
