"""The cluster for users' tests: one real node with temporary data, and with a clock that a test can move."""

import asyncio
import importlib
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import threading
import warnings
import weakref
from collections.abc import Generator
from datetime import timedelta
from typing import Any

from .._client import Client
from .._cluster._api_paths import milliseconds
from .._cluster._connections import Connections
from .._cluster._http import Request
from .._durations import seconds_of

LONGEST_SKIP = 400 * 86_400  # in seconds
_HINT = "Put runlog on the PATH, or name the program in RUNLOG_BINARY. `make build` in a clone of runlog builds it"


class TestCluster:
    """A node for a test. It ends with `stop`, with its `with` or `async with` block, or with the process."""

    __test__ = False  # pytest would collect it

    url: str
    """The address of the node."""

    def __init__(self) -> None:
        self._clients: dict[asyncio.AbstractEventLoop, tuple[Client, asyncio.Task[None]]] = {}
        with tempfile.TemporaryFile() as errors:
            command = [binary := _find_binary(), "dev", "--temporary"]
            # In a session of its own, the node outlasts a Ctrl-C until the hosts have released their runs.
            node = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors, start_new_session=True
            )
            self._end_node = weakref.finalize(self, _end, node)
            assert node.stdout is not None
            word, _, self.url = node.stdout.readline().decode(errors="replace").strip().partition(" ")
            if word != "ready":
                self._end_node()
                errors.seek(0)
                raise RuntimeError(f"`{binary} dev --temporary` has failed: {errors.read().decode(errors='replace')}")

    @property
    def log(self) -> Client:
        """A client for the running event loop. It is closed with the cluster, or with that loop."""
        loop = asyncio.get_running_loop()
        _need_moving_clock()
        if loop not in self._clients:
            # A run stays with its host for ten minutes, also if that host does not renew its lease.
            client = Client(self.url, lease=600, takeover=600)
            self._clients[loop] = client, loop.create_task(_keep_open(client, self))
        return self._clients[loop][0]

    async def skip(self, time: float | timedelta) -> None:
        """Moves the cluster's time on by a number of seconds or a timedelta.

        It first waits until the hosts have stored the waits that they have begun. Sleeps, delays between attempts,
        `start_at`, schedules, the timeouts of runs and calls, and the expiry of interrupts become due. Leases do not.
        If a step still runs after ten seconds, it jumps with a warning.
        """
        if (seconds := seconds_of(time, "the time of a skip")) > LONGEST_SKIP:
            raise ValueError(f"a skip takes at most 400 days, and its unit is the second, not {time}")
        await jump(self.url, seconds)

    async def stop(self) -> None:
        """Closes `log`, ends the node, and deletes its data."""
        try:
            if own := self._clients.pop(asyncio.get_running_loop(), None):
                await _close(own[1])
        finally:
            await asyncio.to_thread(self._end_node)

    def __await__(self) -> Generator[Any, None, "TestCluster"]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> "TestCluster":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    def __enter__(self) -> "TestCluster":
        return self

    def __exit__(self, *_: object) -> None:
        try:
            for loop, (_client, keeper) in self._clients.items():
                if not loop.is_closed() and not loop.is_running():
                    loop.run_until_complete(_close(keeper))
        finally:
            self._end_node()


def test_cluster() -> TestCluster:
    """Starts a node with a free port. Use the result with `async with`, or await it and call `stop` later.

    The program comes from RUNLOG_BINARY, from an installed wheel of a release, or from the PATH.
    """
    return TestCluster()


vars(test_cluster)["__test__"] = False  # pytest would collect it, because of its name


async def jump(url: str, seconds: float) -> float:
    """Moves the time of a node, and returns the new time in seconds since 1970."""
    _need_moving_clock()
    # This uses a connection of its own. `Client` would repeat a failed request, and so skip twice. And httpx can be
    # mocked by the test.
    connections = Connections(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    try:
        body = json.dumps({"ms": milliseconds(seconds)}).encode()
        response = await connections.send(Request("POST", url, "/v1/test/skip", (), body, read_timeout=600))
        text = (await response.read()).decode()
    finally:
        await connections.close()
    if not response.is_success:
        raise RuntimeError(f"the node has refused the skip: {text}")
    skipped = json.loads(text)
    if "warning" in skipped:
        warnings.warn(skipped["warning"], stacklevel=3)
    return float(skipped["now"] / 1000)


def _need_moving_clock() -> None:
    """Hosts share their event loop with the test. If its timers never fire, the test would hang without a word."""
    clock = asyncio.get_running_loop().time
    began = clock()
    for _ in range(100):  # a tick of the clock can take 16 ms
        if clock() != began:
            return
        threading.Event().wait(0.001)  # a test can have mocked time.sleep
    raise RuntimeError(
        "the test kit needs real timers, but the clock of the event loop is frozen. With freezegun, pass tick=True or "
        "real_asyncio=True. The time of runs moves with skip, and crash_test skips sleeps by itself"
    )


def _find_binary() -> str:
    if named := os.environ.get("RUNLOG_BINARY"):
        if found := shutil.which(named):
            return found
        raise FileNotFoundError(f"RUNLOG_BINARY names {named}, which is not a program")
    try:
        return str(importlib.import_module("runlog_cli").binary_path())
    except ImportError:
        if found := shutil.which("runlog"):
            return found
        raise FileNotFoundError(f"the program runlog is missing. {_HINT}") from None


def _end(node: "subprocess.Popen[bytes]") -> None:
    with node:
        node.terminate()


async def _keep_open(client: Client, _: TestCluster) -> None:
    """The end of an event loop cancels this. Until then, it keeps the cluster from being collected."""
    async with client:
        await asyncio.Event().wait()


async def _close(keeper: asyncio.Task[None]) -> None:
    await asyncio.sleep(0)  # a task that has not begun would not close its client
    keeper.cancel()
    await asyncio.wait([keeper])
