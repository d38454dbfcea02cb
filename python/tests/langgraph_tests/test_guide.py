"""The code of the guide, with LangChain's real clients of the providers. test/models/mock.js serves them."""

import asyncio
import os
import re
import subprocess
import uuid
from collections.abc import Iterator
from importlib.util import find_spec
from types import SimpleNamespace
from typing import Any

import graphs
import httpx
import pytest
from langchain.agents import create_agent
from langchain.chat_models import init_chat_model
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.runtime import Runtime
from langgraph.types import Command
from payments import YES

import ledger
import runlog
from cluster import REPOSITORY
from runlog.langgraph import durable_tools, invoke
from stage import INTERRUPTED, WARNING, Stage, resume_input, until

PROVIDERS: dict[str, dict[str, Any]] = {
    "openai": {"model_provider": "openai"},
    "responses": {"model_provider": "openai", "use_responses_api": True},
    "anthropic": {"model_provider": "anthropic", "max_tokens": 100},
    "gemini": {"model_provider": "google_genai"},
}
EMAIL = {"text": "Sending {n}", "calls": [{"name": "send_email", "args": {"to": "Ada"}}]}
REFUND = {"text": "Refunding {n}", "calls": [{"name": "refund", "args": {"order": "7"}}]}
LOOK_UP = {"text": "Looking {n}", "calls": [{"name": "look_up", "args": {"order": "7"}}]}
HANDOFF = {"text": "Handing over {n}", "calls": [{"name": "transfer_to_desk", "args": {}}]}
REPLY = {"text": "Done {n}"}
APPROVAL = {"approved": True}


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
    pages = "".join(
        (REPOSITORY / "docs" / page).read_text() for page in ("howto/langgraph.md", "reference/adapters.md")
    )
    blocks = re.findall(r"```python\n(.*?)```", pages, re.DOTALL)
    return next(block for block in blocks if text in block)


def program() -> dict[str, Any]:
    """Runs the guide's code for the provider and the framework that the environment names."""
    model = init_chat_model("m", base_url=os.environ["MODEL_URL"], api_key="none", **PROVIDERS[os.environ["PROVIDER"]])
    names = {"model": model, "pay_back": pay_back, "send_email": send_email}
    exec(re.sub("from mine .*", "", block_with("# agent.py")), names)
    if framework := os.environ.get("FRAMEWORK"):
        exec(block_with(framework), names)
    return names


async def agent(run: runlog.Run) -> Any:
    return await program()["support"](run)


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
    command = ["node", REPOSITORY / "test/models/mock.js"]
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


def builder_with_model(names: dict[str, Any]) -> Any:
    async def call_model(state: MessagesState) -> Any:
        return {"messages": [await names["model"].ainvoke(state["messages"])]}

    names["builder"] = StateGraph(MessagesState).add_node("model", call_model).add_edge(START, "model")
    return names["builder"]


async def with_two_tool_nodes(run: runlog.Run) -> Any:
    def route(state: MessagesState) -> str:
        calls = state["messages"][-1].tool_calls
        return {"look_up": "read", "send_email": "write"}[calls[0]["name"]] if calls else "__end__"

    names = program() | {"look_up": look_up, "ToolNode": ToolNode}
    builder = builder_with_model(names).add_conditional_edges("model", route)
    exec(block_with('add_node("read"'), names)
    return await invoke(run, builder.add_edge("read", "model").add_edge("write", "model").compile())


@pytest.mark.parametrize("mock", ["openai"], indirect=True)
async def test_tool_nodes_share_durable_tools(stage: Stage, mock: Mock) -> None:
    mock.script(LOOK_UP, EMAIL, REPLY)
    await stage.kill_at(with_two_tool_nodes, run_id := await stage.ask(), "email")
    await stage.take(with_two_tool_nodes, run_id)
    assert ledger.entries() == ["look up", "email"]
    assert await stage.contents() == ["Hello", "Looking 1", "order 7 is late", "Sending 2", INTERRUPTED, "Done 3"]


async def with_config_and_context(run: runlog.Run) -> Any:
    async def greet(state: MessagesState, config: RunnableConfig, runtime: Runtime[Any]) -> None:
        assert runtime.context == {"chat": run.thread_id}
        ledger.note(f"{config['configurable']['language']} {config['recursion_limit']}")
        await ledger.reach("greet")

    config = {"recursion_limit": 50, "configurable": {"language": "de"}}
    return await invoke(run, graphs.sequence(greet), config=config, context={"chat": run.thread_id})


async def test_each_host_passes_config_and_context(stage: Stage) -> None:
    await stage.kill_at(with_config_and_context, run_id := await stage.ask(), "greet")
    await stage.take(with_config_and_context, run_id)
    assert ledger.entries() == ["de 50", "greet"] * 2


async def with_review(run: runlog.Run) -> Any:
    builder = builder_with_model(names := program())
    builder.add_node("tools", ToolNode([look_up, send_email], awrap_tool_call=durable_tools(no_repeat=["send_email"])))
    exec(block_with("def review("), names)
    return await invoke(run, builder.add_edge("tools", "model").compile())


@pytest.mark.parametrize("mock", ["openai"], indirect=True)
async def test_the_review_node_does_not_ask_a_new_host_again(stage: Stage, mock: Mock) -> None:
    mock.script(EMAIL, REPLY)
    await stage.turn(with_review, status="waiting")
    [asked] = await stage.interrupts()
    assert ("send_email" in asked["message"], ledger.entries()) == (True, [])
    await stage.kill_at(with_review, run_id := await stage.ask(resume_input(asked, APPROVAL)), "email")
    await stage.take(with_review, run_id)
    assert ledger.entries() == ["email"]
    assert await stage.contents() == ["Hello", "Sending 1", INTERRUPTED, "Done 2"]


@pytest.mark.parametrize("mock", ["openai"], indirect=True)
@pytest.mark.parametrize("payload", [{"approved": False}, {"approved": True, "editedArgs": {"to": "Bob"}}, None])
async def test_the_review_node_denies_all_calls(stage: Stage, mock: Mock, payload: Any) -> None:
    mock.script({"text": "Both {n}", "calls": LOOK_UP["calls"] + EMAIL["calls"]}, REPLY)
    await stage.turn(with_review, status="waiting")
    [asked] = await stage.interrupts()
    cancel = {"resume": [{"interruptId": asked["id"], "status": "cancelled"}]}
    outcome = await stage.turn(with_review, resume_input(asked, payload) if payload else cancel)
    assert ledger.entries() == []
    assert await stage.contents() == ["Hello", "Both 1", "Not approved.", "Not approved.", "Done 2"]
    assert [one["content"] for one in mock.prompts()[-1]["messages"][-2:]] == ["Not approved."] * 2
    calls = stage.cluster.get(f"/v1/runs/{outcome.run_id}/tools", scope="thread")["toolCalls"]
    assert [call["outcome"] for call in calls] == ["failed"] * 2


async def supervisor(run: runlog.Run) -> Any:
    names = program() | {"ToolNode": ToolNode}
    exec(block_with("create_supervisor(").replace(os.environ.get("LEAVE_OUT", ""), ""), names)
    return await invoke(run, names["graph"])


@pytest.mark.skipif(not find_spec("langgraph_supervisor"), reason="needs langgraph-supervisor")
@pytest.mark.filterwarnings("ignore:create_react_agent has been moved")
@pytest.mark.parametrize("mock", ["openai"], indirect=True)
class TestSupervisor:
    async def test_kills_and_an_approval(self, stage: Stage, mock: Mock) -> None:
        mock.script(EMAIL, HANDOFF, REFUND, REPLY)
        await stage.kill_at(supervisor, run_id := await stage.ask(), "email")
        await stage.take(supervisor, run_id, "waiting")
        run_id = await stage.ask(resume_input(*await stage.interrupts(), APPROVAL))
        await stage.kill_at(supervisor, run_id, "refund")
        await stage.take(supervisor, run_id)
        first, second = ledger.entries("key")
        assert (first, ledger.entries("email")) == (second, ["email"])
        texts = ["Sending 1", "Handing over 2", "Refunding 3", "Done 4", "Transferring back to supervisor", "Done 5"]
        assert await stage.contents("assistant") == texts
        results = await stage.contents("tool")
        assert results[::2] == [INTERRUPTED, "refunded"]
        in_prompt = [one["content"] for one in mock.prompts()[-1]["messages"] if one["role"] == "tool"]
        assert in_prompt == [INTERRUPTED + WARNING, *results[1:]]

    async def test_its_tool_does_not_run_without_the_handoff_tools(
        self, stage: Stage, mock: Mock, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setenv("LEAVE_OUT", ', create_handoff_tool(agent_name="desk")')
        mock.script(EMAIL, REPLY)
        outcome = await stage.turn(supervisor, status="failed")
        assert ("send_email was given durable_tools" in str(outcome.error), ledger.entries()) == (True, [])

    async def test_a_stop_inside_an_agent_loses_its_calls(self, stage: Stage, mock: Mock) -> None:
        mock.script(HANDOFF, REFUND, REPLY, faults=[None, None, {"hang": 2}])
        await stage.turn(supervisor, status="waiting")
        run_id = await stage.ask(resume_input(*await stage.interrupts(), APPROVAL))
        host = asyncio.create_task(stage.take(supervisor, run_id, "cancelled"))
        await until(lambda: len(mock.prompts()) == 3 or host.done())
        await stage.log.cancel(run_id)
        await host

        mock.script(REPLY)
        await stage.turn(supervisor, "And now?")
        assert "refunded" in await stage.contents("tool")
        results = [one["content"] for one in mock.prompts()[-1]["messages"] if one["role"] == "tool"]
        assert results == ["Successfully transferred to desk"]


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
