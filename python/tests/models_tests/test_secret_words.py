"""Two tenants and a caller outside runs share what a process has. No word of one may reach the log of another."""

import asyncio
import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import anyio
import fastapi
import httpx
import pytest
from fastapi.concurrency import run_in_threadpool
from loops import in_each_loop, play
from workers import Workers

import runlog
from callers_scope import CallersTransport
from cluster import Cluster
from runlog.models import bind_to_run, durable_tool, transport_for
from stage import DAY, Stage

URL = "http://127.0.0.1/v1/chat/completions"
TENANTS, OUTSIDER = ("walrus", "quince"), "zeppelin"


def body_of(text: str) -> dict[str, Any]:
    return {"model": "m", "messages": [{"role": "user", "content": text}]}


def text_of(response: httpx.Response) -> str:
    return response.raise_for_status().json()["choices"][0]["message"]["content"]


class Connection(asyncio.Protocol):
    """Opens at its first use. It begins a job when a byte arrives, and so in the context of its first user."""

    def __init__(self) -> None:
        self._lock, self._transport = asyncio.Lock(), None

    async def call(self, job: Any) -> Any:
        loop = asyncio.get_running_loop()
        async with self._lock:
            if not self._transport:
                self._peer, own = socket.socketpair()
                self._transport, _ = await loop.create_connection(lambda: self, sock=own)
            self._job, self._begun = job, loop.create_future()
            self._peer.send(b".")
            return await (await self._begun)

    def data_received(self, _: bytes) -> None:
        self._begun.set_result(asyncio.ensure_future(self._job()))

    def close(self) -> None:
        self._transport.close()
        self._peer.close()


class Process:
    """What all users share."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.provider = httpx.MockTransport(self._echo)
        self.shared = httpx.Client(transport=CallersTransport(self.provider))
        self.workers, self.pool, self.connection = Workers(), ThreadPoolExecutor(1), Connection()
        self.app = fastapi.FastAPI()
        self.app.get("/say")(self.say)

    def say(self, text: str) -> str:
        return text_of(self.shared.post(URL, json=body_of(text)))

    async def use_pools(self, word: str) -> None:
        """A job in a pool finds the run or the step of its caller."""
        assert await asyncio.wrap_future(self.pool.submit(self.say, f"{word} pool")) == f"{word} pool"
        assert await asyncio.to_thread(self.say, f"{word} asyncio") == f"{word} asyncio"
        assert await run_in_threadpool(self.say, f"{word} anyio") == f"{word} anyio"
        async with httpx.AsyncClient(transport=httpx.ASGITransport(self.app), base_url="http://127.0.0.1") as web:
            assert (await web.get("/say", params={"text": f"{word} route"})).json() == f"{word} route"

    async def use_queues(self, word: str, place: runlog.Run | runlog.Step | None) -> None:
        def transport() -> Any:  # it is created inside the queue
            return transport_for(place, self.provider) if place else self.provider

        async def ask(text: str) -> str:
            return text_of(await httpx.AsyncClient(transport=transport()).post(URL, json=body_of(text)))

        def ask_blocking(text: str) -> str:
            return text_of(httpx.Client(transport=transport()).post(URL, json=body_of(text)))

        @durable_tool
        async def look(text: str) -> str:
            own = httpx.AsyncClient(transport=transport_for(runlog.current_step(), self.provider))
            return text_of(await self.connection.call(lambda: own.post(URL, json=body_of(text))))

        assert await self.workers.in_task(lambda: ask(f"{word} limiter")) == f"{word} limiter"
        assert await self.workers.in_thread(lambda: ask_blocking(f"{word} thread")) == f"{word} thread"
        assert await self.connection.call(lambda: ask(f"{word} connection")) == f"{word} connection"
        if place:
            assert await self.workers.in_task(lambda: bind_to_run(look, place)(f"{word} tool")) == f"{word} tool"

    async def use(self, word: str, place: runlog.Run | runlog.Step | None = None) -> None:
        await self.use_pools(word)
        await self.use_queues(word, place)

    def close(self) -> None:
        self.workers.close()
        self.pool.shutdown()
        self.connection.close()

    def _echo(self, request: httpx.Request) -> httpx.Response:
        self.asked.append(text := json.loads(request.content)["messages"][0]["content"])
        choice = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": text}}
        return httpx.Response(200, json={"choices": [choice]})


@in_each_loop
@pytest.mark.parametrize("first", ["tenant", "outsider"])
def test_no_word_reaches_another_log(cluster: Cluster, new_loop: Any, first: str) -> None:
    async def scene(stage: Stage) -> None:
        process, barrier = Process(), asyncio.Barrier(3)

        async def agent(run: runlog.Run) -> None:
            word = run.messages[0]["content"]

            async def inside(step: runlog.Step) -> None:
                await process.use(f"{word} inside", step)
                await barrier.wait()
                await barrier.wait()

            await run.step("inside", inside)
            await process.use(f"{word} before", run)
            await run.inbox("wake", wait=DAY)
            await process.use(f"{word} after", run)

        if first == "outsider":
            await process.use(f"{OUTSIDER} first")
        runs = {word: await stage.ask(word, thread_id=f"{stage.thread_id}:{word}") for word in TENANTS}
        async with stage.serving(agent, idle=DAY):
            await asyncio.wait_for(barrier.wait(), 60)
            await process.use(f"{OUTSIDER} during")
            await barrier.wait()
            for word, run_id in runs.items():
                await stage.released(run_id, "message")
                await stage.ask("Go on", thread_id=f"{stage.thread_id}:{word}", on_busy="enqueue")
            assert [await stage.status(run_id) for run_id in runs.values()] == ["completed"] * 2
            await process.use(f"{OUTSIDER} last")
        process.close()

        assert len(process.asked) == len({*process.asked})
        for word, run_id in runs.items():
            stored = str([await stage.events(run_id), cluster.step_records(run_id)])
            assert {one for one in (*TENANTS, OUTSIDER) if one in stored} == {word}
            assert [text for text in process.asked if word in text and text not in stored] == []

    play(cluster, new_loop, scene)


@in_each_loop
def test_tasks_and_threads_outside_runs_are_unchanged(cluster: Cluster, new_loop: Any) -> None:
    async def observe() -> list[Any]:
        seen: list[Any] = []

        async def child() -> None:
            seen.append("child")

        async with anyio.create_task_group() as group:
            group.start_soon(child)
            seen.append("parent")
        task = asyncio.create_task(child())
        seen.append(type(task.cancel))
        await task
        return [*seen, await asyncio.to_thread(lambda: threading.current_thread().name.partition("_")[0])]

    async def scene(stage: Stage) -> None:
        before = await observe()
        await stage.turn(lambda _: observe())
        assert await observe() == before

    play(cluster, new_loop, scene)
