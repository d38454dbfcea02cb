"""With ids that are too long for an event, an agent has the same prompts and effects as with the SDK alone."""

from typing import Any

import pytest
from comparison import Feature, World
from features import tool
from provider import call

from stage import Stage


@pytest.mark.parametrize(("size", "chat", "kills"), [(2000, True, True), (2000, False, False), (600, True, False)])
async def test_long_ids(stage: Stage, size: int, chat: bool, kills: bool) -> None:
    """The interrupt of an inner agent has two ids in its own, so 600 bytes are too many there."""

    def build(world: World) -> Any:
        world.provider.id_suffix = "x/+=" * (size // 4)
        pay, ship, wipe = (tool(world, name, needs_approval=True) for name in ("pay", "ship", "wipe"))
        clerk = world.agent("clerk", {"Work": call("ship")}, tools=[ship], chat=chat)
        script: Any = {"Go": call("look"), "look": call("pay"), "pay": call("wipe")}
        script |= {"wipe": call("clerk", input="Work"), "clerk": call("transfer_to_boss")}
        tools = [tool(world, "look"), pay, wipe, clerk.as_tool("clerk", "Ships.")]
        return world.agent("desk", script, tools=tools, handoffs=[world.agent("boss", chat=chat)], chat=chat)

    feature = Feature(build, decide=lambda name: {"approved": name != "wipe"})
    await (alone := World()).alone(feature)
    await (world := World(kills=kills)).with_runlog(feature, stage)
    assert world.observed() == alone.observed()
    assert (len(world.turns[0].asked), len(world.turns[0].results)) == (3, 5)
