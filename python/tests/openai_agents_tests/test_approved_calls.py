"""An agent runs an approved call as it was shown, or its run fails."""

import functools
import json
from typing import Any

import pytest
from agents import Agent, RunConfig, ToolGuardrailFunctionOutput, ToolOutputGuardrail, function_tool
from comparison import World
from provider import Provider, Say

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
from runlog.openai_agents import invoke
from stage import Stage, user_input


class Desk(Shop):
    follows_edits = False
    name = "desk"
    has_guardrail = False

    async def agent(self, run: runlog.Run) -> None:
        allows = ToolOutputGuardrail(lambda _: ToolGuardrailFunctionOutput.allow())

        @function_tool(needs_approval=True, tool_output_guardrails=[allows] if self.has_guardrail else None)
        async def refund(euros: int) -> str:
            return await self.pay(euros)

        async def write_script(data: Any) -> Any:
            text = str(data.model_data.input[-1].get("content"))
            calls = await self.calls_for(text)
            has_results = "resume" in run.input or any(one["role"] == "tool" for one in run.messages)
            ids = () if has_results else (*calls,)  # the SDK rejects the id of a finished call
            script[text] = Say("NONCE", tuple(("refund", {"euros": n}) for n in calls.values()), ids=ids)
            return data.model_data

        script: dict[str, Any] = {"refund": "Done NONCE"}
        desk = Agent(self.name, model=self.provider.model("desk", script), tools=[refund])
        await invoke(run, desk, run_config=RunConfig(call_model_input_filter=write_script))

    def shown(self, listed: dict[str, Any]) -> int:
        if "toolCall" in listed:
            return super().shown(listed)
        return json.loads(listed["interrupt"]["message"].removeprefix("refund").strip("()"))["euros"]

    @functools.cached_property
    def provider(self) -> Provider:
        return World().provider


@pytest.mark.parametrize("seed", SEEDS)
async def test_random_actions(stage: Stage, seed: int) -> None:
    desk = Desk(stage, reuses_ids=seed % 3 == 2)
    desk.has_guardrail = seed % 2 == 1
    await Chat(desk, seed).play()


@pytest.mark.parametrize("seed", SEEDS)
async def test_random_jobs(stage: Stage, seed: int) -> None:
    await Jobs(Desk(stage, reuses_ids=seed % 3 == 2), seed).play()


@pytest.mark.short
async def test_a_replaced_call_never_runs(stage: Stage) -> None:
    await approve_after_a_regenerate(Desk(stage))


async def test_an_edited_message_does_not_continue_the_turn_that_it_cancels(stage: Stage) -> None:
    [request] = await (shop := Desk(stage)).ask()
    await shop.send({"resume": [shop.decision(request, "cancel")]} | user_input("Hello"), new_branch=True)
    assert shop.provider.prompts[-1]["input"] == [{"role": "user", "content": "Hello"}]


async def test_only_an_edit_that_changes_something_fails(stage: Stage) -> None:
    [request] = await (shop := Desk(stage)).ask()
    assert (await shop.decide(request, "edit"), shop.paid) == ("edit_not_supported", [])
    await shop.send({"resume": [shop.decision(request) | {"payload": shop.payload(True, request.euros)}]})
    assert shop.paid == [1]


async def test_a_call_that_interrupts_again_with_other_arguments(stage: Stage) -> None:
    first, _ = await (shop := Desk(stage)).ask("Refund Refund")
    await shop.rewrite(REWRITTEN)
    await shop.decide(first, "deny")
    [second] = await shop.listed()
    assert (second.euros, await shop.decide(second), shop.paid) == (REWRITTEN, "interrupt_outdated", [])


@pytest.mark.parametrize(("point", "end", "paid"), [("model", "completed", [1]), ("end", "interrupt_outdated", [])])
async def test_a_denial_counts_once_the_model_has_replied(stage: Stage, point: str, end: str, paid: list[int]) -> None:
    [request] = await (shop := Desk(stage)).ask()
    await shop.decide(request, "deny", f"failure at {point}")
    assert (await shop.decide(request), shop.paid) == (end, paid)


async def test_another_agent_with_the_tool_cannot_complete_the_run(stage: Stage) -> None:
    [request] = await (shop := Desk(stage)).ask()
    shop.name = "renamed"
    assert (await shop.decide(request), shop.paid) == ("approved_call_skipped", [])

    async def both(run: runlog.Run) -> None:
        await shop.agent(run)
        shop.name = "desk"
        await shop.agent(run)

    await stage.turn(both, {"resume": [shop.decision(request)]})
    assert shop.paid == [1]


async def test_the_error_for_a_result_instead_of_a_decision_has_the_right_form(stage: Stage) -> None:
    [request] = await (shop := Desk(stage)).ask()
    outcome = await shop.send({"resume": [shop.decision(request) | {"payload": {"status": "booked"}}]})
    assert '{"approved": true}' in str(outcome.error)
    assert (shop.paid, await shop.listed()) == ([], [request])


async def test_a_caught_error_fails_the_run(stage: Stage) -> None:
    await catch_the_error_of_an_overtaken_call(Desk(stage))


async def test_a_second_invoke_pays_nothing(stage: Stage) -> None:
    await invoke_twice(Desk(stage))
