"""Run this with pytest. It needs the program runlog, but no running cluster."""

import asyncio

from graph import graph

from runlog.langgraph import invoke
from runlog.testing import crash_test


def test_an_order_survives_each_crash() -> None:
    """Ends the host at each point of an interrupt, its approval and the order."""
    input = {"messages": [{"id": "1", "role": "user", "content": "A pizza, please"}]}
    test = crash_test(
        lambda _: lambda run: invoke(run, graph), status="completed", input=input, answer=lambda _: {"approved": True}
    )
    asyncio.run(test)
