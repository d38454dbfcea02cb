"""Readers get the content blocks of a result as a text, or as the parts of AG-UI."""

import base64
from typing import Any

import pytest
from comparison import Script
from features import chain, loop
from graphs import runs
from langchain_core.messages import AIMessage, ToolMessage
from langchain_core.tools import tool

import runlog
from stage import Stage

PICTURE = b"\x89PNG\r\n\x1a\n"


async def test_the_tools_of_an_mcp_server(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FASTMCP_CHECK_FOR_UPDATES", "off")
    fastmcp, adapters = pytest.importorskip("fastmcp"), pytest.importorskip("langchain.mcp")
    server = fastmcp.FastMCP("browser")
    server.tool(lambda: "The title", name="title")
    server.tool(lambda: ["The page", fastmcp.utilities.types.Image(data=PICTURE, format="png")], name="screenshot")
    async with adapters.MCPAdapter(server) as adapter:
        graph = loop(Script(rounds=[[("title", {})], [("screenshot", {})]]), *await adapter.list_tools())
        outcome = await stage.turn(runs(graph))
    encoded = base64.b64encode(PICTURE).decode()
    image = {"type": "image", "source": {"type": "data", "value": encoded, "mimeType": "image/png"}}
    assert await stage.contents("tool") == ["The title", [{"type": "text", "text": "The page"}, image]]
    assert outcome.result["messages"][-2].content[1]["base64"] == encoded


@pytest.mark.parametrize(
    ("returned", "shown"),
    [
        ([{"type": "text", "text": "a"}, {"type": "text", "text": "b"}], "a\nb"),
        (
            [{"type": "file", "url": "https://example.com/a.pdf"}],
            [{"type": "document", "source": {"type": "url", "value": "https://example.com/a.pdf"}}],
        ),
        ([{"type": "file", "name": "a"}], '[{"type":"file","name":"a"}]'),
    ],
)
async def test_other_lists(stage: Stage, returned: Any, shown: Any) -> None:
    @tool
    async def read() -> Any:
        """Reads."""
        return returned

    await stage.turn(runs(loop(Script(rounds=[[("read", {})]]), read)))
    assert await stage.contents("tool") == [shown]


@pytest.mark.parametrize("uses_run_tool", [False, True])
async def test_a_node_can_redact_blocks(stage: Stage, uses_run_tool: bool) -> None:
    blocks: Any = [{"type": "text", "text": "Secret"}]

    async def reads(_: Any) -> Any:
        if uses_run_tool:
            await runlog.current_run().tool("c1", lambda _: blocks)
        return {"messages": [ToolMessage(blocks, tool_call_id="c1")]}

    def calls(_: Any) -> Any:
        return {"messages": [AIMessage("", tool_calls=[{"id": "c1", "name": "read", "args": {}}])]}

    def redacts(state: Any) -> Any:
        return {"messages": [state["messages"][-1].model_copy(update={"content": "Redacted"})]}

    await stage.turn(runs(chain(calls, reads, redacts).compile()))
    assert await stage.contents("tool") == ["Redacted"]
