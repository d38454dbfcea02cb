"""The requests of a host do not grow with its chat."""

import json
import uuid

import httpx

import runlog
from long_chat import check_reads
from random_approvals import Shop
from runlog.models import history_for, transport_for
from stage import Stage


class OwnLoop(Shop):
    async def agent(self, run: runlog.Run) -> None:
        for decision in run.input.get("resume", ()):
            await run.tool(decision["interruptId"], lambda _: "paid")
        amounts = await self.calls_for(str(run.input.get("messages")))
        calls = [
            {"id": id, "type": "function", "function": {"name": "refund", "arguments": json.dumps({"euros": euros})}}
            for id, euros in amounts.items()
        ]
        message = {"role": "assistant", "content": str(uuid.uuid4()), "tool_calls": calls}
        model = httpx.MockTransport(lambda _: httpx.Response(200, json={"choices": [{"index": 0, "message": message}]}))
        async with httpx.AsyncClient(transport=transport_for(run, model)) as client:
            body = {"model": "m", **await history_for(run, "openai")}
            (await client.post("http://127.0.0.1/chat/completions", json=body)).raise_for_status()
        for id in amounts:
            run.interrupt(id, tool_call_id=id)


async def test_turn_100_reads_as_much_as_turn_5(stage: Stage) -> None:
    await check_reads(
        OwnLoop(stage),
        plain=["threads/prompt"],
        with_open_call=["threads", "threads/prompt"],
        approving=["runs", "runs/first-input", "threads", "threads/prompt"],
    )
