"""What would make a chat silently wrong fails before the first model request."""

from pathlib import Path
from typing import Any

import pytest
from desk import Desk
from pydantic_ai import AbstractToolset, Agent
from pydantic_ai.toolsets import DynamicToolset

import runlog.pydantic_ai
from public_names import private_names_in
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
    assert private_names_in(file) == []
