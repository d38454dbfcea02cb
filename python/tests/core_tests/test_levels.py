"""The package needs a cluster of its own level. It checks that once, and tells the nodes its level."""

import asyncio
import pickle
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import runlog
from cluster import REPOSITORY, Cluster
from last_release import released_level
from proxy import proxy, refusal
from runlog._cluster._level_check import PACKAGE_LEVEL
from stage import Stage, until, user_input

ACCESS = "/v1/access"
TOO_LOW = (
    f"upgrade_pending: .* needs level {PACKAGE_LEVEL}, .* has level {released_level()}. "
    "Upgrade all nodes first, .* --hold-level"
)


@pytest.fixture
def no_grace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog._cluster._level_check._GRACE_TIME", 0)


@pytest.fixture(params=["last release", "held level"])
def old_cluster(request: pytest.FixtureRequest, binary: str, tmp_path: Path) -> Iterator[Cluster]:
    last = subprocess.check_output([REPOSITORY / "scripts/old-binary.sh", "last"], text=True).strip()
    with Cluster(last, tmp_path, size=1) as cluster:
        if request.param == "held level":
            cluster.upgrade(binary, "--hold-level")
        yield cluster


async def nothing(_: runlog.Run) -> None: ...


async def test_requests_have_the_level_of_the_nodes(cluster: Cluster) -> None:
    sent: set[str | None] = set()
    with proxy(cluster.urls[0], lambda *_: None, lambda _, headers: sent.add(headers["Runlog-Client-Level"])) as url:
        async with runlog.Client(url) as log:
            assert await log.run("absent") is None
    assert sent == {str(cluster.http.get("/v1/cluster").json()["level"])}


@pytest.mark.usefixtures("no_grace")
async def test_a_client_sends_nothing_until_the_upgrade(
    old_cluster: Cluster, binary: str, warned: pytest.LogCaptureFixture
) -> None:
    paths: list[str] = []
    with proxy(old_cluster.urls[0], lambda _, path: paths.append(path)) as url:
        async with runlog.Client(url) as log:
            serving = asyncio.create_task(log.serve(nothing))
            calls = [log.ask(user_input("Hi")), log.record(nothing), log.run("r"), anext(log.follow("t"))]
            calls += [log.append(f"r{number}", [{"type": "RUN_STARTED"}]) for number in range(50)]  # some in a batch
            for call in [*map(asyncio.ensure_future, calls)]:
                with pytest.raises(runlog.RunlogError, match=TOO_LOW):
                    await call
            await until(lambda: "serve waits" in warned.text)
            assert ({*paths}, old_cluster.get("/v1/runs")["runs"], serving.done()) == ({ACCESS}, [], False)

            await asyncio.to_thread(old_cluster.upgrade, binary)
            await until(lambda: old_cluster.http.get(ACCESS).json()["level"] == PACKAGE_LEVEL)
            assert await log.result(await log.ask(user_input("Hi"))) is None
            await log.drain()
            await serving
    [warning] = [message for message in warned.messages if "serve waits" in message]
    assert "Upgrade all nodes first" in warning


@pytest.mark.usefixtures("no_grace")
@pytest.mark.parametrize("response", [(200, b'{"open":true}'), refusal(404, "not_found")])
async def test_a_node_without_the_field_or_the_route(cluster: Cluster, response: Any) -> None:
    with proxy(cluster.urls[0], lambda _, path: response if path == ACCESS else None) as url:
        async with runlog.Client(url) as log:
            with pytest.raises(runlog.RunlogError, match=r"upgrade_pending: .* reports no level"):
                await log.run("absent")


async def test_another_node_knows_the_level_already(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog._cluster._level_check._GRACE_TIME", 300)
    with proxy(cluster.urls[0], lambda *_: (200, b'{"open":true,"level":%d}' % (PACKAGE_LEVEL - 1))) as behind:
        async with runlog.Client([behind, cluster.urls[0]]) as log:
            assert await asyncio.gather(log.run("absent"), log.run("absent")) == [None, None]


async def test_a_client_and_its_copies_read_the_level_once(stage: Stage) -> None:
    paths: list[str] = []
    with proxy(stage.cluster.urls[0], lambda _, path: paths.append(path)) as url:
        async with runlog.Client(url) as log:
            assert await asyncio.gather(*(log.run("absent") for _ in range(5))) == [None] * 5
        for copy in (log, pickle.loads(pickle.dumps(log))):
            async with copy:
                assert (await copy.record(nothing, thread_id=stage.thread_id)).status == "completed"
    assert paths.count(ACCESS) == 1


async def test_a_cancelled_call_does_not_fail_those_that_share_its_read(cluster: Cluster) -> None:
    arrived, may_respond = threading.Event(), threading.Event()

    def delay(_: str, __: str) -> None:
        arrived.set()
        may_respond.wait()

    with proxy(cluster.urls[0], delay) as url:
        async with runlog.Client(url) as log:
            first, second, third = (asyncio.create_task(log.run("absent")) for _ in range(3))
            await until(arrived.is_set)
            first.cancel()
            second.cancel()
            await asyncio.wait([first, second])
            may_respond.set()
            assert await third is None


async def test_each_call_keeps_its_time_limit(cluster: Cluster) -> None:
    outage = [refusal(503, "unavailable")]
    with proxy(cluster.urls[0], lambda *_: outage[0] if outage else None) as url:
        async with runlog.Client(url) as log:
            endless = asyncio.create_task(log.result("absent"))
            with pytest.raises(runlog.RunlogError, match="unreachable"):
                await log.record(nothing)
            outage.clear()
            with pytest.raises(runlog.RunlogError, match="run_not_found"):
                await endless
