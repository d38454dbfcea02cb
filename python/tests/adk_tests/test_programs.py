"""Runs the programs of docs/howto/adk.md, and the recipe that level 18 had for ADK."""

import json
import os
import re
import socket
import subprocess
import sys
import threading
import uuid
from collections.abc import AsyncIterator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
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
from old_chat import load_old_chat
from runlog import testing
from runlog.models import bind_to_run, durable_tool, history_for, transport_for
from stage import Stage

FILES = re.findall(r"```python\n# (\S+)\n(.*?)```", (REPOSITORY / "docs/howto/adk.md").read_text(), re.DOTALL)
MINE = """
def current_user() -> str:
    return "ana"

async def pay_back(order: str, idempotency_key: str) -> str:
    return f"Refunded {order}"
"""


class Model(BaseHTTPRequestHandler):
    """Its reply about soil never ends."""

    def do_POST(self) -> None:
        contents = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["contents"]
        verb = contents[-1]["parts"][-1].get("text", "Done").split()[0]
        calls = {"Refund": {"name": "refund", "args": {"order": "7"}}}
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


@pytest.fixture
async def app(env: dict[str, str], tmp_path: Path) -> AsyncIterator[httpx.AsyncClient]:
    """A client of the guide's server."""
    for name, code in [*FILES, ("mine.py", MINE)]:
        (tmp_path / name).write_text(code)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = [sys.executable, "-m", "uvicorn", "main:app", "--fd", str(listener.fileno())]
        server = subprocess.Popen(command, cwd=tmp_path, env=env, pass_fds=[listener.fileno()])
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
    async with httpx.AsyncClient(base_url=url, timeout=120, trust_env=False) as client:
        yield client
    server.kill()
    server.wait()


async def turn(app: httpx.AsyncClient, text: str = "", **fields: Any) -> list[Any]:
    """Returns the events of one request. It presses Stop in the reply about soil."""
    messages = [{"id": text, "role": "user", "content": text}] if text else []
    body = {"threadId": "chat", "runId": uuid.uuid4().hex, "messages": messages, **fields}
    events = []
    async with app.stream("POST", "/chat", json=body) as response:
        async for line in response.raise_for_status().aiter_lines():
            if line.startswith("data: "):
                events.append(json.loads(line.removeprefix("data: ")))
                if "soil" in text and events[-1]["type"] == "TEXT_MESSAGE_CONTENT":
                    (await app.post("/chat/chat/stop")).raise_for_status()
    return events


async def test_the_guide(app: httpx.AsyncClient, env: dict[str, str]) -> None:
    await turn(app, "Tell me all about soil")
    [asked] = (await turn(app, "Refund order 7"))[-1]["outcome"]["interrupts"]
    assert asked["message"].startswith('Approve refund({"order": "7"})?')
    events = await turn(app, resume=[{"interruptId": asked["id"], "status": "resolved", "payload": {"approved": True}}])
    assert [event["content"] for event in events if event["type"] == "TOOL_CALL_RESULT"] == ["Refunded 7"]
    runs = httpx.get(f"{env['RUNLOG_SERVER']}/v1/threads/ana:chat", trust_env=False).json()["runs"]
    assert sorted(run["status"] for run in runs) == ["cancelled", "completed", "waiting"]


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
    await continue_old_chat(stage, desk)


async def test_a_chat_of_the_recipe_of_level_18_continues(own_stage: Stage) -> None:
    await load_old_chat(own_stage, "18-recipe-adk")
    await continue_old_chat(own_stage, Desk())


async def continue_old_chat(stage: Stage, desk: Desk) -> None:
    await stage.turn(desk, "use add")
    await stage.turn(desk, "use cart")
    results = [one["result"] for one in desk.provider.results()]
    assert results == ["booked", "Transferred to clerk", "added", ["soil"]]
    assert (
        desk.provider.parts("text") == [one["content"] for one in await stage.messages() if one["role"] != "tool"][:-1]
    )
