"""A custom agent loop runs an approved call as the approver saw it, or its run fails."""

import json
from typing import Any

import pytest

import runlog
from random_approvals import EDIT, SEEDS, Chat, Shop, approve_after_a_regenerate
from random_jobs import Jobs
from runlog._cluster._nodes import Nodes
from stage import Stage


class OwnLoop(Shop):
    reads_payloads = True

    async def agent(self, run: runlog.Run) -> None:
        for asked in (await run.history())["interrupts"]:
            response = asked.get("response")
            if "toolCall" in asked and isinstance(response, dict) and response.get("approved") is True:
                await self._refund(run, asked)

        async def model(step: runlog.Step) -> list[str]:
            calls = await self.calls_for(str(run.input.get("messages")))
            for id, euros in calls.items():
                step.tool_call(id, "refund", {"euros": euros})
            return [*calls]

        for id in await run.step("model", model):
            run.interrupt(id if self.reuses_ids else f"{run.run_id}-{id}", tool_call_id=id)

    async def _refund(self, run: runlog.Run, asked: Any) -> None:
        id, edited = asked["interrupt"]["toolCallId"], asked["response"].get("editedArgs")
        if edited and all(one.get("toolCallId") != id for one in run.messages):
            await run.step("edit", lambda step: step.tool_call(id, "refund", edited))
            await self._reach("edit")
        await run.tool(id, lambda _: self.pay(**edited or json.loads(asked["toolCall"]["arguments"])))


@pytest.mark.parametrize("seed", SEEDS)
async def test_random_actions(stage: Stage, seed: int) -> None:
    await Chat(OwnLoop(stage), seed).play()


@pytest.mark.parametrize("seed", SEEDS)
async def test_random_jobs(stage: Stage, seed: int) -> None:
    await Jobs(OwnLoop(stage, reuses_ids=seed % 3 == 2), seed).play()


@pytest.mark.parametrize("node", ["new", "old"])
async def test_a_stopped_edit_leaves_no_trace(stage: Stage, monkeypatch: pytest.MonkeyPatch, node: str) -> None:
    read, paths = Nodes.read, []

    async def read_and_note(nodes: Nodes, path: str, *query: Any, **more: Any) -> Any:
        paths.append(path)
        response = await read(nodes, path, *query, **more)
        for asked in response["interrupts"] if node == "old" and "activeRun" in response else ():
            asked.pop("toolCall", None)
        return response

    monkeypatch.setattr(Nodes, "read", read_and_note)
    [request] = await (shop := OwnLoop(stage)).ask()
    await shop.decide(request, "edit", "failure at edit")
    assert await stage.amounts() == [1 + EDIT]
    paths.clear()
    assert (await shop.decide(request), shop.paid) == ("completed", [1])
    assert any(request.asker in path for path in paths) == (node == "old")


async def test_a_replaced_call_never_runs(stage: Stage) -> None:
    await approve_after_a_regenerate(OwnLoop(stage))
