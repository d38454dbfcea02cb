"""The fixture that most tests use. A stage has one thread, starts and kills hosts for it, and reads its log."""

import asyncio
import inspect
import json
import multiprocessing
import os
import subprocess
import sys
import time
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import host
import ledger
import runlog
from cluster import Cluster

TESTS = Path(__file__).parent
INTERRUPTED = '{"status":"interrupted","reason":"host_lost"}'
TIMED_OUT = '{"status":"interrupted","reason":"timeout"}'
CANCELLED = '{"status":"interrupted","reason":"cancelled"}'
NOT_ANSWERED = '{"status":"interrupted","reason":"not_answered"}'
WARNING = "\nIt may have taken effect all the same: check before making it again."
DAY = 86_400
TWO_INTERRUPTS = json.loads((TESTS / "../../test/two-interrupts.json").read_text())
ANSWERS = [(row["payload"], row["means"]) for row in json.loads((TESTS / "../../test/answers.json").read_text())]

_SLOW_IMPORTS = ("agents", "anthropic", "google.adk.runners", "google.genai", "httpx", "langgraph.prebuilt", "openai")


async def until(condition: Callable[[], Any]) -> Any:
    """Returns the first true value of a function, which may be async."""
    deadline = time.monotonic() + 300
    while True:
        value = condition()
        if value := await value if inspect.isawaitable(value) else value:
            return value
        assert time.monotonic() < deadline, f"still waiting for {inspect.getsource(condition).strip()}"
        await asyncio.sleep(0.02)


def expire_timeouts() -> None:
    """Lets the timers of a day or more expire now. So a test decides where a timeout meets its agent."""
    loop: Any = asyncio.get_running_loop()
    for timer in [*loop._scheduled]:
        if not timer.cancelled() and timer.when() > loop.time() + DAY / 2:
            timer._run()
            timer.cancel()


async def resist(point: str, until: asyncio.Event) -> None:
    """Notes a point, and ignores all cancels until an event is set."""
    ledger.note(point)
    while not until.is_set():
        with suppress(asyncio.CancelledError):
            await until.wait()


def user_input(text: Any) -> dict[str, Any]:
    return {"messages": [{"id": str(uuid.uuid4()), "role": "user", "content": text}]}


def decisions(approvals: dict[int, dict[str, Any]], run: dict[str, list[int]]) -> dict[str, Any]:
    """Returns the input for a run of TWO_INTERRUPTS. `approvals` comes from `Stage.ask_twice`."""
    changes = {"approves": {}, "denies": {"payload": {"approved": False}}, "cancels": {"status": "cancelled"}}
    return {"resume": [approvals[euros]["resume"][0] | changes[verb] for verb in run for euros in run[verb]]}


def resume_input(interrupt: dict[str, Any], payload: Any) -> dict[str, Any]:
    return {"resume": [{"interruptId": interrupt["id"], "status": "resolved", "payload": payload}]}


class Server(NamedTuple):
    log: runlog.Client
    task: asyncio.Task[None]


class Stage:
    def __init__(self, cluster: Cluster, log: runlog.Client) -> None:
        self.cluster, self.log = cluster, log
        self.thread_id = f"test:{uuid.uuid4()}"
        self.processes: list[subprocess.Popen[str]] = []

    async def ask(self, input: str | dict[str, Any] = "Hello", **options: Any) -> str:
        options.setdefault("thread_id", self.thread_id)
        return await self.log.ask(user_input(input) if isinstance(input, str) else input, **options)

    async def status(self, run_id: str) -> str:
        """Returns the status with which a run ends."""

        async def ended() -> str | None:
            run = await self.log.run(run_id)
            return run["status"] if run["ended"] else None

        return await until(ended)

    @asynccontextmanager
    async def serving(
        self, agent: Any, /, urls: Any = None, lease: float = 600, **options: Any
    ) -> AsyncIterator[Server]:
        """Serves the threads of this test with a new client in this process."""
        async with runlog.Client(urls or self.cluster.urls, lease=lease) as log:
            task = asyncio.create_task(log.serve(agent, prefix=self.thread_id, **options))
            try:
                yield Server(log, task)
            finally:
                task.cancel()
                await asyncio.wait([task])

    async def released(self, run_id: str, reason: str) -> dict[str, Any]:
        """Returns what a run waits for, as soon as it does."""

        async def waits() -> Any:
            run = await self.log.run(run_id)
            assert not run["ended"], run
            return run["wait"] if run.get("wait", {}).get("for") == reason else None

        return await until(waits)

    async def served(self, agent: Any, **options: Any) -> Any:
        """Returns what the agent of a new run returns in `serve`."""
        results: dict[str, Any] = {}

        async def noting(run: runlog.Run) -> Any:
            results[run.run_id] = await agent(run)
            return results[run.run_id]

        run_id = await self.ask()
        async with self.serving(noting, **options):
            assert await self.status(run_id) == "completed"
        return results[run_id]

    async def drain_at(self, agent: Any, *points: str) -> None:
        """Serves until the agent has noted some points, and drains. The agent stays at these points until then."""
        with ledger.holding(points) as go_on:
            async with self.serving(agent) as server:
                await until(lambda: set(points) <= set(ledger.entries()))
                draining = asyncio.create_task(server.log.drain(within=600))
                await asyncio.sleep(0)
                go_on.set()
                await asyncio.wait_for(asyncio.gather(draining, server.task), 300)

    async def turn(self, agent: Any, input: str | dict[str, Any] = "Hello", status: str = "completed") -> Any:
        """Creates a run, and executes it in this process."""
        return await self.take(agent, await self.ask(input), status)

    async def take(self, agent: Any, run_id: str, status: str = "completed") -> runlog.Outcome:
        """Takes a run over in this process."""
        outcome = await self.log.record(agent, run_id=run_id, wait=60)
        if outcome.error and outcome.status != status:
            raise outcome.error
        assert outcome.status == status
        return outcome

    async def twice(self, agent: Any, status: str = "completed") -> Any:
        """Runs an agent to its end on two hosts. Both must get the same result, and the second must store nothing."""
        run_id, first = await self.ask(), asyncio.get_running_loop().create_future()

        async def stays(run: runlog.Run) -> None:
            first.set_result(await agent(run))
            await asyncio.Event().wait()

        recording = asyncio.create_task(self.log.record(stays, run_id=run_id))
        await asyncio.wait([first, recording], return_when=asyncio.FIRST_COMPLETED)
        assert first.done(), recording.result().error
        recording.cancel()
        await asyncio.wait([recording])
        before = self.cluster.step_records(run_id)
        outcome = await self.take(agent, run_id, status)
        assert outcome.result == first.result()
        assert self.cluster.step_records(run_id) == before
        return outcome

    async def release_at(self, agent: Any, run_id: str, point: str) -> None:
        """Runs an agent in this process, and gives the run up when the agent has noted a point."""
        before = ledger.entries().count(point)
        recording = asyncio.create_task(self.log.record(agent, run_id=run_id, wait=60))
        await until(lambda: ledger.entries().count(point) > before or recording.done())
        assert not recording.done(), recording.result()
        recording.cancel()
        await asyncio.wait([recording])

    async def stop_at(self, agent: Any, run_id: str, point: str, *, shown: str = "") -> None:
        """Runs an agent in this process, and cancels the run at a point, as soon as its transcript contains a text."""
        before = ledger.entries().count(point)
        with ledger.holding([point]):
            host = asyncio.create_task(self.take(agent, run_id, "cancelled"))
            await until(lambda: ledger.entries().count(point) > before or host.done())
            await until(lambda: shown in str(self.cluster.get(f"/v1/runs/{run_id}/transcript")["messages"]))
            await self.log.cancel(run_id)
            await host

    def spawn(self, agent: Any, run_id: str, **env: str) -> subprocess.Popen[str]:
        """Starts a host process for an agent."""
        env = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "PREFIX": self.thread_id, **env}
        command = [sys.executable, str(TESTS / "host.py"), agent.__module__, agent.__name__, run_id]
        self.processes.append(subprocess.Popen(command + self.cluster.urls, env=env, stdout=subprocess.PIPE, text=True))
        return self.processes[-1]

    async def hang(self, agent: Any, run_id: str, point: str, **env: str) -> subprocess.Popen[str]:
        """Starts a host process, and returns when it hangs at a point."""
        before = ledger.entries().count(point)
        process = self.spawn(agent, run_id, HANG_AT=point, **env)
        await until(lambda: ledger.entries().count(point) > before or process.poll() is not None)
        assert process.poll() is None
        return process

    async def kill_at(self, agent: Any, run_id: str, point: str, *, shown: str = "", **env: str) -> None:
        """Kills a host process at a point, as soon as the run's transcript contains a text."""
        async with self._hanging(agent, run_id, point, env):
            await until(lambda: shown in str(self.cluster.get(f"/v1/runs/{run_id}/transcript")["messages"]))

    @asynccontextmanager
    async def _hanging(self, agent: Any, run_id: str, point: str, env: dict[str, str]) -> AsyncIterator[None]:
        # A framework takes seconds to import, so these hosts are forks of a process that has imported it.
        forks = multiprocessing.get_context("forkserver")
        of_sentry = [name for name in sys.modules if name.rpartition(".")[0] == "sentry_sdk.integrations"]
        forks.set_forkserver_preload([name for name in _SLOW_IMPORTS if name in sys.modules] + of_sentry)
        arguments = [agent.__module__, agent.__name__, run_id, *self.cluster.urls]
        process = forks.Process(target=host.main, args=(arguments, {**os.environ, **env, "HANG_AT": point}))
        before = ledger.entries().count(point)
        process.start()
        try:
            await until(lambda: ledger.entries().count(point) > before or not process.is_alive())
            assert process.is_alive()
            yield
        finally:
            process.kill()
            process.join()

    async def lose(self, run_id: str) -> None:
        """Ends the takeover window of a run that had one host."""
        self.cluster.http.delete(f"/v1/runs/{run_id}/lease?takeoverMs=0", headers={"Run-Epoch": "1"}).raise_for_status()
        await until(lambda: self.cluster.get(f"/v1/runs/{run_id}")["status"] == "lost")

    async def events(self, run_id: str, type: str = "") -> list[dict[str, Any]]:
        return [event async for _, event in self.log.tail(run_id, live=False) if event["type"].startswith(type)]

    async def messages(self, role: str | None = None) -> list[dict[str, Any]]:
        found = (await self.log.thread(self.thread_id))["messages"]
        return [message for message in found if role in (None, message["role"])]

    async def contents(self, role: str | None = None) -> list[Any]:
        return [message.get("content") for message in await self.messages(role)]

    async def roles(self) -> list[str]:
        return [message["role"] for message in await self.messages()]

    async def interrupts(self) -> list[dict[str, Any]]:
        found = (await self.log.thread(self.thread_id))["interrupts"]
        return [one["interrupt"] for one in found if one["status"] == "pending"]

    async def as_shown(self, input: dict[str, Any]) -> dict[str, Any]:
        """Lets each decision of an input name the run that has asked last, as a tab that has just loaded does."""
        askers = {one["interruptId"]: one["runId"] for one in (await self.log.thread(self.thread_id))["interrupts"]}
        resume = [one | {"metadata": {"runlog.askedBy": askers[one["interruptId"]]}} for one in input["resume"]]
        return input | {"resume": resume}

    async def ask_twice(self, agent: Any) -> dict[int, dict[str, Any]]:
        """Raises interrupts for two amounts before anybody decides, and returns the input that approves each."""
        approvals = {}
        for euros in (10, 900):
            await self.turn(agent, str(euros), "waiting")
            asked = (await self.log.thread(self.thread_id))["interrupts"][-1]
            [entry] = resume_input(asked["interrupt"], {"approved": True})["resume"]
            approvals[euros] = {"resume": [entry | {"metadata": {"runlog.askedBy": asked["runId"]}}]}
        return approvals

    async def amounts(self) -> list[int]:
        """Returns the argument `euros` of each call in the transcript."""
        calls = [call for message in await self.messages("assistant") for call in message.get("toolCalls", ())]
        return [json.loads(call["function"]["arguments"])["euros"] for call in calls]

    def close(self) -> None:
        for process in self.processes:
            with process:
                process.kill()
