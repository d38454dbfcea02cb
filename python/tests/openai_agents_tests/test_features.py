"""An agent behaves the same with and without runlog, also if its host is lost at each point. Or it is refused."""

import contextlib
import importlib
import json
from typing import Any

import agents
import newer_features  # noqa: F401  it adds to FEATURES
import pytest
from agents import (
    Agent,
    ApplyPatchTool,
    ComputerTool,
    HostedMCPTool,
    LocalShellTool,
    RunConfig,
    RunContextWrapper,
    RunState,
    ShellTool,
    SQLiteSession,
)
from comparison import NEWER, Turn, World, mcp_server
from features import FEATURES, tool
from provider import call

import ledger
from cluster import REPOSITORY
from readers import TOOL_FAILED
from runlog.openai_agents import invoke
from stage import INTERRUPTED, Stage


def check_results(world: World, turn: Turn, alone: World, expected: Turn) -> None:
    """Readers get data as JSON, and the model gets it as Python prints it."""
    shown = {world.provider.labelled(id): content for id, content in turn.results.items()}
    for id, output in expected.results.items():
        content = shown[alone.provider.labelled(id)]
        if content == TOOL_FAILED:
            continue  # only the model gets an exception, and `observed` has its prompts
        if isinstance(output, str) and world.provider.labelled(content) != alone.provider.labelled(output):
            assert str(json.loads(content)) == output


def marked(name: str) -> Any:
    is_short = name in ("tools", "approvals")
    return pytest.param(name, marks=[NEWER] * FEATURES[name].is_newer + [pytest.mark.short] * is_short)


@pytest.mark.parametrize("name", [*map(marked, FEATURES)])
async def test_the_same_with_and_without_runlog(stage: Stage, name: str) -> None:
    feature = FEATURES[name]
    async with mcp_server() if feature.needs_mcp else contextlib.nullcontext() as mcp:
        await (alone := World(mcp)).alone(feature)
        expected = alone.observed()
        assert all(feature.error in turn.outcome for turn in alone.turns if isinstance(turn.outcome, str))
        # A new host repeats a model call that has failed. It would die there again and again.
        for kills in (False,) if alone.turns[0].outcome == "ModelBehaviorError" else (False, True):
            stage.thread_id += f":{kills}"
            await (world := World(mcp, kills=kills)).with_runlog(feature, stage)
            assert world.observed() == expected
            for turn, turn_alone in zip(world.turns, alone.turns, strict=True):
                check_results(world, turn, alone, turn_alone)
            assert bool(world.reached) if kills else len(world.provider.prompts) == len(alone.provider.prompts)
            if not any(isinstance(turn.outcome, str) for turn in alone.turns):  # a failed run has no usage
                # A parallel model call can have its reply when the host is lost. It costs tokens twice.
                assert 15 * len(alone.provider.prompts) <= world.tokens <= 15 * world.provider.answers


async def test_no_repeat_protects_the_tool_of_an_mcp_server(stage: Stage) -> None:
    world = World()
    async with mcp_server() as mcp:
        desk = world.agent("desk", {"Go": call("ship")}, mcp_servers=[mcp])
        run_id = await stage.ask("Go")
        await stage.release_at(lambda run: invoke(run, desk, no_repeat=["ship"]), run_id, "mcp ship")
        await stage.take(lambda run: invoke(run, desk, no_repeat=["ship"]), run_id)
    assert (ledger.entries("mcp"), await stage.contents("tool")) == (["mcp ship"], [INTERRUPTED])


# The rows of the guide's table.
LOCAL = "| computer, shell, patch and custom tools | an agent inside a tool may have them |"
HOSTED_MCP = '| `HostedMCPTool` with approvals | set `require_approval="never"`, or connect the server yourself |'
HISTORY = "| `session`, `conversation_id`, `previous_response_id` | the history comes from the thread |"
STATE = "| a `RunState` as `input` | `invoke` stores and continues the state itself |"
NAMES = "| approvals among agents with the same name | give each agent its own name |"
REFUSED: list[tuple[str, str, dict[str, Any], dict[str, Any]]] = [
    (LOCAL, "ComputerTool", {"tools": [ComputerTool(lambda **_: None)]}, {}),
    (LOCAL, "LocalShellTool", {"tools": [LocalShellTool(str)]}, {}),
    (LOCAL, "ShellTool", {"tools": [ShellTool(str)]}, {}),
    (LOCAL, "ApplyPatchTool", {"tools": [ApplyPatchTool(object())]}, {}),
    (HOSTED_MCP, "require_approval", {"tools": [HostedMCPTool({"type": "mcp", "server_label": "wiki"})]}, {}),
    (HISTORY, "session", {}, {"session": SQLiteSession("desk")}),
    (HISTORY, "conversation_id", {}, {"conversation_id": "conv_1"}),
    (HISTORY, "previous_response_id", {}, {"previous_response_id": "resp_1"}),
    (STATE, "RunState", {}, {"input": RunState(RunContextWrapper(None), "Go", Agent("desk"))}),
    (NAMES, "unique names", {"name": "desk", "tools": [tool(None, "pay", needs_approval=True)]}, {}),
]


@pytest.mark.parametrize(("text", "members", "options"), [pytest.param(*one[1:], id=one[1]) for one in REFUSED])
async def test_rejected_before_the_first_model_call(stage: Stage, text: str, members: Any, options: Any) -> None:
    world = World()
    desk = world.agent("desk", handoffs=[world.agent(**{"name": "later", **members})])
    error = (await stage.turn(lambda run: invoke(run, desk, **options), status="failed")).error
    assert (type(error), text in str(error), world.provider.prompts) == (ValueError, True, [])


def sandboxed() -> Any:
    return importlib.import_module("agents.sandbox").SandboxAgent("coder").as_tool("coder", "Codes.")


QUEUE = "| `input_queue` | pass `steer=True` |"
SANDBOX = "| sandbox agents | a tool of `no_repeat` may run one |"
OTHERS = "| tool search, programmatic tool calling | offer the tools directly |"
NEWER_REFUSED: list[tuple[str, str, Any, Any]] = [
    (LOCAL, "CustomTool", lambda: {"tools": [agents.CustomTool("sql", "Queries.", str)]}, dict),
    (OTHERS, "ToolSearchTool", lambda: {"tools": [agents.ToolSearchTool()]}, dict),
    (OTHERS, "ProgrammaticToolCallingTool", lambda: {"tools": [agents.ProgrammaticToolCallingTool()]}, dict),
    (QUEUE, "input_queue", dict, lambda: {"run_config": RunConfig(input_queue=agents.RunInputQueue())}),
    (SANDBOX, "sandbox", lambda: {"tools": [sandboxed()]}, dict),
    (NAMES, "unique names", lambda: {"name": "desk", "mcp_config": {"tool_needs_approval": True}}, dict),
]


@NEWER
@pytest.mark.parametrize(("text", "members", "options"), [pytest.param(*one[1:], id=one[1]) for one in NEWER_REFUSED])
async def test_newer_features_that_are_rejected(stage: Stage, text: str, members: Any, options: Any) -> None:
    await test_rejected_before_the_first_model_call(stage, text, members(), options())


def test_the_guide_names_the_rejected_features() -> None:
    table = (REPOSITORY / "docs/howto/openai-agents.md").read_text().split("|---|---|\n")[1].split("\n\n")[0]
    assert table.splitlines() == [*dict.fromkeys(row for row, *_ in REFUSED + NEWER_REFUSED)]
