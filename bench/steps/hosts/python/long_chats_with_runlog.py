"""The Python hosts of long-chats.js: `python long_chats_with_runlog.py AGENT URL`."""

import asyncio
import secrets
import sys

import runlog


async def serve_graph(log: runlog.Client, name: str) -> None:
    """Serves one of the graphs of long_chat_graph.py."""
    from long_chat_graph import builder

    from runlog.langgraph import invoke

    graph = builder(name).compile()
    await log.serve(lambda run: invoke(run, graph), agent=name)


async def serve_openai_agents(log: runlog.Client, name: str) -> None:
    """Serves an agent whose tool returns 3.5 kB."""
    from assistant import assistant

    from runlog.openai_agents import invoke

    async def look_up(question: str) -> str:
        return secrets.token_hex(1750)

    agent = assistant(look_up)
    summarize = runlog.Summarize(above_chars=30_000, write=lambda *_: secrets.token_hex(1750))
    await log.serve(lambda run: invoke(run, agent), agent=name, summarize=summarize)


async def main(name: str, url: str) -> None:
    """Serves until the process is ended."""
    async with runlog.Client(url) as log:
        await (serve_openai_agents if name == "openai_agents" else serve_graph)(log, name)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
