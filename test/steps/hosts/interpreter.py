"""Performs the programs of ../program.js in Python."""

import asyncio
import contextlib
import functools
import sys
import time
from collections.abc import Awaitable
from datetime import UTC, datetime, timedelta
from typing import Any, NoReturn

from natives import Probe, natives
from suite import Json, ask, ask_deaf, tell

import runlog
from runlog.models import history_for


class Refusal(Exception):
    """An error with a code and a status. Its constructor needs more than the message."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.code, self.status = code, 402


def _timeout(it: Json) -> Json:
    return {"timeout": it["timeoutMs"] / 1000} if "timeoutMs" in it else {}


def _options(it: Json) -> Json:
    options: Json = {"repeat": not it.get("once"), **_timeout(it)}
    if retry := it.get("retry"):
        options["retry"] = {"attempts": retry["attempts"], "delay": retry.get("delayMs", 1000) / 1000}
        if "unless" in retry:
            options["retry"]["when"] = lambda error: getattr(error, "code", None) != retry["unless"]
    return options


def _outcome(error: runlog.StepFailed) -> Json:
    if isinstance(error, runlog.StepInterrupted):
        return _given(interrupted=True, code=error.code)
    refusal = isinstance(error.__cause__, Refusal)
    cause = _given(**{name: getattr(error.cause, name, None) for name in ("name", "message", "code", "status")})
    return _given(error=str(error), code=error.code, runId=error.run_id, cause=cause, refusal=refusal)


def _is_failed_step(error: BaseException) -> bool:
    inside = getattr(error, "exceptions", None)  # of a TaskGroup
    return all(map(_is_failed_step, inside)) if inside else isinstance(error, runlog.StepFailed)


def _given(**members: Any) -> Json:
    return {name: value for name, value in members.items() if value is not None}


def _fail(it: Json, word: str) -> NoReturn:
    if it.get("panics"):
        sys.exit(word)
    if "public" in it:
        raise runlog.PublicError(it["public"], word)
    failure = Refusal(word, it["code"]) if "code" in it else RuntimeError(word)
    vars(failure).update(retry_after_ms=it.get("retryAfterMs"))
    raise failure


def _first_input(run: runlog.Run) -> Json | None:
    with contextlib.suppress(runlog.RunlogError):
        return run.first_input
    return None


async def _quick(it: Json, _: runlog.Step) -> Any:
    return "x" * it["bytes"] if "bytes" in it else it["label"]


class Interpreter:
    """Performs a program in one run."""

    def __init__(self, job: int, run: runlog.Run) -> None:
        self._job, self._run = job, run
        self.result: Any = None
        self._tasks: list[asyncio.Task[None]] = []  # the event loop keeps only weak references

    async def perform(self, program: list[Json]) -> None:
        """Performs instructions one after the other."""
        for it in program:
            await self._do(it)

    async def _do(self, it: Json) -> None:
        job, run = self._job, self._run
        match it["op"]:
            case "step":
                await self._report(it, run.step(it["name"], functools.partial(self._work, it), **_options(it)))
            case "tool":
                await self._report(it, run.tool(it["name"], functools.partial(self._work, it), **_options(it)))
            case "quick":
                await self._report(it, run.step(it["name"], functools.partial(_quick, it), **_options(it)))
            case "nap":
                end = datetime.fromtimestamp(it["until"] / 1000, UTC) if "until" in it else it["ms"] / 1000
                await run.sleep(it["name"], end)
                tell(job, "got", label=it["label"], value=None, at=time.time() * 1000)
            case "inbox":
                tell(job, "got", label=it["label"], value=await run.inbox(it["name"], wait=it.get("waitMs", 0) / 1000))
            case "call":
                child = _given(agent=it.get("agent"), limit=it.get("limit"), **_timeout(it))
                await self._report(it, run.call(it["name"], it["input"], **child))
            case "defer":
                child = _given(agent=it.get("agent"), limit=it.get("limit"), on=it.get("on"))
                await self._report(it, run.defer(it["name"], it["input"], **child))
            case "usage":
                await self._report(it, run.usage(it["name"]))
            case "return":
                self.result = "x" * it["bytes"] if "bytes" in it else it["value"]
            case "native":
                self.result = await natives[it["name"]](run, Probe(job, run))
            case "pause":
                await ask(job, "gate", label=it["label"])
            case "sleep":
                await asyncio.sleep(it["ms"] / 1000)
            case "parallel":
                await self._parallel(it)
            case "race":
                await self._follow(it, await self._race(it), 1)
            case "changed":
                await self._follow(it, 0 if await run.changed(it["name"]) else 1, 0)
            case "ignore":
                with contextlib.suppress(Exception):
                    await self.perform(it["inner"])
            case "try":
                await self._try(it)
            case "prompt":
                tell(job, "history", **await history_for(run, "openai"))
            case "history":
                tell(job, "history", messages=run.messages)
            case "approved":
                interrupts = (await run.history())["interrupts"]
                tell(job, "got", label="approved", value=[one["toolCall"] for one in interrupts if "toolCall" in one])
            case "inputs":
                tell(job, "got", label="inputs", value=[run.input, _first_input(run)])
            case "fail":
                _fail(it, "the program fails")

    async def _report(self, it: Json, step: Awaitable[Any]) -> None:
        try:
            value = await step
        except runlog.StepFailed as error:
            tell(self._job, "got", label=it["label"], **_outcome(error))
            if it.get("uncaught"):
                raise
        else:
            large = isinstance(value, str) and len(value) > 100_000
            tell(self._job, "got", label=it["label"], value={"bytes": len(value)} if large else value)

    async def _work(self, it: Json, step: runlog.Step) -> Json | str:
        label, asking = it["label"], ask_deaf if it.get("deaf") else ask
        word = await asking(self._job, "began", label=label, key=step.key, attempt=step.attempt)
        self._write(it, step, word)
        await self.perform(it.get("inner", []))
        verdict = await asking(self._job, "gate", label=label)
        try:
            if it.get("speaks"):
                step.text(".")
        finally:
            if it.get("deaf"):
                tell(self._job, "note", label=label)
        if it.get("fails") or verdict == "fail":
            _fail(it, word)
        return {"word": word} if it.get("json") else word

    def _write(self, it: Json, step: runlog.Step, word: str) -> None:
        if "tokens" in it:
            counts = {"inputTokens": it["tokens"], "outputTokens": 1, "cachedInputTokens": 2}
            step.usage({"provider": "p", "model": "m", **counts})
        for length in it.get("progress", ()):
            step.progress("data-progress", "x" * length)
        if it.get("speaks"):
            step.text(word)
        for call_id in it.get("calls", ()):
            step.tool_call(call_id, "f", {"word": word})
        step.emit({"type": "CUSTOM", "name": it["label"], "value": word})
        if it.get("asks"):
            end = datetime.now(UTC) + timedelta(milliseconds=it["expiresMs"]) if "expiresMs" in it else None
            self._run.interrupt(
                it["label"], message=word, needs=it.get("needs"), expects=it.get("expects"), expires_at=end
            )

    async def _parallel(self, it: Json) -> None:
        if it.get("cancels"):
            async with asyncio.TaskGroup() as group:
                for branch in it["branches"]:
                    group.create_task(self.perform(branch))
            return
        tasks = [asyncio.create_task(self.perform(branch)) for branch in it["branches"]]
        self._tasks += tasks
        await asyncio.gather(*tasks, return_exceptions=not it.get("eager"))
        for task in tasks:
            task.result()

    async def _race(self, it: Json) -> int:
        if it.get("stored"):
            return (await self._run.race(*(self._do(branch[0]) for branch in it["branches"])))[0]
        racers = [asyncio.create_task(self._do(branch[0])) for branch in it["branches"]]
        self._tasks += racers
        done, _ = await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
        if it["cancels"]:
            await _cancel(racers)
        winner = min(map(racers.index, done))
        racers[winner].result()
        return winner

    async def _follow(self, it: Json, branch: int, start: int) -> None:
        tell(self._job, "chose", label=it["label"], branch=branch)
        await self.perform(it["branches"][branch][start:])

    async def _try(self, it: Json) -> None:
        try:
            await self.perform(it["inner"])
        except Exception as error:
            if not _is_failed_step(error):
                raise
            await self.perform(it["catch"])
            if "public" in it:
                raise runlog.PublicError(it["public"], "the program gives up") from error
            if it.get("wraps"):
                raise RuntimeError("the program fails") from error
            if it.get("rethrows"):
                raise


async def _cancel(tasks: list[asyncio.Task[None]]) -> None:
    if cancelled := [task for task in tasks if task.cancel()]:
        await asyncio.wait(cancelled)
