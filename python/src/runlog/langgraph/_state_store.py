"""Reads the state of a graph from the step records of a branch, and adds to it."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._api_types import JsonObject
from .._cluster._nodes import run_path
from .._decisions import read_decisions
from .._errors import RunlogError
from .._events import step_record, to_bytes
from .._steps._execution import Execution
from ._graph_state import GraphState
from ._hidden_messages import HiddenMessages
from ._human_in_the_loop import approval_for, review_in
from ._message_corrections import Correction, correction_events
from ._record_format import Operation, RecordFormat
from ._resume_values import Decisions, decisions_in
from ._state_lineage import GRAPH_STEP, Chain, RunLink, StateLineage, encoded_operations

_JOINED_EVENTS, _JOINED_BYTES = 500, 1 << 17  # an append has room for these beside the largest record
_MODEL_CALLS = 200  # and for this many outcomes of model calls
# Between the last writes of a step and its checkpoint, LangGraph waits for no I/O. It needs fewer turns of the event
# loop than these. The wait must have a limit, because LangGraph does not say when it makes no checkpoint.
_TURNS_TO_CHECKPOINT = 12


CounterUpdate = list[Any]
"""An entry of a record's `counters`: the invocation, the namespace of a graph, and the counters by their names."""


class Change(NamedTuple):
    """A record of a graph or of a tool, and the operations in it."""

    run_id: str
    record: JsonObject
    operations: list[Operation]


@dataclass
class _Commit:
    """The content of one append."""

    operations: list[Operation]
    events: list[JsonObject]
    record: JsonObject | None
    corrections: Sequence[Correction]
    counters: list[CounterUpdate]
    expects_checkpoint: bool = False
    stored: "asyncio.Task[None]" = field(init=False)

    def __post_init__(self) -> None:
        self._size = sum(len(to_bytes(event)) for event in self.events)

    def join(self, other: "_Commit") -> bool:
        """Adds the next commit if that is possible. A tool has its own record, and a correction reads the run."""
        is_full = len(self.events) + len(other.events) > _JOINED_EVENTS or self._size + other._size > _JOINED_BYTES
        if is_full or self.record or other.record or other.corrections:
            return False
        self.operations += other.operations
        self.events += other.events
        self.counters += other.counters
        self.expects_checkpoint &= other.expects_checkpoint
        self._size += other._size
        return True


class StateStore:
    """The graph's state in one run.

    A text of `RecordFormat` is the `value` of a step record of its own, or the field `graph` of a tool's record.
    """

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.state = GraphState()
        self.history: list[Change] = []
        """What the state is made of. The operation `take_back` removes the changes after a run."""
        self.taken_back: dict[str, list[Change]] = {}
        """Each history before a `take_back`, by its last run. The operation `bring_back` returns to it."""
        self.format = RecordFormat()
        self.with_next: list[Operation] = []
        """Operations that are stored together with the next ones."""
        self.model_calls: list[JsonObject] = []
        """The outcomes of model calls that are stored with the next record. Any thread may add to the list."""
        self.hidden_messages = HiddenMessages()
        self.own_runs = {execution.held_run.run_id}
        """This run, and the failed runs that it retries. The history and the state have them all as this run."""
        self.about_calls: set[str] = set()
        """The interrupts in the run's `resume` that are about tool calls."""
        self.replaced: Decisions = {}
        """The decisions to those that another branch has raised. The graph does not get them."""
        self.invoking = False
        self.run_ids: list[str] = []
        """The runs on which the state builds."""
        self.lineage: StateLineage | None = None
        # The requests of HumanInTheLoopMiddleware, by the ids of their interrupts.
        self._reviews: dict[str, JsonObject] = {}
        self._lock = asyncio.Lock()
        self._waiting: _Commit | None = None  # the newest commit, until its append begins
        self._after: RunLink | None = None
        self._count = 0  # of the texts in this run

    async def load(self) -> None:
        """Reads the branch, if this has not happened yet.

        A run that decides on an interrupt again builds on the run with the last decision, even if that run is in
        another branch.
        """
        async with self._lock:
            if self.lineage:
                return
            lineage = await StateLineage.read(self.execution)
            if self.execution.journal.has_decisions:
                await self._read_decisions()
            self.own_runs = lineage.own_runs
            chain = lineage.of_branch()
            self._build(chain)
            may_decide_again = self.own_runs.isdisjoint(chain) and self.decisions()
            if may_decide_again and (other := await lineage.of_sibling_run(chain, self.state.raised_in)):
                self._build(other)
            self.lineage = lineage

    def decisions(self) -> Decisions:
        """Returns the decisions that this run brings for the graph."""
        decisions = decisions_in((self.execution.journal.started or {}).get("input"))
        return {
            id: decision for id, decision in decisions.items() if id in self.state.raised_in and id not in self.replaced
        }

    def resume_values(self) -> Decisions:
        """Returns `decisions` with approvals in the form that the graph reads.

        The run fails if one has no such form.
        """
        try:
            return {
                id: approval_for(id, self._reviews[id], decision) if id in self._reviews else decision
                for id, decision in self.decisions().items()
            }
        except RunlogError as error:
            raise self.execution.fail(error) from None

    def state_before(self, index: int) -> GraphState:
        """Returns the state before a change of the history."""
        state = GraphState()
        for change in self.history[:index]:
            for operation in change.operations:
                state.apply(operation, change.run_id)
        return state

    async def commit(
        self,
        operations: list[Operation],
        events: Sequence[JsonObject] = (),
        record: JsonObject | None = None,
        *,
        corrections: Sequence[Correction] = (),
        counters: Sequence[CounterUpdate] = (),
        expects_checkpoint: bool = False,
    ) -> None:
        """Stores operations in one append with events, and applies them. They become part of `record` if it is given.

        Nodes that finish during an append share the next one. With `expects_checkpoint`, so does a checkpoint that
        follows at once. The append goes on if the caller is cancelled, because the next text can only be read after
        this one.
        """
        commit = _Commit(
            [*self.with_next, *operations], [*events], record, corrections, [*counters], expects_checkpoint
        )
        self.with_next = []
        if not (self._waiting and self._waiting.join(commit)):
            commit.stored = asyncio.create_task(self._commit(commit))
            self._waiting = commit
        await asyncio.shield(self._waiting.stored)

    async def flush(self) -> None:
        """Returns when the earlier commits have ended."""
        await asyncio.sleep(0)  # their tasks wait for the lock
        async with self._lock:
            pass

    async def _read_decisions(self) -> None:
        decisions, _ = await read_decisions(self.execution)
        self._reviews = {one.id: review for one in decisions if (review := review_in(one.interrupt))}
        about_calls = [one for one in decisions if one.call_id or not one.entry or one.id in self._reviews]
        self.about_calls = {one.id for one in about_calls}
        self.replaced = {one.id: one.payload for one in about_calls if not one.is_in_branch}

    async def _commit(self, commit: _Commit) -> None:
        async with self._lock:
            for _ in range(_TURNS_TO_CHECKPOINT):
                if self._waiting is not commit or not commit.expects_checkpoint:
                    break
                await asyncio.sleep(0)
            if self._waiting is commit:
                self._waiting = None
            operations = self.format.split(commit.operations)
            while not self.format.fits():
                # Pieces that do not fit into one record go ahead, in records without operations.
                await self._append(_Commit([], [], None, (), []), self.format.split([]))
            await self._append(commit, operations)

    async def _append(self, commit: _Commit, operations: str) -> None:
        text, run_id = self.format.encode(operations), self.execution.held_run.run_id
        record: JsonObject
        if commit.record:
            record = {**commit.record, "graph": text}
        else:
            record = {"step": f"{GRAPH_STEP}#{self._count + 1}", "value": text}
        optional_fields = {
            "after": self._count == 0 and self._after,
            "counters": commit.counters,
            "withheld": self.hidden_messages.take_unstored(),
        }
        record |= {name: value for name, value in optional_fields.items() if value}

        async def corrections() -> list[JsonObject]:
            branch = await self.execution.nodes.read(
                run_path(run_id, "/transcript"), scope="branch", retry_timeout=self.execution.held_run.retry_timeout
            )
            events = correction_events(commit.corrections, branch["messages"], run_id)
            self.execution.journal.add_events(events)
            return events

        events = [*self._take_model_calls(), *commit.events]
        await self.execution.commit(events, record, corrections if commit.corrections else None)
        self._count += 1
        self._apply(record, run_id)

    def _take_model_calls(self) -> list[JsonObject]:
        events: list[JsonObject] = []
        size = 0
        while self.model_calls and len(events) < _MODEL_CALLS and size < _JOINED_BYTES:
            events.append(step_record(self.model_calls.pop(0)))
            size += len(to_bytes(events[-1]))
        return events

    def _build(self, chain: Chain) -> None:
        """Computes the state from the records of a chain."""
        self.state, self.format, self.run_ids = GraphState(), RecordFormat(), [*chain]
        self.history, self.taken_back = [], {}
        for run_id, records in chain.items():
            for record in records:
                self._apply(record, self.execution.held_run.run_id if run_id in self.own_runs else run_id)
            count = sum(1 for record in records if encoded_operations(record))
            if run_id == self.execution.held_run.run_id:
                self._count = count
            else:
                self._after = [run_id, count]

    def _apply(self, record: JsonObject, run_id: str) -> None:
        """Applies a record. Its first operation can take the history back to a run, or bring an old one back."""
        operations = self.format.decode(text) if (text := encoded_operations(record)) else []
        match operations:
            case [["take_back", last_run], *operations]:
                end = max(index for index, change in enumerate(self.history) if change.run_id == last_run) + 1
                self._replace_history(self.history[:end])
            case [["bring_back", last_run], *operations]:
                self._replace_history(self.taken_back.pop(last_run))
        self.history.append(Change(run_id, record, operations))
        self.hidden_messages.read(record.get("withheld", ()))
        for operation in operations:
            self.state.apply(operation, run_id)

    def _replace_history(self, history: list[Change]) -> None:
        self.taken_back[self.history[-1].run_id], self.history = self.history, history
        self.state = self.state_before(len(history))
