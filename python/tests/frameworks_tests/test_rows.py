"""Runs the rows of the table in docs/howto/models.md. `python/frameworks` gives each its own environment."""

import json
import re
import subprocess
from collections.abc import AsyncIterator, Iterator
from typing import Any

import httpx
import pytest

import ledger
from cluster import REPOSITORY
from guide_to_models import ROWS, SHOP, STRANDS_MCP, Host, agent_of, replaced, serving
from runlog import testing
from stage import user_input

NAMES = {
    "agno": "Agno",
    "crewai": "CrewAI",
    "litellm": "LiteLLM",
    "llamaindex": "LlamaIndex",
    "microsoft": "Microsoft Agent Framework",
    "strands": "Strands",
}
assert {*NAMES.values()} == {*ROWS}

PAYS = [{"calls": [{"name": "charge", "args": {"euros": 30}}]}, {"text": "Reply {n}: {results}"}]
NOTES_PAYMENTS = """
import ledger
from runlog.models import tool_key as key_of_step

def tool_key():
    ledger.note(key_of_step())
    return key_of_step()
"""
NO_TELEMETRY = {
    "CREWAI_DISABLE_TELEMETRY": "true",
    "CREWAI_TRACING_ENABLED": "false",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "AWS_EC2_METADATA_DISABLED": "true",
    "NO_GCE_CHECK": "true",
    "OTEL_SDK_DISABLED": "true",
}


@pytest.fixture
def mock() -> Iterator[httpx.Client]:
    command = ["node", REPOSITORY / "conformance/models/mock.js"]
    with (
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process,
        httpx.Client(base_url=process.stdout.readline().strip(), trust_env=False) as http,
    ):
        http.put("/scripts/m", json={"turns": PAYS, "faults": [None, {"hang": 2}]}).raise_for_status()
        yield http


@pytest.fixture
async def host(kit: None, mock: httpx.Client, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Host]:
    for name, value in NO_TELEMETRY.items():
        monkeypatch.setenv(name, value)
    async with testing.TestCluster() as cluster:
        yield (host := Host(cluster, str(mock.base_url.join("m")), lambda: mock.get("/scripts/m").json()["requests"]))
        host.close()


async def two_turns(host: Host, program: str) -> list[Any]:
    """Kills the host after the first tool. Returns the transcript."""
    runs = [await host.log.ask(user_input(text), thread_id="chat", on_busy="enqueue") for text in ("Pay", "Again")]
    host.start(program)
    await host.replace_in_second_reply(runs[0])
    messages = (await host.thread_after(runs[1]))["messages"]
    host.kill()
    assert [(await host.log.run(run_id))["status"] for run_id in runs] == ["completed"] * 2
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "assistant"] * 2
    return messages


def receipts_in(messages: list[Any]) -> list[str]:
    return [re.search(r"receipt (\w+)", one["content"])[1] for one in messages]


def assert_each_turn_has_paid_once(host: Host, messages: list[Any]) -> None:
    first, second = ledger.entries()
    assert (receipts_in(messages[2::4]), receipts_in(messages[3::4])) == ([first, second], [first, second])
    requests = host.requests()
    assert len(requests) == 5
    before, after = json.dumps(requests[3]["body"]).split("Reply 3")  # the history of the second turn
    assert (first in before, after.count("Again")) == (True, 1)
    assert "has had no model request" not in host.printed


@pytest.mark.parametrize("name", NAMES)
async def test_a_row_survives_a_kill_and_replies_again(host: Host, name: str) -> None:
    assert_each_turn_has_paid_once(host, await two_turns(host, serving(agent_of(NAMES[name]) + NOTES_PAYMENTS)))


def with_shop(client: str) -> str:
    """Returns the program for Strands with the MCP server instead of its own tool."""
    imports = "import mcp, sys\n"
    server = f"mcp.StdioServerParameters(command=sys.executable, args={SHOP!r}, env=dict(os.environ))"
    agent = replaced(agent_of("Strands"), "strands.tool(tool)", f"{client}lambda: mcp.stdio_client({server}))")
    return serving(imports + STRANDS_MCP + agent).replace("@durable_tool\n", "")


async def test_strands_with_a_durable_mcp_client(host: Host) -> None:
    assert_each_turn_has_paid_once(host, await two_turns(host, with_shop("DurableMCPClient(run, ")))


async def test_strands_with_a_plain_mcp_client(host: Host) -> None:
    run_id = await host.log.ask(user_input("Pay"), thread_id="chat")
    host.start(with_shop("MCPClient("))
    await host.replace_in_second_reply(run_id)
    await host.thread_after(run_id)
    assert ((await host.log.run(run_id))["error"]["code"], len(ledger.entries())) == ("tool_not_durable", 1)


async def test_litellm_ignores_the_client_of_another_provider(host: Host, mock: httpx.Client) -> None:
    mock.put("/scripts/m", json={}).raise_for_status()
    provider = '"deepseek/deepseek-chat", "api_base": os.environ["OPENAI_BASE_URL"], "api_key": "none"'
    host.start(serving(replaced(agent_of("LiteLLM"), '"openai/gpt-4.1"', provider)))
    messages = (await host.thread_after(await host.log.ask(user_input("Pay"), thread_id="chat")))["messages"]
    host.kill()
    assert (len(messages), len(host.requests())) == (1, 1)
    assert "transport_for has had no model request" in host.printed
