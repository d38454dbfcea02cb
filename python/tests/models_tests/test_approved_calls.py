"""A durable tool runs only after a clear yes to its arguments, even in a loop that does not read the decisions."""

import json
import random
from contextlib import suppress
from typing import Any

import pytest

import runlog
from random_approvals import SEEDS, Chat, Shop
from random_jobs import Jobs
from runlog.models import bind_to_run, durable_tool
from runlog.models._tools._edited_arguments import ignores_edit
from stage import Stage


class CarelessLoop(Shop):
    """Calls the tool after each decision, and catches its errors."""

    follows_edits = False
    checks_all_first = False

    async def agent(self, run: runlog.Run) -> None:
        for asked in (await run.history())["interrupts"]:
            if "toolCall" in asked:
                with suppress(runlog.RunlogError, runlog.StepFailed):
                    await self.refund(run, asked)

        async def model(step: runlog.Step) -> list[str]:
            calls = await self.calls_for(str(run.input.get("messages")))
            for id, euros in calls.items():
                step.tool_call(id, "refund", {"euros": euros})
            return [*calls]

        for id in await run.step("model", model):
            run.interrupt(id, tool_call_id=id)

    async def refund(self, run: runlog.Run, asked: Any) -> None:
        refund = bind_to_run(durable_tool(name="refund")(self.pay), run)
        await refund(**self.arguments_of(asked), tool_call_id=asked["interrupt"]["toolCallId"])

    def arguments_of(self, asked: Any) -> Any:
        return json.loads(asked["toolCall"]["arguments"])


class EditingLoop(CarelessLoop):
    follows_edits = True

    def arguments_of(self, asked: Any) -> Any:
        match asked["response"]:
            case {"editedArgs": edited}:
                return edited
        return super().arguments_of(asked)


class CustomLoop(CarelessLoop):
    """Runs each decided call with `run.tool`."""

    async def refund(self, run: runlog.Run, asked: Any) -> None:
        await run.tool(asked["interrupt"]["toolCallId"], lambda _: self.pay(**self.arguments_of(asked)))


class LoopWithoutIds(CarelessLoop):
    """Passes only the arguments to the tool, as most libraries do."""

    async def refund(self, run: runlog.Run, asked: Any) -> None:
        await bind_to_run(durable_tool(name="refund")(self.pay), run)(**self.arguments_of(asked))


both_loops = pytest.mark.parametrize("kind", [CarelessLoop, EditingLoop])


@both_loops
@pytest.mark.parametrize("seed", SEEDS)
async def test_random_actions(stage: Stage, kind: type[Shop], seed: int) -> None:
    await Chat(kind(stage, reuses_ids=seed % 3 == 2), seed).play()


@both_loops
@pytest.mark.short
@pytest.mark.parametrize("seed", SEEDS)
async def test_random_jobs(stage: Stage, kind: type[Shop], seed: int) -> None:
    await Jobs(kind(stage, reuses_ids=seed % 3 == 2), seed).play()


@pytest.mark.parametrize(("verb", "paid"), [("deny", [1]), ("approve", [1, 2])])
async def test_a_call_whose_id_another_branch_has_used(stage: Stage, verb: str, paid: list[int]) -> None:
    shop = CarelessLoop(stage, reuses_ids=True)
    await shop.decide(*await shop.ask(new_branch=True))
    assert (await shop.decide(*await shop.ask(new_branch=True), verb), shop.paid) == ("completed", paid)


async def test_a_denial_holds_if_a_later_turn_uses_the_id_for_another_tool(stage: Stage) -> None:
    shop = LoopWithoutIds(stage, reuses_ids=True)
    await shop.decide(*await shop.ask(new_branch=True))
    [request] = await shop.ask(new_branch=True)
    await stage.turn(lambda run: run.step("model", lambda step: step.tool_call("call-0", "look", {})), {})
    assert (await shop.decide(request, "deny"), shop.paid) == ("completed", [1])


@pytest.mark.parametrize("kind", [CarelessLoop, CustomLoop, LoopWithoutIds])
@pytest.mark.parametrize("before", ["", "job", "job and turn", "snapshot", "job and snapshot"])
async def test_a_second_approval_does_not_pay_again(stage: Stage, kind: type[Shop], before: str) -> None:
    """The job and the turn use the id of the call, too. The snapshot removes the call."""
    shop = kind(stage, reuses_ids=True)
    if "job" in before:
        await shop.decide(*await shop.ask(new_branch=True))
    [request] = await shop.ask(new_branch=True)
    if "turn" in before:
        await shop.decide(request)
        [request] = await shop.ask()
    if "snapshot" in before:
        await shop.rewrite(None)
    shop.paid.clear()
    await shop.decide(request, trouble="failure at end")
    assert (await shop.decide(request), shop.paid) == ("completed", [request.euros])


@pytest.mark.parametrize(
    ("verb", "end"), [("deny", "completed"), ("mumble", "unclear_decision"), ("edit", "edit_not_supported")]
)
@pytest.mark.parametrize("kind", [CarelessLoop, LoopWithoutIds])
async def test_a_call_that_a_snapshot_has_removed_needs_a_yes(
    stage: Stage, kind: type[Shop], verb: str, end: str
) -> None:
    [request] = await (shop := kind(stage)).ask()
    await shop.rewrite(None)
    decision = shop.decision(request, verb, random.Random(0))
    assert (await shop.end_after({"resume": [decision]}), shop.paid) == (end, [])


@pytest.mark.parametrize(
    ("original", "edited", "given", "is_ignored"),
    [
        ({"euros": 500}, {"euros": 10}, {"euros": 500, "tip": 0}, True),
        ({"euros": 500}, {"euros": 10}, {"refund": {"euros": 500}}, True),
        ({"euros": 500}, {"euros": 10}, {"refund": {"euros": 10.0}}, False),
        ({"euros": 500}, {"euros": 10}, {"cents": 1000}, False),
        ({"euros": 500}, {"euros": "500"}, {"euros": 500}, False),
        ({"euros": 500, "tip": 0}, {"euros": 10}, {"euros": 10, "tip": 0}, False),
        ({"euros": 500, "to": "Ann"}, {"euros": 10, "to": "Bob"}, {"euros": 10, "to": "Ann"}, True),
        ({"euros": 500}, {"euros": 500, "dry": True}, {"euros": 500, "dry": False}, True),
        ({"orders": ["A", "B"]}, {"orders": ["A"]}, {"orders": ["A", "B"]}, True),
        ({"orders": ["A", "B"]}, {"orders": ["A"]}, {"orders": ["A"]}, False),
        ({"rows": [{"n": 1}, {"n": 5}]}, {"rows": [{"n": 5}, {"n": 1}]}, {"rows": [{"n": 1}, {"n": 5}]}, True),
    ],
)
def test_which_arguments_ignore_an_edit(original: Any, edited: Any, given: Any, is_ignored: bool) -> None:
    assert ignores_edit(given, json.dumps(original), edited) == is_ignored
