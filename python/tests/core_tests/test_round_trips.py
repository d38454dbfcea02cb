"""How many requests with a quorum the start of a turn needs."""

import asyncio
from typing import Any

import runlog
from proxy import proxy
from stage import Stage


async def test_defer_is_one_write_also_if_its_response_is_lost(stage: Stage) -> None:
    writes: list[str] = []

    def lose_first(method: str, path: str) -> str | None:
        if method != "POST" or not path.endswith(("/calls", "/events")):
            return None
        writes.append(path.rpartition("/")[2])
        return "after" if writes == ["calls"] else None

    async def agent(run: runlog.Run) -> Any:
        await run.defer("alone", {}, agent="nobody")
        await asyncio.gather(*(run.defer(name, {}, agent="nobody") for name in "abc"))
        return [*writes]

    with proxy(stage.cluster.urls[0], lose_first) as url:
        assert await stage.served(agent, urls=url) == ["calls"] * 3


async def test_only_the_step_of_a_refused_child_fails(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        limits: list[Any] = [None, {"key": "k", "max": "many"}, None]
        steps = [run.defer(f"{n}", {}, agent="nobody", limit=limit) for n, limit in enumerate(limits)]
        return [isinstance(it, runlog.StepFailed) for it in await asyncio.gather(*steps, return_exceptions=True)]

    assert await stage.served(agent) == [False, True, False]


async def test_a_host_reads_its_history_with_the_token_of_its_claim(stage: Stage) -> None:
    reads: list[str] = []

    def note(_: str, path: str) -> None:
        if path.startswith("/v1/threads/"):
            reads.append(path)

    async def agent(run: runlog.Run) -> Any:
        await run.history()
        return ["minToken=" in path and "linearizable" not in path for path in reads]

    with proxy(stage.cluster.urls[0], note) as url:
        assert await stage.served(agent, urls=url) == [True]
