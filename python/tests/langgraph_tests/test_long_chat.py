"""The requests of a host do not grow with its chat."""

from test_approved_calls import InTheTool

from long_chat import check_reads
from stage import Stage


async def test_turn_100_reads_as_much_as_turn_5(stage: Stage) -> None:
    await check_reads(
        InTheTool(stage),
        plain=["threads/records"],
        with_open_call=["threads/records"],
        approving=["runs", "runs", "runs", "runs/first-input", "threads", "threads/records"],
        searches=7,
    )
