"""Runs the Python examples of the guide to models as programs, and kills them."""

import re
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from libraries import Providers, call

import ledger
from cluster import REPOSITORY
from guide_to_models import OWN_LOOP, Host, serving, with_mcp
from runlog import testing
from stage import resume_input, user_input

TURNS = ({"calls": [call("charge", euros=30)]}, {"text": "{question}, {n}: {results}"})
SECOND_REPLY_HANGS = (None, {"hang": 6})


@pytest.fixture
async def host(kit: None, providers: Providers) -> AsyncIterator[Host]:
    async with testing.TestCluster() as cluster:
        model = providers.model(*TURNS, faults=SECOND_REPLY_HANGS)
        yield (host := Host(cluster, model.url, model.requests))
        host.close()
        assert host.printed == ""


async def last_reply_after_a_kill(host: Host, code: str) -> str:
    runs = [await host.log.ask(user_input(text), thread_id="chat", on_busy="enqueue") for text in ("Pay", "Again")]
    host.start(code)
    await host.replace_in_second_reply(runs[0])
    messages = (await host.thread_after(runs[1]))["messages"]
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "assistant"] * 2
    assert [len(request["body"]["input"]) for request in host.requests()] == [1, 3, 3, 5, 7]
    return messages[-1]["content"]


async def test_the_own_loop_survives_a_kill_and_replies_again(host: Host) -> None:
    assert re.fullmatch(r"Again, 5: Paid 30 euros, receipt \w{32}", await last_reply_after_a_kill(host, OWN_LOOP))


async def test_a_tool_of_an_mcp_server_pays_once_in_each_turn(host: Host) -> None:
    pytest.importorskip("mcp.server.mcpserver")  # version 2
    reply = await last_reply_after_a_kill(host, with_mcp())
    _, receipt = ledger.entries()
    assert reply == f"Again, 5: Paid 30.0 euros, receipt {receipt}"


@pytest.fixture
def recipes(tmp_path: Path) -> list[str]:
    """The two recipes for Pydantic AI in the guide of level 18."""
    pytest.importorskip("pydantic_ai")
    subprocess.run([REPOSITORY / "scripts/old-source.sh", "913d52ed", tmp_path, "docs/howto/models.md"], check=True)
    section = (tmp_path / "docs/howto/models.md").read_text().partition("### Pydantic AI")[2]
    return re.findall(r"```python\n(.*?)```", section, re.DOTALL)[:2]


async def test_pydantic_ai_survives_a_kill_and_replies_again(host: Host, recipes: list[str]) -> None:
    reply = await last_reply_after_a_kill(host, serving(recipes[0]))
    assert re.fullmatch(r"Again, 5: Paid 30.0 euros, receipt \w{32}", reply)


async def test_pydantic_ai_survives_an_approval_and_a_kill(host: Host, recipes: list[str]) -> None:
    host.start(serving("".join(recipes)))
    [asked] = (await host.thread_after(await host.log.ask(user_input("Pay"), thread_id="chat")))["interrupts"]
    run_id = await host.log.ask(resume_input(asked["interrupt"], {"approved": True}), thread_id="chat")
    await host.replace_in_second_reply(run_id)
    messages = (await host.thread_after(run_id))["messages"]
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "assistant"]
    assert re.fullmatch(r"Pay, 3: Paid 30.0 euros, receipt \w{32}", messages[-1]["content"])
