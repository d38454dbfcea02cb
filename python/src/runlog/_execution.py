"""The steps that one host performs in one run."""

import asyncio
import copy
import itertools
import json
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from ._calling import call
from ._errors import RunlogError, StepFailed, StepInterrupted, describe
from ._events import INTERRUPTED, Json, result_event, step_record, to_text
from ._journal import Journal, note_call
from ._leases import Hold
from ._nodes import Nodes
from ._step import Attempt, Step, current_attempt
from ._writer import Writer


@dataclass(frozen=True)
class Framework:
    """How steps behave inside a framework that does not run the agent again from its start."""

    place: Callable[[], str] = str
    """Returns the part of the agent in which the caller runs. Names count only inside that part."""
    pauses: tuple[type[BaseException], ...] = ()
    """The exceptions with which the framework pauses. They are not the result of a step."""


_NO_FRAMEWORK = Framework()
current_framework: ContextVar[Framework] = ContextVar("runlog_framework", default=_NO_FRAMEWORK)


def escape(name: str) -> str:
    """Returns a name without the characters that structure the names of step records."""
    if not isinstance(name, str):
        raise TypeError(f"a name or an id must be a str, not {type(name).__name__}")
    return name.replace("%", "%25").replace("/", "%2F").replace("#", "%23")


class Execution:
    """Performs steps, or returns what an earlier host has recorded for them."""

    def __init__(self, nodes: Nodes, hold: Hold, writer: Writer, journal: Journal, branch: Json) -> None:
        self.nodes, self.hold, self.writer, self.journal, self.branch = nodes, hold, writer, journal, branch
        self.notes: list[Json] = []
        """What RUN_FINISHED will contain."""
        self.calls = journal.calls
        """For each tool call of the run, whether it has a result."""
        self.begun_calls: set[str] = set()
        """The calls whose tools this host has begun."""
        self.tasks: list[asyncio.Task[Any]] = []
        """The tasks that are inside a step."""
        self.integrations: dict[type, Any] = {}
        """What an integration keeps for the whole run."""
        self.over = False
        self._uses: Counter[str] = Counter()
        self._message_numbers = itertools.count(1)
        self._step_ended = asyncio.Event()

    def next_name(self, escaped: str) -> str:
        """Returns the name of the next step record with this name, such as `outer#1/inner#2`."""
        outer = self._current_attempt()
        name = f"{outer.name}/" if outer else ""
        place = current_framework.get().place()
        if place and not (outer and outer.place == place):
            name += f"{escape(place)}#1/"
        name += escaped
        uses = outer.uses if outer else self._uses
        uses[name] += 1
        return f"{name}#{uses[name]}"

    def next_message_id(self) -> str:
        """Returns an id that no other host uses."""
        return f"{self.hold.run_id}-{self.hold.epoch}-{next(self._message_numbers)}"

    def new_attempt(self, name: str) -> Attempt:
        """Returns the next attempt at a step. The caller stores its begin."""
        self.journal.begun[name] += 1
        attempt = Attempt(self.writer, self.hold.run_id, name, self.journal.begun[name], self.next_message_id())
        attempt.outer, attempt.place = self._current_attempt(), current_framework.get().place()
        return attempt

    def note(self, note: Json) -> None:
        """Adds to RUN_FINISHED. A new host skips finished steps, so the enclosing steps record the note."""
        self.notes.append(note)
        attempt = self._current_attempt()
        while attempt:
            attempt.notes.append(note)
            attempt = attempt.outer

    async def commit(self, events: Sequence[Json], record: Json | None = None) -> None:
        """Stores events and a step record in one append."""
        await self.writer.commit([*events, step_record(record)] if record else events)
        for event in events:
            note_call(self.calls, event)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Makes the end of the run wait for the current task, and the stop of the run cancel it."""
        if self.over:
            raise RunlogError("run_ended", f"the agent of run {self.hold.run_id} has returned, so no step can begin")
        task = asyncio.current_task()
        assert task is not None
        self.tasks.append(task)
        try:
            yield
        finally:
            self.tasks.remove(task)
            self._step_ended.set()

    async def finish(self) -> None:
        """Waits for all steps, and then allows no more."""
        await asyncio.sleep(0)  # tasks that the agent has just created begin their steps
        while self.tasks:
            self._step_ended.clear()
            await self._step_ended.wait()
            await asyncio.sleep(0)
        self.over = True

    async def perform(self, name: str, fn: Callable[[Step], Any], repeat: bool, call_id: str | None) -> Any:
        """Returns the result of the next step with an escaped name. With a `call_id`, the step is a tool."""
        if not callable(fn):
            raise TypeError(f"a step needs a function that takes the step, not {type(fn).__name__}")
        name = self.next_name(name)
        with self.running():
            if record := self.journal.finished.get(name):
                for note in record.get("notes") or ():
                    self.note(note)
                return _result_of(record, call_id)
            if self.journal.begun[name] and not repeat:
                record = {"step": name, "interrupted": True}
                await self.store_failure([], record, call_id)
                return _result_of(record, call_id)
            attempt = self.new_attempt(name)
            if call_id:
                self.begun_calls.add(call_id)
            await self.commit([], {"begin": name})
            return await self._attempt(attempt, fn, call_id)

    async def store_failure(self, events: list[Json], record: Json, call_id: str | None) -> None:
        """Stores the record of a failed or interrupted step. A tool call gets a result, unless it has one."""
        if call_id and not self.calls.get(call_id):
            content, mark = (record["error"], "failed") if "error" in record else (INTERRUPTED, "interrupted")
            events = [*events, result_event(call_id, content, {mark: True})]
        await self.commit(events, record)

    def _current_attempt(self) -> Attempt | None:
        attempt = current_attempt.get()
        return attempt if attempt and attempt.writer is self.writer else None  # it can belong to another run

    async def _attempt(self, attempt: Attempt, fn: Callable[[Step], Any], call_id: str | None) -> Any:
        storing = False
        try:
            if call_id and self.calls.get(call_id):  # the log would reject the result after the tool's effect
                raise RunlogError("invalid_event", f"call {call_id} has a result. To try again, use step in the tool")
            with attempt.as_current():
                value = await call(fn, attempt.step)
            text = value if call_id is not None and isinstance(value, str) else to_text(value)
            events = attempt.success_events()
            if call_id is None:
                record = attempt.record(value=json.loads(text))
            else:
                record = attempt.record(result="text" if isinstance(value, str) else "json")
                events.append(result_event(call_id, text, attempt.result_metadata))
            storing = True
            await self.commit(events, record)
        except BaseException as error:
            if isinstance(error, Exception) and not isinstance(error, current_framework.get().pauses):
                record = attempt.record(error=describe(error))
                await self.store_failure(attempt.failure_events(), record, call_id)
                raise StepFailed(record["error"]) from error
            if not storing:  # otherwise the append goes on, and it ends the messages
                attempt.abandon()
            raise
        record["content"] = text
        if attempt.outer:  # a framework can run the outer step again on this host
            self.journal.finished[attempt.name] = record
        return _result_of(record, call_id)


def _result_of(record: Json, call_id: str | None) -> Any:
    if "error" in record:
        raise StepFailed(record["error"])
    if record.get("interrupted"):
        if call_id is None:
            raise StepInterrupted(f"a host died during the step {record['step']}")
        return INTERRUPTED
    if "result" in record:
        return json.loads(record["content"]) if record["result"] == "json" else record["content"]
    return copy.deepcopy(record.get("value"))
