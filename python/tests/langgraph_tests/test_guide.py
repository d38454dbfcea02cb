"""The code of the guide, with LangChain's real clients of the providers. conformance/models/mock.js serves them."""

import asyncio
import os
import re
import subprocess
import uuid
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import graphs
import httpx
import pytest
from langchain.agents import create_agent
from langchain.chat_models import init_chat_model
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command
from payments import YES

import ledger
import runlog
from cluster import REPOSITORY
from runlog.langgraph import invoke
from stage import INTERRUPTED, Stage, resume_input

PROVIDERS: dict[str, dict[str, Any]] = {
    "openai": {"model_provider": "openai"},
    "responses": {"model_provider": "openai", "use_responses_api": True},
    "anthropic": {"model_provider": "anthropic", "max_tokens": 100},
    "gemini": {"model_provider": "google_genai"},
}
EMAIL = {"text": "Sending {n}", "calls": [{"name": "send_email", "args": {"to": "Ada"}}]}
REFUND = {"text": "Refunding {n}", "calls": [{"name": "refund", "args": {"order": "7"}}]}
REPLY = {"text": "Done {n}"}


@tool
async def send_email(to: str) -> str:
    """Sends an email."""
    await ledger.reach("email")
    return f"sent to {to}"


async def pay_back(order: str, idempotency_key: str) -> str:
    ledger.note(f"key {idempotency_key}")
    await ledger.reach("refund")
    return "refunded"


def block_with(text: str) -> str:
    blocks = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/howto/langgraph.md").read_text(), re.DOTALL)
    return next(block for block in blocks if text in block)


def program() -> dict[str, Any]:
    """Runs the guide's code for the provider and the framework that the environment names."""
    model = init_chat_model("m", base_url=os.environ["MODEL_URL"], api_key="none", **PROVIDERS[os.environ["PROVIDER"]])
    names = {"model": model, "payments": SimpleNamespace(refund=pay_back)}
    for text in dict.fromkeys(["def refund(", "create_agent(", os.environ.get("FRAMEWORK", "create_agent(")]):
        exec(block_with(text), names)
        names["tools"] = [send_email, names["refund"]]
    return names


async def agent(run: runlog.Run) -> Any:
    return await program()["agent"](run)


class Mock:
    def __init__(self, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
        self._url, self._monkeypatch = url, monkeypatch

    def script(self, *turns: Any, faults: Any = ()) -> None:
        """Gives the next programs a new model."""
        self._name = uuid.uuid4().hex
        httpx.put(f"{self._url}/scripts/{self._name}", json={"turns": turns, "faults": faults}).raise_for_status()
        self._monkeypatch.setenv("MODEL_URL", f"{self._url}/{self._name}")

    def prompts(self) -> list[Any]:
        """Returns the requests without the fields that ask for a stream."""
        bodies = [one["body"] for one in httpx.get(f"{self._url}/scripts/{self._name}").json()["requests"]]
        return [{name: value for name, value in body.items() if not name.startswith("stream")} for body in bodies]


@pytest.fixture(params=[pytest.param("openai", marks=pytest.mark.short), "responses", "anthropic", "gemini"])
def mock(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Mock]:
    pytest.importorskip(f"langchain_{PROVIDERS[request.param]['model_provider']}")
    monkeypatch.setenv("PROVIDER", request.param)
    command = ["node", REPOSITORY / "conformance/models/mock.js"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield Mock(process.stdout.readline().strip(), monkeypatch)  # it ends when its input closes


async def test_an_approval_and_a_kill_change_no_request(stage: Stage, mock: Mock) -> None:
    mock.script(EMAIL, REFUND, REPLY)
    await stage.turn(agent, "Hello", "waiting")
    run_id = await stage.ask(resume_input(*await stage.interrupts(), {"approved": True}))
    await stage.kill_at(agent, run_id, "refund")
    await stage.take(agent, run_id)
    assert await stage.contents() == ["Hello", "Sending 1", "sent to Ada", "Refunding 2", "refunded", "Done 3"]
    first, second = ledger.entries("key")
    assert (first, ledger.entries("email")) == (second, ["email"])
    durable = mock.prompts()

    mock.script(EMAIL, REFUND, REPLY)
    alone = program()
    alone["runlog"] = SimpleNamespace(current_step=lambda: SimpleNamespace(key="none"))
    graph = alone["graph"].copy({"checkpointer": InMemorySaver()})
    for input in ({"messages": ["Hello"]}, Command(resume={"approved": True})):
        await graph.ainvoke(input, {"configurable": {"thread_id": "1"}}, stream_mode="messages")
    assert durable == mock.prompts()


@tool
async def look_up(order: str) -> str:
    """Finds an order."""
    ledger.note("look up")
    return f"order {order} is late"


async def with_its_own_node(run: runlog.Run) -> Any:
    names = program() | {"tools_by_name": {"look_up": look_up, "send_email": send_email}}
    exec(block_with("def call_tools("), names)
    return await invoke(run, graphs.chat(names["model"], names["call_tools"]))


@pytest.mark.parametrize("mock", ["openai"], indirect=True)
async def test_tools_without_a_tool_node(stage: Stage, mock: Mock) -> None:
    mock.script({"calls": [{"name": "look_up", "args": {"order": "7"}}, *EMAIL["calls"]]}, REPLY)
    await stage.kill_at(with_its_own_node, run_id := await stage.ask(), "email")
    await stage.take(with_its_own_node, run_id)
    assert ledger.entries() == ["look up", "email", "email"]
    assert await stage.contents("tool") == ["order 7 is late", "sent to Ada"]
    assert [one["content"] for one in mock.prompts()[-1]["messages"][-2:]] == await stage.contents("tool")


@pytest.mark.parametrize("mock", ["openai"], indirect=True)
async def test_a_tag_in_the_constructor_survives_create_agent(stage: Stage, mock: Mock) -> None:
    mock.script({"text": "Secret {n}"})
    model = init_chat_model("openai:m", base_url=os.environ["MODEL_URL"], api_key="none", tags=["nostream"])
    reviewer = create_agent(model, [look_up])

    async def review(state: Any) -> None:
        ledger.note((await reviewer.ainvoke(state))["messages"][-1].text)

    outcome = await stage.turn(graphs.runs(graphs.sequence(review)))
    assert (ledger.entries(), "Secret" in str(await stage.events(outcome.run_id))) == (["Secret 1"], False)


@pytest.mark.parametrize("fault", ["reset", "cut", "error"])
async def test_a_broken_stream_is_retried(stage: Stage, mock: Mock, fault: str) -> None:
    mock.script({"text": "A reply of many pieces, number {n}"}, faults=[{fault: 6}])
    await stage.turn(agent)
    assert await stage.contents("assistant") == ["A reply of many pieces, number 2"]


@pytest.mark.parametrize("mock", ["anthropic"], indirect=True)
async def test_deep_agents(
    stage: Stage, mock: Mock, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """The subagent has the same script, so it first calls `task`, which it lacks."""
    monkeypatch.setenv("FRAMEWORK", "create_deep_agent(")
    delegate = {"calls": [{"name": "task", "args": {"subagent_type": "general-purpose", "description": "Write"}}]}
    mock.script(delegate, EMAIL, REPLY)
    await stage.turn(agent, status="waiting")
    run_id = await stage.ask(resume_input(*await stage.interrupts(), YES))
    await stage.kill_at(agent, run_id, "email")
    await stage.take(agent, run_id, "waiting")
    assert (INTERRUPTED in await stage.contents("tool"), ledger.entries("email")) == (True, ["email"])

    host = stage.spawn(agent, await stage.ask(resume_input(*await stage.interrupts(), YES)))
    assert (await asyncio.to_thread(host.communicate))[0] == "completed\n"
    assert (await stage.contents())[-2:] == ["sent to Ada", "Done 6"]
    assert capfd.readouterr().err == ""
