"""Runs the programs of docs/howto/adk.md, and the recipe that the last release had for ADK."""

import asyncio
import json
import os
import re
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import httpx
import pytest
from desk import Desk, Provider
from google import genai
from google.adk import Agent, Event
from google.adk.models import Gemini
from google.adk.runners import InMemoryRunner
from google.genai.types import Content

import ledger
import runlog
from cluster import REPOSITORY
from runlog import testing
from runlog.models import bind_to_run, durable_tool, history_for, transport_for
from stage import Stage

AGENT, CHAT = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/howto/adk.md").read_text(), re.DOTALL)


class Model(BaseHTTPRequestHandler):
    """Its reply about soil never ends."""

    def do_POST(self) -> None:
        contents = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["contents"]
        verb = contents[-1]["parts"][-1].get("text", "Done").split()[0]
        calls = {"Add": {"name": "add", "args": {"item": "soil"}}, "Order": {"name": "order", "args": {}}}
        part = {"functionCall": calls[verb]} if verb in calls else {"text": f"Reply {len(contents)}"}
        candidate = {"content": {"role": "model", "parts": [part]}, "finishReason": None if verb == "Tell" else "STOP"}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"data: {json.dumps({'candidates': [candidate]})}\n\n".encode())
        if verb == "Tell":
            self.rfile.read()


@pytest.fixture
def model_url() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Model) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
async def env(kit: None, model_url: str) -> AsyncIterator[dict[str, str]]:
    async with testing.TestCluster() as cluster:
        yield os.environ | {
            **{"GOOGLE_GEMINI_BASE_URL": model_url, "GOOGLE_API_KEY": "test-0123456789"},
            **{"RUNLOG_SERVER": cluster.url, "PYTHONPATH": os.pathsep.join(sys.path), "no_proxy": "127.0.0.1"},
        }


async def test_the_guide(env: dict[str, str]) -> None:
    with subprocess.Popen([sys.executable, "-c", AGENT], env=env) as host:
        try:
            command = [sys.executable, "-c", CHAT]
            printed = await asyncio.to_thread(subprocess.check_output, command, env=env, text=True, timeout=120)
        finally:
            host.kill()
    assert re.findall("^tool (.*)", printed, re.MULTILINE) == ["Added soil", "Ordered soil"], printed
    runs = httpx.get(f"{env['RUNLOG_SERVER']}/v1/threads/chat", trust_env=False).json()["runs"]
    assert sorted(run["status"] for run in runs) == ["cancelled", "completed", "completed", "waiting"]


def old_recipe(provider: Provider) -> Any:
    @durable_tool
    async def book() -> str:
        ledger.note("book")
        return "booked"

    @durable_tool
    async def transfer_to_agent(agent_name: str) -> str:
        return f"Transferred to {agent_name}"

    async def store_handoff(tool: Any, args: Any, tool_context: Any, tool_response: Any) -> None:
        if tool.name == "transfer_to_agent":
            await transfer_to_agent(args["agent_name"])

    async def agent(run: runlog.Run) -> None:
        http = httpx.AsyncClient(transport=transport_for(run, httpx.MockTransport(provider.respond)), trust_env=False)
        options = {"base_url": "http://127.0.0.1:9", "httpx_async_client": http}
        model = Gemini(model="m", client=genai.Client(api_key="none", vertexai=False, http_options=options))
        handoff = {"sub_agents": [Agent(name="clerk")], "after_tool_callback": bind_to_run(store_handoff, run)}
        runner = InMemoryRunner(Agent(name="cashier", model=model, tools=[bind_to_run(book, run)], **handoff))
        session = await runner.session_service.create_session(app_name=runner.app_name, user_id="user")
        *earlier, question = map(Content.model_validate, (await history_for(run, "gemini"))["contents"])
        for content in earlier:
            author = "cashier" if content.role == "model" else "user"
            await runner.session_service.append_event(session, Event(author=author, content=content))
        async for _ in runner.run_async(user_id="user", session_id=session.id, new_message=question):
            pass
        await ledger.reach("end")

    return agent


async def test_the_old_recipe_works_and_its_chat_continues(stage: Stage) -> None:
    old = old_recipe((desk := Desk()).provider)
    with ledger.holding(["end"]):
        await stage.release_at(old, run_id := await stage.ask("use book"), "end")
    await stage.take(old, run_id)
    await stage.turn(old, "use @clerk")
    assert (ledger.entries("book"), await stage.contents("tool")) == (["book"], ["booked", "Transferred to clerk"])

    await stage.turn(desk, "use add")
    await stage.turn(desk, "use cart")
    results = [one["result"] for one in desk.provider.results()]
    assert results == ["booked", "Transferred to clerk", "added", ["soil"]]
    assert (
        desk.provider.parts("text") == [one["content"] for one in await stage.messages() if one["role"] != "tool"][:-1]
    )
