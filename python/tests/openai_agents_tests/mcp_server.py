"""A real MCP server on standard input and output. It notes its effects in the ledger."""

import asyncio
import os

try:
    from mcp.server.mcpserver import MCPServer
except ImportError:  # mcp 1
    from mcp.server.fastmcp import FastMCP as MCPServer

server = MCPServer("shop", log_level="ERROR")


def note(entry: str) -> None:
    with open(os.environ["LEDGER"], "a") as file:
        file.write(entry + "\n")


@server.tool()
def stock() -> list[str]:
    note("mcp stock")
    return ["lamp", "desk"]


@server.tool()
def order() -> str:
    note("mcp order")
    return "ordered"


@server.tool()
async def ship() -> None:
    note("mcp ship")
    await asyncio.Event().wait()


server.run()
