"""A long chat needs no more requests than a short one, whatever has happened in it."""

import asyncio
import uuid
from typing import Any
from unittest import mock

import runlog
from random_approvals import Shop
from stage import Stage, user_input


async def check_reads(
    shop: Shop, *, plain: list[str], with_open_call: list[str], approving: list[str], searches: int = 0
) -> None:
    """Compares the routes that a host reads around turn 5 and turn 100. Its other requests depend on timing.

    An old graph also searches for its whole state: in the last run, or in `searches` runs after those of other agents.
    """
    outcomes = asyncio.Queue[runlog.Outcome]()
    reads: list[str] = []

    async def turn(input: dict[str, Any], status: str = "completed", **branch_options: Any) -> str:
        spy.reset_mock()
        shop._trouble = "failure at model" if status == "failed" else ""
        await shop.stage.ask(input, **branch_options)
        outcome = await outcomes.get()
        assert outcome.status == status, outcome.error
        paths = [call.args[1].partition("?")[0].split("/") for call in spy.call_args_list if call.args[0] == "GET"]
        reads[:] = sorted("/".join(path[2::2]) for path in paths if path[2] in ("runs", "threads"))
        return outcome.run_id

    async def ask_for_approval() -> dict[str, Any]:
        before = await shop.listed()
        await turn(user_input("Refund"), "waiting")
        return {"resume": [shop.decision(one) for one in await shop.listed() if one not in before]}

    async def check(expected: list[str], searches: int = 0) -> None:
        await turn(user_input("Hello"))
        assert reads == sorted(expected + ["runs/records"] * searches), reads
        await turn(await ask_for_approval())
        assert reads == sorted(approving + ["runs/records"] * min(searches, 1)), reads

    async with shop.stage.serving(shop.agent, on_end=outcomes.put_nowait) as server:
        with mock.patch.object(server.log._nodes, "send", wraps=server.log._nodes.send) as spy:
            for _ in range(4):
                await turn(user_input("Hello"))
            await check(plain)
            for _ in range(2):
                await turn(approval := await ask_for_approval(), "failed")
                parent = await turn(approval)
                await turn(user_input("Helo"))
                await turn(user_input("Hello"), parent_run_id=parent)
                await ask_for_approval()  # nobody decides
                await turn(user_input("Hello"), "failed")
            import_turns(shop.stage, 78)
            await check(with_open_call, searches)


def import_turns(stage: Stage, count: int) -> None:
    """Adds turns without a host, which is much faster."""
    for _ in range(count):
        run_id = str(uuid.uuid4())
        events = [
            {"type": "RUN_STARTED", "threadId": stage.thread_id, "runId": run_id, "input": user_input("Hello")},
            {"type": "TEXT_MESSAGE_CHUNK", "messageId": run_id, "delta": run_id},
            {"type": "RUN_FINISHED"},
        ]
        stage.cluster.http.post(f"/v1/runs/{run_id}/events", json=events).raise_for_status()
