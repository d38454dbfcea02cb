"""What a host does if it cannot renew its leases."""

import asyncio

import pytest

import runlog
from runlog._cluster._nodes import Nodes
from stage import Stage


async def test_a_host_that_cannot_renew_takes_no_run(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(_: Nodes) -> None:
        raise ImportError("a library is broken")

    async def agent(_: runlog.Run) -> None:
        pass

    monkeypatch.setattr(Nodes, "blocking_client", broken)
    async with runlog.Client(stage.cluster.urls) as log:
        run_id = await log.ask({}, agent="unrenewed")
        with pytest.raises(ImportError):
            await log.record(agent, run_id=run_id, agent="unrenewed")
        with pytest.raises(ImportError):
            await asyncio.wait_for(log.serve(agent, agent="unrenewed"), 60)
    assert stage.cluster.get(f"/v1/runs/{run_id}")["epoch"] == 0
