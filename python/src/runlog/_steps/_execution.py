"""An execution is the work of one host on one run. It holds the state that all steps of that run share."""

import asyncio
import itertools
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from contextvars import copy_context
from typing import Any, TypeVar

from .._api_types import JsonObject
from .._cluster._history import read_branch
from .._cluster._levels import Levels
from .._cluster._nodes import Nodes
from .._errors import RunlogError
from .._events import result_event, step_record
from .._lease._drain_gate import DrainGate
from .._lease._leases import HeldRun
from .._lease._provisional_texts import ProvisionalTexts
from .._lease._run_writer import FirstEvents, RunWriter
from .._records._failures import failed_result, timeout_error, timeout_fields
from .._records._journal import Journal
from .._records._model_instructions import instructions_record
from .._records._replay_order import FatalState
from .._records._unfinished_steps import EarlierStep, StepOrigin
from .._runtime._determinism_warnings import check_interrupts, check_replay
from .._runtime._open_steps import OpenSteps
from .._step import Attempt
from .._tracing import Spans
from .._typed import AnyAgent
from ._scope import Scopes, current_framework
from ._wait import IN_AGENT, Surroundings
from ._wait_requests import WaitRequests
from ._waits import Waits

T = TypeVar("T")


class Execution:
    """Begins attempts and stores their records. `StepCall.finish` decides what a call of a step does."""

    def __init__(
        self, nodes: Nodes, levels: Levels, held_run: HeldRun, writer: RunWriter, journal: Journal, branch: JsonObject
    ) -> None:
        self.nodes, self.held_run, self.writer, self.journal, self.branch = nodes, held_run, writer, journal, branch
        self.levels = levels
        self.view: JsonObject = {"head": held_run.first_run_id}
        """The parameters of a prompt that has the messages of `branch`."""
        self.notes: list[JsonObject] = []
        """What RUN_FINISHED will contain."""
        self.calls = journal.calls
        """For each tool call of the run, whether it has a result."""
        self.begun_calls: set[str] = set()
        """The calls whose tools this host has begun."""
        self.expected_models: set[str] = set()
        """The models that the run has made histories for."""
        self.integrations: dict[object, Any] = {}
        """What an integration keeps for the whole run."""
        self.last_checks: list[Callable[[], None]] = []
        """They run when the agent has returned and its steps have ended. Each can call `fail`."""
        self.result_is_stored = bool(held_run.run.get("callerRunId"))
        """Whether the log gets what the agent returns."""
        self.owes_graph = journal.has_graph
        """Whether the run has the records of a graph, and the agent has not come to their end yet."""
        self.skips_graph = False
        """Whether a check cannot compare that graph: a new step comes before it, or `invoke` does not run it."""
        self.declared: AnyAgent | None = None
        """The TypedAgent that the run is served for."""
        self.fatal = FatalState()
        self.scopes = Scopes(held_run, writer, journal, self.fatal)
        self.scopes.agent.on_replayed = self._check_replay
        self.open_steps = OpenSteps(held_run)
        self.provisional = ProvisionalTexts(writer)
        self.gate = DrainGate(held_run)
        self.requests = WaitRequests(nodes, levels, held_run)
        self.waits = Waits(self.requests, held_run, self.gate, replayed_steps=len(journal.begun))
        self.spans = Spans(held_run.run_id, held_run.epoch, held_run.metadata)
        self.inbox_lock = asyncio.Lock()
        self.racers: set[asyncio.Task[Any]] = set()
        """The tasks that races have started. They end with the run."""
        self.callers: dict[str, tuple[asyncio.Future[Any], ...]] = {}
        """For each open step, its task and the branches of races around it. A step that has lost a race is left out."""
        self._stand_ins: list[tuple[object, Callable[[], Any]]] = []
        self._message_numbers = itertools.count(1)
        self._has_named_host = False

    def shared(self, make: Callable[["Execution"], T]) -> T:
        """Returns the one object of a class that this run has."""
        instance: T = self.integrations.get(make) or self.integrations.setdefault(make, make(self))
        return instance

    def next_message_id(self) -> str:
        """Returns an id that no other host uses."""
        return f"{self.held_run.run_id}-{self.held_run.epoch}-{next(self._message_numbers)}"

    def new_attempt(self, name: str) -> Attempt:
        """Returns the next attempt at a step. The caller stores its begin."""
        self.scopes.leave_to_framework(name)
        self.journal.begun[name] += 1
        attempt = Attempt(self.writer, name, self.origin_of(name), self.journal.begun[name], self.next_message_id())
        attempt.run_usage = self.journal.usage
        attempt.span = self.spans.of_attempt(name)
        attempt.outer = self.scopes.attempt()
        attempt.framework_scope = current_framework.get().scope()
        return attempt

    def origin_of(self, name: str) -> StepOrigin:
        """Returns the run and the name with which a step first began."""
        return self.journal.earlier.origin_of(name) or StepOrigin(self.held_run.first_run_id, name)

    def with_host(self, begin: JsonObject) -> JsonObject:
        """Returns a `begin` as it is stored. The first one of this host has its name."""
        if self._has_named_host:
            return begin
        self._has_named_host = True
        return begin | {"host": self.held_run.holder}

    async def begin(self, record: JsonObject, call_id: str | None, *, may_defer: bool) -> None:
        """Stores the `begin` of an attempt. It waits for that only if a later host or run must know of the attempt.

        In a run that resumes an interrupt, it always waits. The `begin` gives the step its key if the interrupt is
        resumed again, and limits what that run may do.
        """
        if call_id:
            self.begun_calls.add(call_id)
        concerns_other_runs = self.journal.has_decisions or (call_id is not None and call_id not in self.calls)
        if may_defer and not concerns_other_runs and self.held_run.is_lease_fresh and not self.held_run.has_stopped:
            self.writer.defer(step_record(self.with_host(record)))
        else:
            await self.commit([], self.with_host(record))

    def store_instructions(self, step: str, request: JsonObject) -> None:
        """Stores the instructions in a model request, after the `begin` of its step. Any thread may call this."""
        self.writer.defer(instructions_record(step, request, self.journal.instruction_digests))

    async def retire(self, attempt: Attempt, time_left: float | None) -> None:
        """Ends a failed attempt. The next one uses the same names, so no step inside it may be in progress."""
        attempt.is_superseded = True
        self.waits.recheck()
        limit = None if time_left is None else self.held_run.call_later(time_left, self.open_steps.cut_off, attempt)
        try:
            await self.open_steps.wait_until(lambda: not self.waits.has_steps_inside(attempt.name))
        finally:
            if limit:
                limit.cancel()
        gone = {id(note) for note in attempt.notes}  # a new host would not have them
        for notes in (self.notes, *(outer.notes for outer in self.scopes.enclosing())):
            notes[:] = [note for note in notes if id(note) not in gone]

    def surroundings(self) -> Surroundings:
        """Returns where the caller is."""
        if self.scopes.is_in_agent():
            return IN_AGENT
        framework, context = current_framework.get(), copy_context()
        parts = [part for part in self.gate.steps if not isinstance(part, Attempt) and framework.encloses(part)]
        return Surroundings([*self.scopes.enclosing()], parts, lambda: context.run(framework.can_release))

    def return_as(self, result: object, value: Callable[[], Any]) -> None:
        """If the agent returns `result`, which is not JSON, its caller gets `value`."""
        if self.result_is_stored:
            self._stand_ins.append((result, value))

    def for_caller(self, result: object) -> Any:
        """Returns what the caller of this run gets for the result of its agent."""
        return next((value() for original, value in self._stand_ins if original is result), result)

    async def admit(self, cut_off: Callable[[], bool] | None = None) -> None:
        """Returns if a step may begin. During a drain, only a step that a running step needs may do so."""
        if self.held_run.is_read_only:
            self.skips_graph = True
            await asyncio.wait([self.held_run.stopped])
            raise asyncio.CancelledError
        await self.waits.counted.wait()
        if not self.held_run.draining or self.gate.steps.intersection(self.scopes.enclosing()):
            return
        give_up = cut_off or current_framework.get().cut_off
        if give_up():
            await self.gate.hold_back()

    async def end_check(self) -> None:
        """In a check, stops the agent before it continues a graph, unless the records of further steps follow."""
        if self.held_run.is_read_only and not self.scopes.agent.behind:
            await self.admit()

    async def read_branch_runs(self) -> None:
        """Adds the fields about runs to `branch`. The response to a claim can lack them."""
        if "runIds" not in self.branch:
            runs = await read_branch(
                self.nodes, self.held_run.run_id, messages=0, retry_timeout=self.held_run.retry_timeout
            )
            self.branch = runs | self.branch

    def add_note(self, note: JsonObject) -> None:
        """Adds to RUN_FINISHED. A new host skips finished steps, so the enclosing steps record the note."""
        if (outer := self.scopes.attempt()) and outer.is_cut_off:
            return
        self.notes.append(note)
        for attempt in self.scopes.enclosing():
            attempt.notes.append(note)

    async def commit(
        self, events: Sequence[JsonObject], record: JsonObject | None = None, first: FirstEvents | None = None
    ) -> None:
        """Stores events and a step record in one append."""
        try:
            await self.writer.commit([*events, step_record(record)] if record else events, first)
        except asyncio.CancelledError:
            if not self.held_run.has_stopped:  # the append goes on
                self.journal.add_events(events)
            raise
        self.journal.add_events(events)
        self.provisional.forget_withdrawn(events)

    async def store_failure(self, events: list[JsonObject], record: JsonObject, call_id: str | None) -> None:
        """Stores the record of a failed or interrupted step. A tool call gets a result, unless it has one."""
        if call_id and not self.calls.get(call_id):
            mark = "failed" if "error" in record else "interrupted"
            events = [*events, result_event(call_id, failed_result(record), {mark: True})]
        await self.commit(events, record)

    async def store_timeout(self, attempt: Attempt, call_id: str | None, *, repeat: bool) -> None:
        """Stores the failure of a tool that was cancelled because a timeout has ended its framework's loop."""
        took = attempt.measures()["tookMs"]
        fields = timeout_fields(timeout_error(attempt.name, took / 1000), repeat=repeat)
        await self.store_failure([], {"step": attempt.name, **fields, "tookMs": took}, call_id)

    async def publish_earlier_results(self) -> None:
        """Gives readers and the agent the results that earlier runs have got for the calls of this branch."""
        has_decisions = self.journal.has_decisions
        # A call has one result in a run. A graph may run its tool again after a new decision, so its results wait.
        await self._publish_results(
            [tool for tool in self.journal.earlier.tools if not (has_decisions and tool.is_of_graph)]
        )
        self.journal.earlier.add_results(self.branch["messages"])

    def fail(self, error: RunlogError) -> RunlogError:
        """Makes the run fail, also if the agent catches the returned error. The enclosing steps get no result."""
        for attempt in self.scopes.enclosing():
            attempt.fails_run = True
        return self.fatal.fail(error)

    async def finish(self, *, returned: bool) -> None:
        """Waits for all steps, and then allows no more. An agent that has returned must repeat all recorded calls."""
        self.scopes.agent_has_raised = not returned
        self.waits.end_agent(returned=returned)
        if returned:
            with suppress(RunlogError):  # the run fails with that error anyway
                await self.scopes.agent.caught_up()
        await self.open_steps.finish()
        if returned:
            for check in self.last_checks:
                check()
        check_interrupts(self.notes, self.calls, self.branch["messages"])
        await self._publish_results([tool for tool in self.journal.earlier.tools if tool.original_id not in self.calls])

    async def _publish_results(self, tools: Sequence[EarlierStep]) -> None:
        for tool in tools:
            if tool.result and tool.result["toolCallId"] not in self.calls:
                await self.commit([tool.result])

    def _check_replay(self) -> None:
        if not self.held_run.is_read_only and not self.held_run.probe.is_test:
            check_replay(self.held_run.run_id, len(self.journal.begun), time.monotonic() - self.journal.first_read_at)
