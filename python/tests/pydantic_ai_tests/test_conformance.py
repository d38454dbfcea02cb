"""Pydantic AI's own suite for durable engines. Each recovery is a takeover by another host."""

import asyncio
import uuid
from typing import Any

import pytest
from pydantic_ai import Agent
from pydantic_ai.durable_exec import conformance

import runlog
from cluster import Cluster
from runlog.pydantic_ai import RunlogDurability

pytestmark = pytest.mark.short


class Engine:
    name = "runlog"

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def durability(self) -> RunlogDurability:
        return RunlogDurability()

    async def run(self, agent: Agent[None, str], prompt: str) -> conformance.EngineRun:
        self._agent, self._prompt = agent, prompt
        return await self._host(str(uuid.uuid4()))

    async def recover(self, run: conformance.EngineRun, *, after: int | None = None) -> conformance.EngineRun:
        return await self._host(run.id if after is None else await self._copy(run.id, after))

    async def _host(self, run_id: str) -> conformance.EngineRun:
        async def work(_: runlog.Run) -> Any:
            try:
                return (await self._agent.run(self._prompt)).output
            except Exception as error:
                return error

        output = await self._without_end(work, run_id)
        outcomes = [record for record in self._cluster.step_records(run_id) if "step" in record]
        units = [record["step"] for record in outcomes if "error" not in record]
        return conformance.EngineRun(run_id, output, units, failed=[one["step"] for one in outcomes if "error" in one])

    async def _copy(self, run_id: str, outcomes: int) -> str:
        """Returns a run whose host has died after the first steps of another."""
        records = self._cluster.step_records(run_id)
        end = [at for at, record in enumerate(records) if "value" in record][outcomes - 1]

        async def write(run: runlog.Run) -> None:
            for record in records[: end + 1]:
                await run._execution.commit([], record)

        await self._without_end(write, copy_id := str(uuid.uuid4()))
        return copy_id

    async def _without_end(self, work: Any, run_id: str) -> Any:
        """Returns the result of an agent, whose host then gives the run up."""
        result = asyncio.get_running_loop().create_future()

        async def agent(run: runlog.Run) -> None:
            result.set_result(await work(run))
            await asyncio.Event().wait()

        async with runlog.Client(self._cluster.urls, takeover=600) as log:
            host = asyncio.create_task(log.record(agent, run_id=run_id, wait=60))
            await asyncio.wait([host, result], return_when=asyncio.FIRST_COMPLETED)
            assert result.done(), host.result()
            host.cancel()
            await asyncio.wait([host])
        return result.result()


class TestRunlog(conformance.DurableEngineSuite):
    @pytest.fixture
    def engine(self, cluster: Cluster) -> Engine:
        return Engine(cluster)
