"""Programs as people write them in Python. ../endings/habits.js and ../waits/inboxes.js say what they must do."""

import argparse
import asyncio
import contextlib
import itertools
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from suite import Json, ask, ask_blocking, tell

import runlog

HOUR = 3600


class Probe:
    """Shows the test what a program does."""

    def __init__(self, job: int, run: runlog.Run) -> None:
        self._job, self._run = job, run

    async def effect(self, label: str) -> str:
        """Is a step that waits at its gate, and returns its label."""

        async def work(step: runlog.Step) -> str:
            await ask(self._job, "began", label=label, key=step.key, attempt=step.attempt)
            await ask(self._job, "gate", label=label)
            return label

        return str(await self._run.step(label, work))

    async def blocking_effect(self, label: str) -> str:
        """Is such a step with a synchronous function."""

        def work(step: runlog.Step) -> str:
            ask_blocking(self._job, "began", label=label, key=step.key, attempt=step.attempt)
            ask_blocking(self._job, "gate", label=label)
            return label

        return str(await self._run.step(label, work))

    async def order(self) -> str:
        """Is the program without any habit."""
        await self.effect("work")
        return await self.finish()

    async def finish(self) -> str:
        """Waits for a message, and has the last effect."""
        await self._run.inbox("message", wait=HOUR)
        return await self.effect("last")

    async def expect_failure(self, step: Awaitable[Any]) -> None:
        """Awaits a step that must fail."""
        with contextlib.suppress(runlog.StepFailed):
            await step
            self.note("no failure")

    def note(self, label: str) -> None:
        """Tells that the program has come to this point."""
        tell(self._job, "note", label=label)

    def heard(self, inputs: list[Json]) -> None:
        """Notes the messages that an inbox has returned."""
        for each in inputs:
            self.note(each["messages"][0]["content"])


Native = Callable[[runlog.Run, Probe], Awaitable[Any]]
natives: dict[str, Native] = {}


def _native(name: str) -> Callable[[Native], Native]:
    return lambda program: natives.setdefault(name, program)


@_native("catches all errors in a loop")
async def _loops(_: runlog.Run, probe: Probe) -> Any:
    for errors in itertools.count(1):
        try:
            return await probe.order()
        except BaseException:
            if errors == 1000:
                probe.note("spins")


@_native("catches all errors, and refunds")
async def _refunds(_: runlog.Run, probe: Probe) -> str:
    try:
        return await probe.order()
    except BaseException:
        with contextlib.suppress(BaseException):
            await probe.effect("refund")
        return "refunded"


@_native("gives up at any error")
async def _gives_up(_: runlog.Run, probe: Probe) -> str:
    try:
        return await probe.order()
    except BaseException:
        sys.exit(1)


@_native("awaits late")
async def _awaits_late(run: runlog.Run, probe: Probe) -> str:
    async def deliver() -> None:
        await probe.effect("other")
        await run.sleep("delivery", 7)

    ordered, delivered = asyncio.create_task(probe.order()), asyncio.create_task(deliver())
    result = await ordered
    await delivered
    return result


@_native("awaits a failure late")
async def _awaits_failure_late(run: runlog.Run, probe: Probe) -> str:
    async def check() -> None:
        await run.step("other", lambda _: 1 // 0)

    ordered, checked = asyncio.create_task(probe.order()), asyncio.create_task(check())
    result = await ordered
    await probe.expect_failure(checked)
    return result


@_native("nests finally")
async def _nests_finally(_: runlog.Run, probe: Probe) -> str:
    try:
        try:
            return await probe.order()
        finally:
            probe.note("inner finally")
            await probe.effect("close")
    finally:
        probe.note("outer finally")
        await probe.effect("unlock")


@_native("uses threads")
async def _uses_threads(run: runlog.Run, probe: Probe) -> str:
    def both(_: runlog.Step) -> list[str]:
        with ThreadPoolExecutor(2) as pool:
            return list(pool.map(lambda label: asyncio.run(probe.effect(label)), ["other", "work"]))

    await run.step("both", both)
    return await probe.finish()


async def _exit(_: object = None) -> None:
    sys.exit(1)


@_native("exits in a step")
async def _exits_in_step(run: runlog.Run, probe: Probe) -> str:
    await probe.expect_failure(run.step("parse", lambda _: argparse.ArgumentParser().parse_args(["--unknown"])))
    await probe.expect_failure(run.step("exit", _exit))
    return await probe.order()


@_native("exits in a task of a step")
async def _exits_in_task(run: runlog.Run, probe: Probe) -> str:
    async def gather(_: runlog.Step) -> None:
        await asyncio.gather(_exit(), asyncio.sleep(0))

    await probe.expect_failure(run.step("gather", gather))
    return await probe.order()


@_native("exits outside steps")
async def _exits_outside(_: runlog.Run, probe: Probe) -> None:
    await probe.order()
    sys.exit()


class _Panic(BaseException):
    """Libraries in Rust raise such a class."""

    def __str__(self) -> str:
        raise ValueError("no text")


@_native("panics in a step")
async def _panics_in_step(run: runlog.Run, probe: Probe) -> str:
    def recurse(step: runlog.Step) -> None:
        recurse(step)

    async def panic(_: runlog.Step) -> None:
        raise _Panic

    async def await_cancelled(_: runlog.Step) -> None:
        task = asyncio.create_task(asyncio.sleep(HOUR))
        task.cancel()
        await task

    await probe.expect_failure(run.step("recurse", recurse))
    await probe.expect_failure(run.step("stop", lambda _: next(iter(()))))
    await probe.expect_failure(run.step("panic", panic))
    await probe.expect_failure(run.step("await cancelled", await_cancelled))
    return await probe.order()


@_native("panics outside steps")
async def _panics_outside(_: runlog.Run, probe: Probe) -> None:
    await probe.order()
    raise _Panic


@_native("hangs in a step")
async def _hangs(_: runlog.Run, probe: Probe) -> str:
    await probe.blocking_effect("work")
    return await probe.finish()


@_native("hangs in a step with a timeout")
async def _hangs_with_timeout(run: runlog.Run, probe: Probe) -> str:
    await probe.expect_failure(run.step("hang", lambda _: threading.Event().wait(), timeout=0.05))
    return await probe.order()


@_native("hangs after any error")
async def _hangs_after_error(_: runlog.Run, probe: Probe) -> Any:
    try:
        return await probe.order()
    except BaseException:
        await asyncio.sleep(HOUR)


async def _race(run: runlog.Run) -> asyncio.Future[list[Json]]:
    inputs = asyncio.ensure_future(run.inbox("message", wait=HOUR))
    racers: list[asyncio.Future[Any]] = [inputs, asyncio.ensure_future(run.sleep("deadline", 0.05))]
    await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
    return inputs


@_native("an inbox loses a race")
async def _inbox_loses(run: runlog.Run, probe: Probe) -> None:
    if (inputs := await _race(run)).done():
        probe.heard(inputs.result())
    await probe.effect("work")
    await probe.effect("last")


@_native("an inbox loses a race, and is awaited again")
async def _inbox_is_awaited_again(run: runlog.Run, probe: Probe) -> None:
    inputs = await _race(run)
    await probe.effect("work")
    probe.heard(await inputs)


@_native("an inbox listens beside steps")
async def _inbox_listens(run: runlog.Run, probe: Probe) -> None:
    async def listen() -> None:
        probe.heard(await run.inbox("message", wait=HOUR))

    listener = asyncio.create_task(listen())
    await probe.effect("other")
    await probe.effect("work")
    await listener
