"""Random chats whose cost must be the provider's bill, or say that it is incomplete. Without a fault, it is complete.

A reply can fail, be stopped, or lose its host. A third of the chats has no fault. Another third has only one, so that
no other fault makes the cost incomplete.
"""

import asyncio
import random
import uuid
from collections.abc import Awaitable, Callable, Collection
from typing import Any

import pytest

import runlog
from billing_provider import BillingProvider
from cluster import Cluster
from stage import user_input

_FAULTS = ("cut", "stop", "crash", "cut", "no counts", "release", "overloaded", "overloaded")


class Chat:
    """One thread with its own provider."""

    def __init__(self, seed: int, cluster: Cluster, log: runlog.Client, hidden: Collection[str]) -> None:
        self.seed, self._cluster, self._log = seed, cluster, log
        self._rng = random.Random(f"faults {seed}")
        self.provider = BillingProvider(random.Random(seed), self._next_fault, hidden)
        self.thread_id = f"bill:{uuid.uuid4()}"
        self.faults: list[str] = []
        self._run: runlog.Run
        self._host: asyncio.Task[runlog.Outcome]

    def choice(self, name: str, *values: Any) -> Any:
        """Returns a setting of the agent, which is the same on each host."""
        return random.Random(f"{name} {self.seed}").choice(values)

    async def between_calls(self, _: object = None) -> None:
        """The agent calls this after a model call. The host can die here."""
        if self.seed % 3 == 2 and self._meets_fault():
            self.faults.append("crash between calls")
            await self._crash()
            await asyncio.Event().wait()

    async def play(self, agent: Callable[[runlog.Run], Awaitable[Any]]) -> None:
        for _ in range(self._rng.randint(1, 3)):
            run_id = await self._log.ask(user_input("Hello"), thread_id=self.thread_id)
            outcome = await self._host_until_end(agent, run_id)
            assert self.faults or outcome.status == "completed", outcome.error
            if outcome.status == "failed":
                await self._host_until_end(agent, await self._log.retry(run_id))

    async def _host_until_end(self, agent: Callable[[runlog.Run], Awaitable[Any]], run_id: str) -> runlog.Outcome:
        async def noting(run: runlog.Run) -> Any:
            self._run = run
            return await agent(run)

        while True:
            self._host = asyncio.create_task(self._log.record(noting, run_id=run_id, wait=60))
            await asyncio.wait([self._host])
            if not self._host.cancelled() and self._host.result().status not in ("fenced", "released"):
                return self._host.result()

    def _meets_fault(self) -> bool:
        return len(self.faults) < (0, 1, 3)[self.seed % 3] and self._rng.random() < 0.4

    def _next_fault(self) -> Any:
        if not self._meets_fault():
            return None
        is_single = self.seed % 3 == 1  # these take turns, so that a few seeds have all
        fault = _FAULTS[self.seed // 3 % len(_FAULTS)] if is_single else self._rng.choice(_FAULTS)
        self.faults.append(fault)
        return self._disturb(fault) if fault in ("stop", "crash", "release") else fault

    async def _disturb(self, fault: str) -> None:
        host = self._host
        if fault == "stop":
            await self._log.cancel(self._run.run_id)
        elif fault == "crash":
            await self._crash()
        else:
            host.cancel()
        await asyncio.wait([host])

    async def _crash(self) -> None:
        """The host loses what it has not stored, and tells the cluster nothing. Its lease ends soon."""
        writer, held_run = self._run._execution.writer, self._run._execution.held_run
        await writer.close()
        held_run.stop(runlog.RunlogError("fenced"))
        path, epoch = f"/v1/runs/{held_run.run_id}/lease", {"Run-Epoch": str(held_run.epoch)}
        self._cluster.http.put(path, json={"leaseMs": 1000}, headers=epoch).raise_for_status()


async def check_bills(
    cluster: Cluster, seeds: range, agent_for: Callable[[Chat], Any], *, hidden: Collection[str] = ()
) -> None:
    """Plays the chats at once. `BillingProvider` describes `hidden`."""

    async def check(seed: int) -> None:
        async with runlog.Client(cluster.urls, lease=600, takeover=600) as log:
            chat = Chat(seed, cluster, log, hidden)
            async with chat.provider.serving():
                await chat.play(agent_for(chat))
        _compare(chat, cluster.get("/v1/stats", threadId=chat.thread_id))

    for error in await asyncio.gather(*map(check, seeds), return_exceptions=True):
        if error:
            raise error


def _compare(chat: Chat, stats: Any) -> None:
    passes, cost, tokens = chat.provider.passes, stats["cost"], stats["tokens"]
    case = f"seed {chat.seed}: {chat.faults}, {passes}, {cost}, {tokens}"
    bill = sum(one.dollars for one in passes)
    billed_tokens = [sum(one.input for one in passes), sum(one.output for one in passes)]
    counted_tokens = [tokens["inputTokens"], tokens["outputTokens"]]

    if cost["complete"]:
        assert cost["usd"] == pytest.approx(bill, abs=1e-5), case
    else:
        assert cost["gaps"], case
    if tokens["complete"]:
        assert counted_tokens == billed_tokens, case
    assert all(counted <= billed for counted, billed in zip(counted_tokens, billed_tokens, strict=True)), case
    if set(chat.faults) <= {"overloaded"} and not chat.provider.has_hidden_advisor:
        assert (tokens["complete"], cost["complete"]) == (True, True), case
