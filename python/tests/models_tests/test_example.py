"""Runs the Python examples of the guide to models as programs, and kills them."""

import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from typing import Any

import httpx
import pytest
from examples import OWN_LOOP, PYDANTIC_AI
from libraries import KEY, Model, Providers, call

from runlog import testing
from stage import answer, question, until

TURNS = ({"calls": [call("charge", euros=30)]}, {"text": "{question}, {n}: {results}"})
SECOND_REPLY_HANGS = (None, {"hang": 6})


class Host:
    """An example in a process of its own, with a node of its own."""

    def __init__(self, cluster: testing.TestCluster, model: Model) -> None:
        self.log, self.model, self._url = cluster.log, model, cluster.url
        self.http = httpx.Client(base_url=cluster.url, timeout=60, trust_env=False)
        self._code = ""
        self._process: Any = None

    def start(self, code: str) -> None:
        env = {"OPENAI_BASE_URL": self.model.url, "OPENAI_API_KEY": KEY, "RUNLOG_SERVER": self._url}
        env = {**os.environ, **env, "PYTHONPATH": os.pathsep.join(sys.path), "no_proxy": "127.0.0.1"}
        command = [sys.executable, "-W", "default", "-c", code]
        self._code, self._process = code, subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True)

    def kill(self) -> None:
        """The example must have printed no warning."""
        if process := self._process:
            self._process = None
            process.kill()
            assert process.communicate()[1] == ""

    async def replace_in_second_reply(self, run_id: str) -> None:
        """Also ends the lease, so that the test need not wait for it."""
        await self._until(lambda: len(self.model.requests()) == 2)
        self.kill()
        self.http.delete(f"/v1/runs/{run_id}/lease", headers={"Run-Epoch": "1"}).raise_for_status()
        self.start(self._code)

    async def thread_after(self, run_id: str) -> Any:
        await self._until(lambda: self.http.get(f"/v1/runs/{run_id}").json()["ended"])
        return await self.log.thread("chat")

    async def _until(self, condition: Callable[[], bool]) -> None:
        await until(lambda: self._process.poll() is not None or condition())
        assert self._process.poll() is None


@pytest.fixture
async def host(kit: None, providers: Providers) -> AsyncIterator[Host]:
    async with testing.TestCluster() as cluster:
        yield (host := Host(cluster, providers.model(*TURNS, faults=SECOND_REPLY_HANGS)))
        host.http.close()
        host.kill()


async def test_the_own_loop_survives_a_kill_and_answers_again(host: Host) -> None:
    runs = [await host.log.ask(question(text), thread_id="chat", on_busy="enqueue") for text in ("Pay", "Again")]
    host.start(OWN_LOOP)
    await host.replace_in_second_reply(runs[0])
    messages = (await host.thread_after(runs[1]))["messages"]
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "assistant"] * 2
    assert re.fullmatch(r"Again, 5: Paid 30 euros, receipt \w{32}", messages[-1]["content"])
    assert [len(request["body"]["input"]) for request in host.model.requests()] == [1, 3, 3, 5, 7]


async def test_pydantic_ai_survives_an_approval_and_a_kill(host: Host) -> None:
    pytest.importorskip("pydantic_ai")
    host.start(OWN_LOOP.replace("async def main", f"{PYDANTIC_AI}\nasync def main"))
    [asked] = (await host.thread_after(await host.log.ask(question("Pay"), thread_id="chat")))["interrupts"]
    run_id = await host.log.ask(answer(asked["interrupt"], {"approved": True}), thread_id="chat")
    await host.replace_in_second_reply(run_id)
    messages = (await host.thread_after(run_id))["messages"]
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "assistant"]
    assert re.fullmatch(r"Pay, 3: Paid 30.0 euros, receipt \w{32}", messages[-1]["content"])
