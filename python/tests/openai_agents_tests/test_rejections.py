"""What would go wrong without the rejections of `input_queue` and of sandboxes, and where they do not apply."""

import importlib
import json
from typing import Any

import agents
import pytest
from agents import Agent, RunConfig, Runner, function_tool
from comparison import NEWER, World
from newer_features import persistent_reasoning
from provider import Say, call

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import Stage

pytestmark = NEWER


def reject_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog.openai_agents._unsupported_features._reject", lambda _: None)


@function_tool
async def wait() -> str:
    await ledger.reach("wait")
    return "done"


async def take_over_in_wait(stage: Stage, agent: Any) -> None:
    with ledger.holding(["wait"]):
        await stage.release_at(agent, run_id := await stage.ask("Go"), "wait")
    await stage.take(agent, run_id)


async def test_a_new_host_would_lack_the_messages_of_a_queue(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    world = World()

    async def agent(run: runlog.Run) -> None:
        queue = agents.RunInputQueue()

        @function_tool
        async def look() -> None:  # meanwhile, the user corrects the order
            queue.add_input("Only 9 euros")

        desk = world.agent("desk", {"Go": call("look"), "Only 9 euros": call("wait")}, tools=[look, wait])
        await invoke(run, desk, run_config=RunConfig(input_queue=queue))

    assert "input_queue" in str((await stage.turn(agent, "Go", "failed")).error)
    reject_nothing(monkeypatch)
    await take_over_in_wait(stage, agent)
    assert ["Only 9 euros" in json.dumps(prompt) for prompt in world.provider.prompts] == [False, True, False]


def with_a_coder(world: World) -> Agent[Any]:
    """Its inner agent writes a file, waits, and reads that file."""
    sandbox, local = map(importlib.import_module, ("agents.sandbox", "agents.sandbox.sandboxes.unix_local"))
    write, read = (("exec_command", {"cmd": cmd, "login": False}) for cmd in ("echo plan-7 > plan", "cat plan"))
    script: Any = {"Code": Say("NONCE", (write,)), "exec_command": call("wait"), "wait": Say("NONCE", (read,))}
    shell = importlib.import_module("agents.sandbox.capabilities").Shell()

    def stops(_context: Any, results: list[Any]) -> Any:
        is_read = "wait" in ledger.entries() and results[0].tool.name == "exec_command"
        is_last = is_read and "plan" in results[0].output.rpartition("Output:")[2]
        return agents.ToolsToFinalOutputResult(is_last, results[0].output)

    model = world.provider.model("coder", script)
    coder = sandbox.SandboxAgent("coder", model=model, tools=[wait], capabilities=[shell], tool_use_behavior=stops)
    config = RunConfig(sandbox=sandbox.SandboxRunConfig(client=local.UnixLocalSandboxClient()))
    return world.agent(
        "desk", {"Go": call("coder", input="Code")}, tools=[coder.as_tool("coder", "", run_config=config)]
    )


async def test_a_new_host_would_lack_the_files_of_a_sandbox(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    desk = with_a_coder(World())
    assert "sandbox" in str((await stage.turn(lambda run: invoke(run, desk), "Go", "failed")).error)
    reject_nothing(monkeypatch)
    await take_over_in_wait(stage, lambda run: invoke(run, desk))
    assert "No such file" in (await stage.contents("tool"))[0]


async def test_a_tool_of_no_repeat_may_have_a_sandbox(stage: Stage) -> None:
    desk = with_a_coder(World())
    await stage.turn(lambda run: invoke(run, desk, no_repeat=["coder"]), "Go")
    assert "plan-7" in (await stage.contents("tool"))[0]


async def test_a_tool_of_no_repeat_may_have_a_queue(stage: Stage) -> None:
    world = World()

    @function_tool(failure_error_function=None)
    async def office() -> None:
        (queue := agents.RunInputQueue()).add_input("Only 9 euros")
        await Runner.run(world.agent("clerk"), "Pay", run_config=RunConfig(input_queue=queue))

    desk = world.agent("desk", {"Go": call("office")}, tools=[office])
    await stage.turn(lambda run: invoke(run, desk, no_repeat=["office"]), "Go")
    assert "Only 9 euros" in json.dumps(world.provider.prompts)


async def test_persistent_reasoning_only_warns(stage: Stage, warned: pytest.LogCaptureFixture) -> None:
    await stage.turn(lambda run: invoke(run, persistent_reasoning(World())))
    assert "persistent reasoning after its deadline" in warned.text
