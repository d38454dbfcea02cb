"""Jobs that meet an ordinary edit of their code. DEPLOY_SEEDS=500 draws more of them. JavaScript has the same test."""

import asyncio
import itertools
import json
import os
import random
import re
import uuid
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial

import httpx
import pytest

import runlog
from runlog.models import transport_for
from seeds import seeds
from stage import Stage

Point = Callable[[], Awaitable[None]]
"""A job awaits it at the start and the end of each step, and in each request."""


@dataclass(frozen=True)
class Job:
    items: str
    stages: list[str]
    is_recursive: bool
    limit: int
    shares_names: bool
    wording: str = "Explain"

    @property
    def steps(self) -> int:
        return len(self.items) * len(self.stages) * (3 if self.is_recursive else 1)

    async def agent(self, point: Point, run: runlog.Run) -> list[tuple[str, str]]:
        results = []

        async def explore(queue: Iterator[str]) -> None:
            await asyncio.gather(*(worker(queue) for _ in range(self.limit)))

        async def worker(queue: Iterator[str]) -> None:
            for item in queue:
                for kind in self.stages:
                    name = kind if self.shares_names else f"{kind} {item}"
                    results.append((item, await run.step(name, partial(self._work, point, run, kind, item))))
                if self.is_recursive and len(item) == 1:
                    await explore(iter([f"{item}x", f"{item}y"]))

        await explore(iter(self.items))
        return results

    async def _work(self, point: Point, run: runlog.Run, kind: str, item: str, step: runlog.Step) -> str:
        """Returns the item for which the step has worked."""
        ask = partial(self._ask, point, step)
        await point()
        match kind:
            case "search":
                text = item
            case "ask":
                text = await ask(item)
            case "refine":
                text = await ask(await ask(item))
            case "compare":
                text = " ".join(await asyncio.gather(ask(f"for {item}"), ask(f"against {item}")))
            case "read":
                text = await ask(await run.step("load", lambda _: item))
            case "publish":
                draft = await ask(item)
                text = await run.step("send", lambda _: draft)
        await point()
        return text.split()[-1]

    async def _ask(self, point: Point, step: runlog.Step, subject: str) -> str:
        async def provider(request: httpx.Request) -> httpx.Response:
            await point()
            content = f"{uuid.uuid4()} {json.loads(request.content)['messages'][0]['content']}"
            return httpx.Response(200, json={"choices": [{"message": {"content": content}}]})

        body = {"model": "m", "messages": [{"role": "user", "content": f"{self.wording} {subject}"}]}
        async with httpx.AsyncClient(transport=transport_for(step, httpx.MockTransport(provider))) as http:
            response = await http.post("http://127.0.0.1/chat/completions", json=body)
        return response.json()["choices"][0]["message"]["content"]


EDITS: dict[str, Callable[[Job], Job]] = {
    "no edit": lambda job: job,
    "more concurrency": lambda job: replace(job, limit=job.limit + 2),
    "less concurrency": lambda job: replace(job, limit=job.limit - 1),
    "a parallel loop": lambda job: replace(job, limit=9),
    "a reworded prompt": lambda job: replace(job, wording="Describe"),
    "reordered items": lambda job: replace(job, items=job.items[::-1]),
}


def draw(chance: random.Random, edit: str) -> Job:
    return Job(
        items=chance.choice(["abc", "abcd"]),
        stages=chance.sample(["search", "ask", "refine", "compare", "read", "publish"], chance.randint(1, 2)),
        is_recursive=chance.random() < 0.5,
        limit=1 if edit == "a parallel loop" else chance.randint(2, 3),
        shares_names=chance.random() < 0.5,
    )


async def deploy(
    stage: Stage, chance: random.Random, old: Job, new: Job, stop_at: int
) -> tuple[runlog.Checked, runlog.Outcome]:
    """Stops a job, checks the edited code, and lets that code continue."""
    run_id = await stage.ask(thread_id=uuid.uuid4().hex)
    points = itertools.count(1)

    async def jitter() -> None:
        for _ in range(chance.randrange(5)):
            await asyncio.sleep(0)

    async def stops() -> None:
        if next(points) == stop_at:
            recording.cancel()
            await asyncio.Event().wait()
        await jitter()

    recording = asyncio.create_task(stage.log.record(partial(old.agent, stops), run_id=run_id))
    await asyncio.wait([recording])
    checked = await stage.log.check(partial(new.agent, jitter), prefix=run_id)
    assert checked.checked == 1
    return checked, await stage.log.record(partial(new.agent, jitter), run_id=run_id, wait=60)


def judge(edit: str, job: Job, checked: runlog.Checked, outcome: runlog.Outcome) -> str:
    """Checks the laws, and returns what has happened."""
    keeps_order = edit in ("no edit", "a reworded prompt")
    if keeps_order or not job.shares_names:
        assert not checked.reordered
    if keeps_order or (not job.shares_names and edit in ("more concurrency", "a parallel loop")):
        assert not checked.diverged
    is_unseen = job.shares_names and edit == "reordered items"  # the manual says so
    if outcome.error:
        assert outcome.error.code == "steps_diverged"
        if checked.diverged:
            return "check has found the divergence"
        assert re.search("step publish.*The prompt has changed", outcome.error.detail)
        assert edit == "a reworded prompt" or is_unseen or checked.reordered
        return "a step has diverged"
    assert not checked.diverged
    assert len(outcome.result) == job.steps
    if all(item == got for item, got in outcome.result):
        return "each item has its result"
    assert checked.reordered or is_unseen
    return "a swap is unseen" if is_unseen else "check has found the swap"


@pytest.mark.usefixtures("warned")
async def test_each_item_gets_its_own_result_or_check_has_said_why_not(stage: Stage) -> None:
    lanes = asyncio.Semaphore(30)

    async def play(seed: int) -> str:
        chance, edit = random.Random(seed), [*EDITS][seed % len(EDITS)]
        job = draw(chance, edit)
        stop_at = chance.randint(1, 2 * job.steps)
        try:
            async with lanes:
                return judge(edit, job, *await deploy(stage, chance, job, EDITS[edit](job), stop_at))
        except Exception as error:
            raise AssertionError(f"seed {seed}, {edit}: {job}") from error

    seen = await asyncio.gather(*map(play, seeds(int(os.environ.get("DEPLOY_SEEDS", "60")))))
    assert {*seen} >= {"each item has its result", "check has found the divergence"}


async def test_a_recursive_loop_that_has_become_parallel_swaps_no_results(stage: Stage) -> None:
    """The old code searches a, ax and ay, and the new code begins with a, b, c."""
    edit, job = "a parallel loop", Job("abc", ["search"], is_recursive=True, limit=1, shares_names=True)
    checked, outcome = await deploy(stage, random.Random(0), job, EDITS[edit](job), stop_at=7)
    assert judge(edit, job, checked, outcome) == "check has found the divergence"
