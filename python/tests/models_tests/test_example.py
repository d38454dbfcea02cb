"""Runs the Python example of the guide to models."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from libraries import KEY, Providers, call

from cluster import REPOSITORY
from runlog import testing
from stage import question, until


@pytest.mark.usefixtures("kit")
async def test_the_example_answers_twice(providers: Providers, tmp_path: Path) -> None:
    guide = (REPOSITORY / "docs/howto/models.md").read_text()
    (tmp_path / "agent.py").write_text(re.search(r"```python\n(# agent.py\n.*?)```", guide, re.DOTALL)[1])
    model = providers.model({"calls": [call("charge", euros=30)]}, {"text": "{question}: {results}"})
    async with testing.TestCluster() as cluster:
        env = {"OPENAI_BASE_URL": model.url, "OPENAI_API_KEY": KEY, "RUNLOG_SERVER": cluster.url}
        env = {**os.environ, **env, "PYTHONPATH": str(REPOSITORY / "python/src"), "no_proxy": "127.0.0.1"}
        runs = [await cluster.log.ask(question(text), thread_id="chat", on_busy="enqueue") for text in ("Pay", "Again")]
        with subprocess.Popen([sys.executable, "agent.py"], cwd=tmp_path, env=env) as host:

            async def has_ended() -> bool:
                return host.poll() is not None or (await cluster.log.run(runs[-1]))["ended"]

            try:
                await until(has_ended)
            finally:
                host.kill()
        messages = (await cluster.log.thread("chat"))["messages"]
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "assistant"] * 2
    assert re.fullmatch(r"Again: Paid 30 euros, receipt \w{32}", messages[-1]["content"])
    assert len(model.requests()[2]["body"]["input"]) == 5
