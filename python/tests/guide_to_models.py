"""The Python code of docs/howto/models.md, and a host that runs it as a program."""

import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Callable
from typing import Any

import httpx

from cluster import REPOSITORY
from runlog import testing
from stage import until

_GUIDE = (REPOSITORY / "docs/howto/models.md").read_text()
OWN_LOOP, _MCP_CALL = re.findall(r"```python\n(.*?)```", _GUIDE, re.DOTALL)

SHOP = [str(REPOSITORY / "python/tests/shop_server.py")]
"""The arguments with which Python starts an MCP server."""


def replaced(code: str, old: str, new: str) -> str:
    assert code.count(old) == 1, f"the guide no longer has {old}"
    return code.replace(old, new)


def serving(agent: str) -> str:
    """Returns the first example with another agent."""
    return replaced(OWN_LOOP, "async def main", f"{agent}\nasync def main")


def with_mcp() -> str:
    """Returns the first example with a tool of the MCP server."""
    own_tool = "result = await bind_to_run(charge, run)(**json.loads(call.arguments), tool_call_id=call.call_id)"
    code = replaced(OWN_LOOP, own_tool, textwrap.indent(_MCP_CALL, " " * 16).strip())
    server = f"mcp.StdioServerParameters(command=sys.executable, args={SHOP!r}, env=dict(os.environ))"
    serves = f"global shop\n        async with mcp.Client({server}) as shop:\n            await log.serve(agent)"
    return "import mcp, sys\n" + replaced(code, "await log.serve(agent)", serves)


class Host:
    """A program in a process of its own, with a node of its own. `requests` returns those that its model has got."""

    def __init__(self, cluster: testing.TestCluster, model_url: str, requests: Callable[[], list[Any]]) -> None:
        self.log, self.requests = cluster.log, requests
        self._http = httpx.Client(base_url=cluster.url, timeout=60, trust_env=False)
        self._env = {
            **{"OPENAI_BASE_URL": model_url, "OPENAI_API_KEY": "sk-test-0123456789"},
            **{"GOOGLE_GEMINI_BASE_URL": model_url, "GOOGLE_API_KEY": "test-0123456789"},
            **{"RUNLOG_SERVER": cluster.url, "PYTHONPATH": os.pathsep.join(sys.path), "no_proxy": "127.0.0.1"},
        }
        self._code = ""
        self._process: Any = None
        self.printed = ""
        """The standard error of all processes that have ended."""

    def start(self, code: str) -> None:
        command, env = [sys.executable, "-W", "default", "-c", code], os.environ | self._env
        self._code, self._process = code, subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True)

    def kill(self) -> None:
        if process := self._process:
            self._process = None
            process.kill()
            self.printed += process.communicate()[1]

    def close(self) -> None:
        self._http.close()
        self.kill()
        print(self.printed, file=sys.stderr)

    async def replace_in_second_reply(self, run_id: str) -> None:
        """Also ends the lease, so that the test need not wait for it."""
        await self._until(lambda: len(self.requests()) == 2 or self._has_ended(run_id))
        assert not self._has_ended(run_id), await self.log.run(run_id)
        self.kill()
        self._http.delete(f"/v1/runs/{run_id}/lease", headers={"Run-Epoch": "1"}).raise_for_status()
        self.start(self._code)

    async def thread_after(self, run_id: str) -> Any:
        await self._until(lambda: self._has_ended(run_id))
        return await self.log.thread("chat")

    def _has_ended(self, run_id: str) -> bool:
        return self._http.get(f"/v1/runs/{run_id}").json()["ended"]

    async def _until(self, condition: Callable[[], bool]) -> None:
        await until(lambda: self._process.poll() is not None or condition())
        assert self._process.poll() is None
