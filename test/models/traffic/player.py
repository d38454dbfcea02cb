"""The same as player.js, for the Python package."""

import asyncio
import contextlib
import json
import sys
import traceback
from typing import Any

import httpx

import runlog
from runlog import models
from runlog.testing import crash_test

Json = dict[str, Any]


async def send(run: Any, exchange: Json, requests: list[str]) -> Any:
    """Returns the reply to one request. `requests` gets those that reach the provider."""

    def provider(_: httpx.Request) -> httpx.Response:
        requests.append(exchange["path"])
        headers = {"content-type": exchange["contentType"]}
        return httpx.Response(exchange["status"], headers=headers, content=exchange["body"].encode(errors="replace"))

    async def ask(owner: Any) -> Json:
        transport = models.transport_for(owner, httpx.MockTransport(provider), retry={"attempts": 2, "delay": 0.001})
        method, body = ("POST", json.dumps(exchange["request"])) if "request" in exchange else ("GET", None)
        request = httpx.Request(method, f"http://provider.invalid{exchange['path']}", content=body)
        response = await transport.handle_async_request(request)
        return {"status": response.status_code, "body": (await response.aread()).decode()}

    return await (run.step("outer", ask) if exchange.get("inStep") else ask(run))


async def work(log: runlog.Client, job: Json) -> Json:
    """Returns the result of a job."""
    result: Json = {"requests": []}

    async def agent(run: Any) -> str | None:
        if job["task"] == "history":
            result["history"] = await models.history_for(run, job["api"], model=job.get("model"))
            return None
        result["replies"] = [await send(run, exchange, result["requests"]) for exchange in job["exchanges"]]
        if job["task"] == "begin":
            host.cancel()
            await asyncio.Event().wait()
        return "played"  # without a result, a failed last reply would fail the run

    if job["task"] == "crash":
        return {"points": (await crash_test(lambda _: agent)).points}
    names = {"run_id": job.get("runId"), "thread_id": job.get("threadId"), "input": job.get("input")}
    host = asyncio.create_task(log.record(agent, wait=60, **names))
    with contextlib.suppress(asyncio.CancelledError):
        outcome = await host
        assert outcome.status == "completed", outcome
    return result


async def report(log: runlog.Client, job: Json) -> None:
    """Writes the result or the error of a job."""
    try:
        result = await work(log, job)
    except Exception:
        result = {"error": traceback.format_exc()}
    print(json.dumps({"number": job["number"], **result}), flush=True)


async def main() -> None:
    """Reads jobs until the input ends."""
    tasks = []
    async with runlog.Client([sys.argv[1]], lease=120) as log:
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            tasks.append(asyncio.create_task(report(log, json.loads(line))))


asyncio.run(main())
