"""The requests of a host do not grow with its chat."""

from unittest import mock

from comparison import World
from provider import Say
from test_approved_calls import Desk

from long_chat import check_reads
from runlog.openai_agents import invoke
from stage import Stage


async def test_turn_100_reads_as_much_as_turn_5(stage: Stage) -> None:
    await check_reads(
        Desk(stage), plain=[], with_open_call=[], approving=["runs/first-input", "runs/records", "threads"]
    )


async def test_the_calls_of_hosted_tools_are_read_once(stage: Stage) -> None:
    world, counts = World(), []
    desk = world.agent("desk", {"Go": Say("NONCE", searches=True)})
    for _ in range(4):
        with mock.patch.object(stage.log._nodes, "read", wraps=stage.log._nodes.read) as spy:
            await stage.turn(lambda run: invoke(run, desk), "Go")
        counts.append(sum(call.args[0].endswith("/records") for call in spy.call_args_list))
    assert counts[1:] == [counts[0] + 1] * 3
