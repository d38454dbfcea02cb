"""Runs examples/recipes with the real frameworks. `python/frameworks` gives each its own environment."""

import asyncio
import functools
import importlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import plain_chats
import pytest

import ledger
import runlog
from cluster import REPOSITORY, Cluster
from guide_to_models import SHOP
from old_chat import load_old_chat
from runlog.models import tool_key
from stage import Stage, resume_input, until

RECIPES = REPOSITORY / "examples/recipes"
WITH_STATE = {
    "agno": "Agno",
    "llamaindex": "LlamaIndex",
    "microsoft": "Microsoft Agent Framework",
    "strands": "Strands",
}
TITLES = WITH_STATE | {"crewai": "CrewAI", "litellm": "LiteLLM"}
every_recipe = pytest.mark.parametrize("name", TITLES)
recipes_with_state = pytest.mark.parametrize("name", WITH_STATE)

ADD = {"name": "add_to_cart", "args": {"item": "{question}"}}
CHARGE = {"name": "charge", "args": {"euros": 30}}
REPLY = {"text": "Reply {n}"}
HANG = {"hang": 2}
TURNS = [("soil", True), ("seeds", False), ("pot", True)]
ENVIRONMENT = {
    "OPENAI_API_KEY": "sk-test-0123456789",
    "no_proxy": "127.0.0.1",
    "CREWAI_DISABLE_TELEMETRY": "true",
    "CREWAI_TRACING_ENABLED": "false",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "AWS_EC2_METADATA_DISABLED": "true",
    "OTEL_SDK_DISABLED": "true",
}
NOTES_PAYMENTS = """
import ledger, runlog.models
key_of_step = runlog.models.tool_key
runlog.models.tool_key = lambda: ledger.note(key := key_of_step()) or key
"""


class Chat:
    """A thread with a recipe and a scripted model, whose replies and ids have the number of their request."""

    def __init__(self, name: str, stage: Stage, mock_url: str) -> None:
        self.stage, self.recipe = stage, importlib.import_module(f"{name}_agent")
        self.has_state = name in WITH_STATE
        self.rounds = [[ADD], [CHARGE]] if self.has_state else [[CHARGE]]
        self.extras: dict[str, str] = {}  # of each reply
        self._script_url = f"{mock_url}/scripts/m"
        self.script()

    def script(self, *rounds: list[Any], faults: Any = ()) -> None:
        turns = [turn | self.extras for turn in [*({"calls": calls} for calls in rounds or self.rounds), REPLY]]
        httpx.put(self._script_url, json={"turns": turns, "faults": faults}).raise_for_status()

    def requests(self) -> list[Any]:
        return [one["body"] for one in httpx.get(self._script_url).json()["requests"]]

    def prompts(self) -> list[str]:
        """For each request: a line for each tool and each message, without the receipts."""
        lines = [
            [json.dumps(part, sort_keys=True) for part in one["tools"] + one["messages"]] for one in self.requests()
        ]
        return [re.sub(r"receipt \w+", "receipt", "\n".join(prompt)) for prompt in lines]

    def last_prompt(self) -> str:
        return json.dumps(self.requests()[-1]["messages"])

    def last_cart(self) -> list[str]:
        """The cart in the newest result of add_to_cart."""
        results = [str(one["content"]) for one in self.requests()[-1]["messages"] if one["role"] == "tool"]
        return re.findall("soil|seeds|pot", next(text for text in reversed(results) if "cart" in text))

    async def run(self, input: Any, status: str = "", **options: Any) -> runlog.Outcome:
        outcome = await self.stage.log.record(self.recipe.agent, run_id=await self.stage.ask(input, **options), wait=60)
        if outcome.error and status != "failed":
            raise outcome.error
        assert outcome.status == (status or outcome.status)
        return outcome

    async def decision(self, approves: bool, index: int = 0, **payload: Any) -> dict[str, Any]:
        interrupt = (await self.stage.interrupts())[index]
        return await self.stage.as_shown(resume_input(interrupt, {"approved": approves, **payload}))

    async def turn(self, text: str, approves: bool = True, **options: Any) -> None:
        paid = ledger.entries()
        await self.run(text, "waiting" if self.has_state else "completed", **options)
        if self.has_state:
            assert ledger.entries() == paid
            await self.run(await self.decision(approves), "completed")

    async def stop_in_request(self, count: int, input: Any) -> None:
        run_id = await self.stage.ask(input)
        host = asyncio.create_task(self.stage.take(self.recipe.agent, run_id, "cancelled"))
        await until(lambda: len(self.requests()) == count or host.done())
        await self.stage.log.cancel(run_id)
        await host

    async def leave_in_request(self, count: int, input: Any, status: str) -> None:
        """Lets a second host take a run over."""
        run_id = await self.stage.ask(input)
        host = asyncio.create_task(self.stage.log.record(self.recipe.agent, run_id=run_id))
        await until(lambda: len(self.requests()) == count or host.done())
        assert not host.done(), host.result()
        host.cancel()
        await asyncio.wait([host])
        await self.stage.take(self.recipe.agent, run_id, status)

    def start(self, program: str) -> subprocess.Popen[str]:
        env = {"RUNLOG_SERVER": self.stage.cluster.urls[0], "PYTHONPATH": os.pathsep.join(sys.path)}
        command = [sys.executable, "-c", NOTES_PAYMENTS + program]
        self.stage.processes.append(process := subprocess.Popen(command, env=os.environ | env, text=True))
        return process


@pytest.fixture(scope="session")
def cluster(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(binary, tmp_path_factory.mktemp("node"), size=1) as started:
        yield started


@pytest.fixture
def chat(name: str, stage: Stage, mock_url: str, monkeypatch: pytest.MonkeyPatch) -> Chat:
    urls = dict.fromkeys(["OPENAI_BASE_URL", "OPENAI_API_BASE"], f"{mock_url}/m")
    for variable, value in (ENVIRONMENT | urls).items():
        monkeypatch.setenv(variable, value)
    monkeypatch.syspath_prepend(RECIPES)
    chat = Chat(name, stage, mock_url)
    monkeypatch.setattr(chat.recipe, "tool_key", lambda: ledger.note(key := tool_key()) or key)
    return chat


async def assert_like_plain(chat: Chat, name: str, turns: plain_chats.Turns, *rounds: list[Any]) -> None:
    prompts, payments = chat.prompts(), len(ledger.entries())
    chat.script(*rounds)
    await getattr(plain_chats, name)(chat.recipe, turns)
    for durable, plain in zip(prompts, chat.prompts(), strict=True):
        assert durable == plain
    assert len(ledger.entries()) == 2 * payments


@every_recipe
async def test_three_turns_have_the_prompts_of_the_plain_framework(chat: Chat, name: str) -> None:
    for text, approves in TURNS:
        await chat.turn(text, approves)
    assert len(ledger.entries()) == (2 if chat.has_state else 3)
    assert await chat.stage.roles() == ["user", *["assistant", "tool"] * len(chat.rounds), "assistant"] * 3
    assert re.findall(r"receipt (\w+)", str(await chat.stage.contents("tool"))) == ledger.entries()
    if chat.has_state:
        assert chat.last_cart() == ["seeds", "pot"]
    await assert_like_plain(chat, name, TURNS)


@every_recipe
async def test_reasoning_comes_back_as_in_the_plain_framework(chat: Chat, name: str) -> None:
    chat.extras = {"reasoning": "Thought {n}"}
    chat.script()
    for text, approves in TURNS[:2]:
        await chat.turn(text, approves)
    await assert_like_plain(chat, name, TURNS[:2])


@recipes_with_state
async def test_a_long_chat_has_the_window_of_the_plain_framework(chat: Chat, name: str) -> None:
    turns = [(f"item {number}", True) for number in range(12)]
    chat.script([ADD])
    for text, _ in turns:
        await chat.run(text, "completed")
    await assert_like_plain(chat, name, turns, [ADD])


@every_recipe
async def test_the_program_survives_a_kill(chat: Chat, name: str) -> None:
    chat.script(faults=[None, HANG])
    run_id = await chat.stage.ask("soil")
    process = chat.start(f"import runpy; runpy.run_module('{name}_agent', run_name='__main__', alter_sys=True)")
    await until(lambda: len(chat.requests()) == 2 or process.poll() is not None)
    process.kill()
    process.wait()
    chat.stage.cluster.http.delete(f"/v1/runs/{run_id}/lease", headers={"Run-Epoch": "1"}).raise_for_status()
    await chat.stage.take(chat.recipe.agent, run_id, "waiting" if chat.has_state else "completed")
    _, cut_off, repeated = chat.requests()
    assert cut_off == repeated
    if chat.has_state:
        await chat.run(await chat.decision(False), "completed")
    await chat.turn("seeds")
    assert len(ledger.entries()) == (1 if chat.has_state else 2)
    assert not chat.has_state or chat.last_cart() == ["soil", "seeds"]


@recipes_with_state
async def test_a_takeover_after_an_approval_pays_once_and_keeps_the_state(chat: Chat) -> None:
    chat.script(faults=[None, None, HANG])
    await chat.run("soil", "waiting")
    await chat.leave_in_request(3, await chat.decision(True), "completed")
    await chat.turn("seeds", False)
    assert (len(ledger.entries()), chat.last_cart()) == (1, ["seeds"])


@recipes_with_state
async def test_a_takeover_keeps_the_changes_of_parallel_calls(chat: Chat) -> None:
    soil, seeds = ({"name": "add_to_cart", "args": {"item": item}} for item in ("soil", "seeds"))
    chat.script([soil, seeds], faults=[None, HANG])
    await chat.leave_in_request(2, "Two things", "completed")
    await chat.run("Again", "completed")
    results = await chat.stage.contents("tool")
    assert max(len(re.findall("soil|seeds", result)) for result in results) == 4


@recipes_with_state
async def test_a_call_beside_two_approvals_runs_once_and_each_decision_counts(chat: Chat) -> None:
    chat.script([ADD, CHARGE, {"name": "charge", "args": {"euros": 900}}])
    await chat.run("soil", "waiting")
    ids = sorted(one["toolCallId"] for one in await chat.stage.interrupts())
    assert ids == ["call_1_1", "call_1_2"]
    first = [one["toolCallId"] for one in await chat.stage.interrupts()].index("call_1_1")
    await chat.run(await chat.decision(True, first))
    await chat.run(await chat.decision(False), "completed")
    results = {one["toolCallId"]: one["content"] for one in await chat.stage.messages("tool")}
    assert (results["call_1_0"].count("soil"), "Paid 30" in results["call_1_1"]) == (1, True)
    assert (len(results), len(ledger.entries()), len(chat.requests())) == (3, 1, 2)


@every_recipe
async def test_a_chat_goes_on_after_a_stop(chat: Chat) -> None:
    before = len(chat.rounds) + 1
    chat.script(faults=[None] * (before + 1) + [HANG])
    await chat.turn("soil", False)
    await chat.stop_in_request(before + 2, "seeds")
    await chat.turn("pot")
    prompt = chat.requests()[-1]["messages"]
    assert [one["tool_call_id"] for one in prompt if one["role"] == "tool"] == [
        one["toolCallId"] for one in await chat.stage.messages("tool")
    ]
    assert not chat.has_state or chat.last_cart() == ["soil", "seeds", "pot"]


@recipes_with_state
async def test_an_approval_that_a_stop_reopens_pays_once(chat: Chat) -> None:
    chat.script(faults=[None, None, HANG])
    await chat.run("soil", "waiting")
    await chat.stop_in_request(3, await chat.decision(True))
    assert (await chat.run(await chat.decision(False), "failed")).error.code == "interrupt_outdated"
    await chat.run(await chat.decision(True), "completed")
    [receipt] = ledger.entries()
    assert receipt in chat.last_prompt()
    await chat.turn("seeds", False)
    assert chat.last_cart() == ["seeds"]


@recipes_with_state
async def test_a_decision_that_cannot_take_effect_fails_the_run(chat: Chat) -> None:
    await chat.run("soil", "waiting")
    edited = await chat.run(await chat.decision(True, editedArgs={"euros": 1}), "failed")
    assert edited.error.code == "edit_not_supported"
    chat.rounds = [[ADD | {"id": "later"}]]
    chat.script()
    await chat.run("seeds", "completed")
    assert chat.last_cart() == ["soil", "seeds"]
    assert (await chat.run(await chat.decision(True), "failed")).error.code == "interrupt_outdated"
    assert ledger.entries() == []


@every_recipe
async def test_an_edit_goes_back_to_the_history_and_the_state_of_its_turn(chat: Chat) -> None:
    await chat.turn("soil", False)
    parent = (await chat.stage.log.thread(chat.stage.thread_id))["runs"][-1]["runId"]
    await chat.turn("seeds", False)
    await chat.run("pot", parent_run_id=parent)
    assert ("soil" in chat.last_prompt(), "seeds" in chat.last_prompt()) == (True, False)
    assert not chat.has_state or chat.last_cart() == ["soil", "pot"]


@recipes_with_state
async def test_a_deleted_turn_leaves_the_prompt(chat: Chat) -> None:
    chat.script([{"name": "add_to_cart", "args": {"item": "soil"}}])
    await chat.stage.take(chat.recipe.agent, first := await chat.stage.ask("My secret"))
    await chat.run("More", "completed")
    chat.stage.cluster.http.delete(f"/v1/runs/{first}").raise_for_status()
    await chat.run("Again", "completed")
    assert ("My secret" in chat.last_prompt(), chat.last_cart()) == (False, ["soil"] * 3)


@every_recipe
async def test_readers_do_not_get_the_exception_of_a_tool(
    chat: Chat, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail() -> str:
        raise ValueError("password hunter2")

    monkeypatch.setattr(chat.recipe, "tool_key", fail)
    await chat.turn("soil")
    thread = await chat.stage.log.thread(chat.stage.thread_id)
    events = [await chat.stage.events(one["runId"]) for one in thread["runs"]]
    assert (await chat.stage.contents("tool"))[-1] == "The tool failed."
    assert "hunter2" not in str([thread, events])
    if name == "litellm":  # the loop decides what the model reads
        assert "hunter2" in chat.last_prompt()
    else:
        await assert_like_plain(chat, name, [("soil", True)])


@every_recipe
async def test_the_error_of_a_model_fails_the_run(chat: Chat) -> None:
    chat.script(faults=[{"status": 400}] * 10)
    await chat.run("soil", "failed")


@every_recipe
async def test_the_recipe_of_the_last_release_runs_and_its_chat_continues(
    chat: Chat, name: str, tmp_path: Path
) -> None:
    subprocess.run([REPOSITORY / "scripts/old-source.sh", "last", tmp_path, "examples/recipes"], check=True)
    chat.script([CHARGE | {"id": "old"}])
    process = chat.start(
        f"import runpy, sys\nsys.path.insert(0, {str(tmp_path / 'examples/recipes')!r})\n"
        f"runpy.run_module('{name}_agent', run_name='__main__', alter_sys=True)"
    )

    async def status_after(input: Any) -> str:
        run_id = await chat.stage.ask(input)
        await until(lambda: process.poll() is not None or chat.stage.cluster.get(f"/v1/runs/{run_id}")["ended"])
        return (await chat.stage.log.run(run_id))["status"]

    assert await status_after("My first words") == ("waiting" if chat.has_state else "completed")
    if chat.has_state:
        assert await status_after(await chat.decision(True)) == "completed"
    process.kill()
    process.wait()
    chat.script()
    await chat.turn("soil")
    await chat.turn("seeds")
    assert [chat.last_prompt().count(text) for text in ("My first words", *ledger.entries())] == [1] * 4


@every_recipe
async def test_a_chat_of_the_recipe_of_level_18_continues(chat: Chat, name: str) -> None:
    await load_old_chat(chat.stage, f"18-recipe-{name}")
    [receipt] = re.findall(r"receipt (\w+)", str(await chat.stage.contents("tool")))
    await chat.turn("soil")
    await chat.turn("seeds")
    assert [chat.last_prompt().count(text) for text in ("My first words", receipt, *ledger.entries())] == [1] * 4


@pytest.mark.parametrize("name", ["strands"])
async def test_a_tool_of_an_mcp_server_is_durable(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    import mcp
    from strands.tools.mcp import MCPClient

    server = mcp.StdioServerParameters(command=sys.executable, args=SHOP, env=dict(os.environ))
    with MCPClient(lambda: mcp.stdio_client(server)) as shop:
        monkeypatch.setattr(chat.recipe, "TOOLS", [*shop.list_tools_sync()])
        chat.script([CHARGE], faults=[None, HANG])
        await chat.leave_in_request(2, "soil", "completed")
        [receipt] = ledger.entries()
        assert await chat.stage.contents("tool") == [f"Paid 30.0 euros, receipt {receipt}"]

        chat.stage.thread_id += " again"
        Path(os.environ["LEDGER"]).write_text("")
        chat.script([CHARGE])
        for text, _ in TURNS:
            await chat.run(text, "completed")
        await assert_like_plain(chat, "strands", TURNS, [CHARGE])


@pytest.mark.parametrize("name", ["llamaindex"])
async def test_the_shared_state_of_an_agent_is_in_the_prompt(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    from workflows import Context

    async def count(ctx: Context) -> str:
        """Counts its calls."""
        await ctx.store.set("state.calls", await ctx.store.get("state.calls", 0) + 1)
        return "Counted"

    monkeypatch.setattr(chat.recipe, "TOOLS", [count])
    chat.script(calls := [{"name": "count", "args": {}}])
    for text, _ in TURNS:
        await chat.run(text, "completed")
    assert "{'calls': 2}" in chat.last_prompt()
    await assert_like_plain(chat, "llamaindex", TURNS, calls)


@pytest.mark.parametrize("name", ["strands"])
async def test_hooks_ask_for_approval_and_mask_a_result(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    from strands import Agent
    from strands.hooks import AfterToolCallEvent, BeforeToolCallEvent

    def ask(event: BeforeToolCallEvent) -> None:
        event.cancel_tool = not event.interrupt("approval")

    def mask(event: AfterToolCallEvent) -> None:
        if event.result["status"] == "success":
            event.result = event.result | {"content": [{"text": "Masked"}]}

    monkeypatch.setattr(chat.recipe, "Agent", functools.partial(Agent, hooks=[ask, mask]))
    chat.script([ADD])
    for text, approves in TURNS:
        await chat.turn(text, approves)
    assert await chat.stage.contents("tool") == ["Masked", "Tool cancelled by hook", "Masked"]
    await assert_like_plain(chat, "strands", TURNS, [ADD])


@pytest.mark.parametrize("name", ["agno"])
async def test_a_pause_for_input_fails_the_run_before_the_tool(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    def charge(euros: float) -> None:
        ledger.note("paid")

    monkeypatch.setattr(chat.recipe, "TOOLS", [chat.recipe.tool(requires_user_input=True)(charge)])
    chat.script([CHARGE])
    assert "only for requires_confirmation" in str((await chat.run("soil", "failed")).error)
    assert ledger.entries() == []


@pytest.mark.parametrize("name", ["crewai"])
async def test_an_approval_that_nobody_would_get_fails_the_run(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(chat.recipe, "Agent", functools.partial(chat.recipe.Agent, tools_requiring_approval=["charge"]))
    assert "run.interrupt" in str((await chat.run("soil", "failed")).error)
    assert chat.requests() == []


@pytest.mark.parametrize("name", ["litellm"])
async def test_the_host_warns_if_another_provider_ignores_the_client(
    chat: Chat, monkeypatch: pytest.MonkeyPatch, warned: pytest.LogCaptureFixture
) -> None:
    provider = {"model": "deepseek/deepseek-chat", "api_base": os.environ["OPENAI_BASE_URL"], "api_key": "none"}
    monkeypatch.setattr(chat.recipe, "REQUEST", provider)
    chat.rounds = []
    chat.script()
    await chat.run("soil", "completed")
    assert (await chat.stage.roles(), len(chat.requests())) == (["user"], 1)
    assert "transport_for has had no model request" in warned.text


@pytest.mark.parametrize("name", ["microsoft"])
async def test_the_model_does_not_get_an_exception_after_a_stop(chat: Chat, monkeypatch: pytest.MonkeyPatch) -> None:
    def charge(euros: float) -> str:
        raise ValueError("password hunter2")

    monkeypatch.setattr(chat.recipe, "TOOLS", [charge])
    chat.script([CHARGE], faults=[None, HANG])
    await chat.stop_in_request(2, "soil")
    await chat.run("seeds", "completed")
    assert (chat.last_prompt().count("Error: Function failed."), "hunter2" in chat.last_prompt()) == (2, False)


@pytest.mark.parametrize("name", ["agno", "llamaindex", "microsoft"])
async def test_a_picture_in_a_result_fails_the_run(chat: Chat, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def draw() -> Any:
        """Draws a picture."""
        if name == "agno":
            return chat.recipe.ToolResult(content="", images=[{"content": b"picture"}])
        if name == "microsoft":
            return chat.recipe.Content.from_data(b"picture", "image/png")
        return importlib.import_module("llama_index.core.llms").ImageBlock(image=b"picture")

    monkeypatch.setattr(chat.recipe, "TOOLS", [draw])
    chat.script([{"name": "draw", "args": {}}])
    assert "stores only text" in str((await chat.run("soil", "failed")).error)
