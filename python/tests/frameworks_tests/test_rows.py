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
from guide_to_models import ADK_HANDOFF, ROWS, Host, agent_of, replaced, serving
from runlog import testing
from stage import user_input

NAMES = {"adk": "Google ADK"}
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


async def test_adk_with_a_handoff(host: Host, mock: httpx.Client) -> None:
    handoff = {"calls": [{"name": "transfer_to_agent", "args": {"agent_name": "clerk"}}]}
    mock.put("/scripts/m", json={"turns": [handoff]}).raise_for_status()
    mock.put("/scripts/clerk", json={}).raise_for_status()
    options = {"base_url": str(mock.base_url.join("clerk"))}
    client = f'genai.Client(http_options={options} | {{"httpx_async_client": client._api_client._async_httpx_client}})'
    clerk = f'Agent(name="clerk", model=Gemini(model="gemini-3.5-flash", client={client}))'
    hands_off = f"sub_agents=[{clerk}], after_tool_callback=bind_to_run(store_handoff, run)"
    host.start(serving(ADK_HANDOFF + replaced(agent_of("Google ADK"), "tools=[tool]", hands_off)))
    messages = (await host.thread_after(await host.log.ask(user_input("Pay"), thread_id="chat")))["messages"]
    assert [one["content"] for one in messages[2:]] == ["Transferred to clerk", "Answer 1"]
