"""What would make a chat silently wrong fails before the first model request."""

import ast
import importlib
from pathlib import Path
from typing import Any

import pytest
from desk import Desk
from pydantic_ai import AbstractToolset, Agent
from pydantic_ai.toolsets import DynamicToolset

import runlog.pydantic_ai
from runlog.pydantic_ai import RunlogDurability, invoke
from stage import Stage

pytestmark = pytest.mark.short


class Shop(AbstractToolset[None]):
    id = "shop"

    async def get_tools(self, ctx: Any) -> dict[str, Any]:
        return {}

    async def call_tool(self, *_: Any) -> None: ...


@pytest.mark.parametrize(
    ("is_durable", "options", "error"),
    [
        (False, {}, "RunlogDurability"),
        (True, {"no_repeat": ["pya"]}, "does not have: pya"),
        (True, {"no_repeat": "pay"}, "takes a list"),
        (True, {"message_history": []}, "takes no message_history"),
        (True, {"toolsets": [Shop()]}, "DynamicToolset"),
    ],
)
async def test_a_wrong_call(stage: Stage, is_durable: bool, options: dict[str, Any], error: str) -> None:
    desk = Desk(is_durable=is_durable)
    outcome = await stage.turn(lambda run: desk(run, **options), status="failed")
    assert (error in str(outcome.error), desk.provider.prompts) == (True, [])


async def test_the_remedy_for_a_toolset_of_your_own(stage: Stage) -> None:
    toolsets = [DynamicToolset(lambda _: Shop(), id="shop")]
    agent = Agent(Desk().provider.model, toolsets=toolsets, capabilities=[RunlogDurability()])
    assert (await stage.turn(lambda run: invoke(run, agent))).result.output == "Reply 1."


async def test_the_capability_changes_nothing_outside_a_run() -> None:
    agent = Agent("test", tools=[Desk().seat], capabilities=[RunlogDurability()])
    assert "7A" in (await agent.run("Hello")).output


@pytest.mark.parametrize(
    "file", sorted(Path(runlog.pydantic_ai.__file__).parent.glob("*.py")), ids=lambda file: file.name
)
def test_the_adapter_uses_only_public_names(file: Path) -> None:
    def is_private(name: str) -> bool:
        return name.startswith("_") and not name.endswith("__")

    module = importlib.import_module(f"runlog.pydantic_ai.{file.stem}")
    classes = [
        value for value in vars(module).values() if isinstance(value, type) and value.__module__ == module.__name__
    ]
    inherited = {name for cls in classes for base in cls.__mro__[1:] for name in vars(base)}
    names = []
    for node in ast.walk(ast.parse(file.read_text())):
        match node:
            case ast.ImportFrom(level=0, module=source, names=aliases):
                names += [*source.split("."), *(alias.name for alias in aliases)]
            case ast.ImportFrom(level=level):
                assert level == 1, "it imports a module of runlog"
            case ast.Import(names=aliases):
                names += [part for alias in aliases for part in alias.name.split(".")]
            case (
                ast.Attribute(value=ast.Name(id="self"), attr=name)
                | ast.FunctionDef(name=name)
                | ast.AsyncFunctionDef(name=name)
            ):
                names += inherited & {name}
            case ast.Attribute(value=ast.Name(id="runlog"), attr=name):
                assert name in runlog.__all__
            case ast.Attribute(attr=name) | ast.Constant(value=str(name)):
                names.append(name)
    assert [*filter(is_private, names)] == []
