"""Loads the state of a graph from the log, and appends changes to it.

The state is stored as *operations*, such as `["checkpoint", ...]` or `["tool_result", ...]`, in step records. Loading
applies the operations of all runs of the branch in order. A commit appends new operations, and then applies them.

The operations of one record are compressed into one string (see `RecordFormat`). That string is the `value` of a record
named `%graph#N`, or the field `graph` of a tool's record. It can be decoded only after all earlier strings, so appends
happen one at a time. Commits that arrive during an append are batched into the next append.
"""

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

# These limits keep an append below the cluster's maximum, even if it also has the largest possible record.
_MAX_BATCH_EVENTS = 500
_MAX_BATCH_BYTES = 1 << 17
_MAX_MODEL_CALLS_PER_APPEND = 200

# For how many turns of the event loop the last writes of a superstep wait for its checkpoint, to share its append.
# LangGraph does no I/O between the two, and needs fewer turns. It does not say when no checkpoint follows, so the wait
# needs a limit.
_TURNS_TO_CHECKPOINT = 12


CounterUpdate = list[Any]
"""The counters of LangChain's call limit middleware: `[invocation name, graph namespace, {counter name: value}]`."""


class Change(NamedTuple):
    """One entry of the history: a step record, and the decoded operations in it."""

    run_id: str
    record: JsonObject
    operations: list[Operation]


@dataclass
class _Commit:
    """The content of one append."""

    operations: list[Operation] = field(default_factory=list)
    events: list[JsonObject] = field(default_factory=list)
    """The AG-UI events that readers get together with the operations."""
    record: JsonObject | None = None
    """The step record of a tool that carries the operations. Without it, they get a `%graph` record."""
    corrections: Sequence[Correction] = ()
    """Edits of messages that readers have already."""
    counters: list[CounterUpdate] = field(default_factory=list)
    expects_checkpoint: bool = False
    stored: "asyncio.Task[None]" = field(init=False)

    def __post_init__(self) -> None:
        self._size = sum(len(to_bytes(event)) for event in self.events)

    def join(self, other: "_Commit") -> bool:
        """Merges the next commit into this one, and returns whether that was possible.

        A commit with a tool's record is never merged, because an append has one record for its operations. Corrections
        are computed from the stored transcript, so they must wait until the events of this commit are stored.
        """
        is_full = (
            len(self.events) + len(other.events) > _MAX_BATCH_EVENTS or self._size + other._size > _MAX_BATCH_BYTES
        )
        if is_full or self.record or other.record or other.corrections:
            return False
        self.operations += other.operations
        self.events += other.events
        self.counters += other.counters
        self.expects_checkpoint &= other.expects_checkpoint
        self._size += other._size
        return True


class StateStore:
    """The graph's state as one run sees it. All calls of `invoke` and `checkpointer` in the run share one store."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.invoking = False
        """Whether `invoke` is running a graph. A run may invoke only one graph at a time."""

        # The state, and the records from which it was computed.
        self.state = GraphState()
        self.history: list[Change] = []
        """The records that make up the state, the oldest first."""
        self.histories_before_rollback: dict[str, list[Change]] = {}
        """The histories that were rolled back or replaced, by the id of their last run. See `_apply`."""
        self.format = RecordFormat()
        self.hidden_messages = HiddenMessages()
        """The messages of the state that readers have not got, such as drafts."""

        # The runs that have written those records.
        self.lineage: StateLineage | None = None
        """None until `load` has finished."""
        self.run_ids: list[str] = []
        """The runs whose records were loaded, the oldest first."""
        self.own_runs = {execution.held_run.run_id}
        """This run, and the failed runs that it retries. The history attributes all their records to this run."""

        # The interrupts that this run resumes, by their ids.
        self.tool_call_interrupts: set[str] = set()
        """The interrupts that concern a tool call, for example to approve it."""
        self.other_branch_decisions: Decisions = {}
        """The decisions on tool call interrupts that another branch has raised. The graph does not get them."""
        self._reviews: dict[str, JsonObject] = {}  # the review requests of HumanInTheLoopMiddleware

        # What the next append will store.
        self.deferred_operations: list[Operation] = []
        """Operations that need no append of their own. They go in front of the operations of the next commit."""
        self.model_calls: list[JsonObject] = []
        """Step records of finished model calls, with their token usage. Any thread may add to the list."""
        self._open_batch: _Commit | None = None  # the newest commit, until its append begins
        self._lock = asyncio.Lock()  # held during the load and during each append

        # The first record of this run links to the previous run, so that a reader notices a missing run.
        self._previous_run: RunLink | None = None
        self._record_count = 0  # how many records with operations this run has stored

    async def load(self) -> None:
        """Computes the state from the records of the branch. Only the first call does anything.

        An interrupt is open again if the run that resumed it has failed. That run can be in a sibling branch. This run
        then loads the records of that run, because it must know which tools have run there.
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
            has_stored_nothing = self.own_runs.isdisjoint(chain)
            if has_stored_nothing and self.decisions():
                sibling_chain = await lineage.of_sibling_run(chain, self.state.raised_in)
                if sibling_chain:
                    self._build(sibling_chain)
            self.lineage = lineage

    def decisions(self) -> Decisions:
        """Returns the decisions in this run's input that are for interrupts of the graph in this branch."""
        decisions = decisions_in((self.execution.journal.started or {}).get("input"))
        return {
            id: decision
            for id, decision in decisions.items()
            if id in self.state.raised_in and id not in self.other_branch_decisions
        }

    def resume_values(self) -> Decisions:
        """Returns `decisions` with approvals converted to the format of HumanInTheLoopMiddleware.

        The run fails if an approval cannot be converted.
        """
        try:
            return {
                id: approval_for(id, self._reviews[id], decision) if id in self._reviews else decision
                for id, decision in self.decisions().items()
            }
        except RunlogError as error:
            raise self.execution.fail(error) from None

    def state_before(self, index: int) -> GraphState:
        """Computes the state as it was before `history[index]`."""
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
        """Stores operations and events in one append, and applies the operations. `_Commit` explains the arguments.

        With `expects_checkpoint`, the append waits briefly so that the next checkpoint can share it. The append
        continues if the caller is cancelled, because later records could not be decoded without this one.

        A commit takes these steps:

        1. It takes the `deferred_operations` along.
        2. It joins `_open_batch`, the commit that waits for its append, or else becomes the new open batch.
        3. The batch's task (`_commit`) waits for earlier appends, closes the batch, and appends it.
        4. After the append, `_apply` changes the state in memory. Then all callers of the batch return.
        """
        commit = _Commit(
            [*self.deferred_operations, *operations], [*events], record, corrections, [*counters], expects_checkpoint
        )
        self.deferred_operations = []
        # Join the batch that waits for its append, or else open a new one.
        if not (self._open_batch and self._open_batch.join(commit)):
            commit.stored = asyncio.create_task(self._commit(commit))
            self._open_batch = commit
        await asyncio.shield(self._open_batch.stored)

    async def flush(self) -> None:
        """Returns when the earlier commits have ended."""
        await asyncio.sleep(0)  # lets their tasks start, and queue for the lock before this one
        async with self._lock:
            pass

    async def _read_decisions(self) -> None:
        """Looks up the interrupts that this run resumes, and classifies them."""
        decisions, _ = await read_decisions(self.execution)
        self._reviews = {one.id: review for one in decisions if (review := review_in(one.interrupt))}
        # Without an `entry`, the interrupt was not found. It may concern a tool call, so it is treated like one.
        on_tool_calls = [one for one in decisions if one.call_id or not one.entry or one.id in self._reviews]
        self.tool_call_interrupts = {one.id for one in on_tool_calls}
        self.other_branch_decisions = {one.id: one.payload for one in on_tool_calls if not one.is_in_branch}

    async def _commit(self, commit: _Commit) -> None:
        """Waits for the earlier appends and for an expected checkpoint. Then it closes the batch and appends it."""
        async with self._lock:
            for _ in range(_TURNS_TO_CHECKPOINT):
                if self._open_batch is not commit or not commit.expects_checkpoint:
                    break
                await asyncio.sleep(0)
            if self._open_batch is commit:
                self._open_batch = None
            operations = self.format.split(commit.operations)
            while not self.format.fits():
                # The values are too large for one record. Store a part of their bytes first, without operations.
                await self._append(_Commit(), self.format.split([]))
            await self._append(commit, operations)

    async def _append(self, commit: _Commit, operations: str) -> None:
        """Makes one append. `operations` is the JSON that `RecordFormat.split` has returned."""
        encoded = self.format.encode(operations)
        run_id = self.execution.held_run.run_id
        record: JsonObject
        if commit.record:
            record = {**commit.record, "graph": encoded}
        else:
            record = {"step": f"{GRAPH_STEP}#{self._record_count + 1}", "value": encoded}
        optional_fields = {
            "after": self._previous_run if self._record_count == 0 else None,
            "counters": commit.counters,
            "withheld": self.hidden_messages.take_unstored(),  # digests of new hidden messages
        }
        record |= {name: value for name, value in optional_fields.items() if value}

        async def events_for_corrections() -> list[JsonObject]:
            branch = await self.execution.nodes.read(
                run_path(run_id, "/transcript"), scope="branch", retry_timeout=self.execution.held_run.retry_timeout
            )
            events = correction_events(commit.corrections, branch["messages"], run_id)
            self.execution.journal.add_events(events)
            return events

        events = [*self._take_model_calls(), *commit.events]
        await self.execution.commit(events, record, events_for_corrections if commit.corrections else None)
        self._record_count += 1
        self._apply(record, run_id)

    def _take_model_calls(self) -> list[JsonObject]:
        """Removes as many entries from `model_calls` as fit into one append, and returns them as events."""
        events: list[JsonObject] = []
        size = 0
        while self.model_calls and len(events) < _MAX_MODEL_CALLS_PER_APPEND and size < _MAX_BATCH_BYTES:
            events.append(step_record(self.model_calls.pop(0)))
            size += len(to_bytes(events[-1]))
        return events

    def _build(self, chain: Chain) -> None:
        """Resets the state, and applies the records of each run in `chain`."""
        self.state = GraphState()
        self.format = RecordFormat()
        self.run_ids = [*chain]
        self.history = []
        self.histories_before_rollback = {}
        for run_id, records in chain.items():
            for record in records:
                self._apply(record, self.execution.held_run.run_id if run_id in self.own_runs else run_id)
            # The next record continues the numbers of this run's earlier hosts, or links to the last other run.
            count = sum(1 for record in records if encoded_operations(record))
            if run_id == self.execution.held_run.run_id:
                self._record_count = count
            else:
                self._previous_run = [run_id, count]

    def _apply(self, record: JsonObject, run_id: str) -> None:
        """Adds a stored record to the history, and applies its operations to the state.

        Two operations change the history itself. They are used if a person changes a decision after a failed run:

        - `take_back` rolls the history back to the end of a run.
        - `bring_back` undoes a rollback: it restores the history that ended with a run.

        For example, the history has the records of the runs `r1 r2`:

            run    operation        history     histories_before_rollback
            r3     take_back r1     r1 r3       {r2: r1 r2}
            r4     bring_back r2    r1 r2 r4    {r3: r1 r3}
        """
        encoded = encoded_operations(record)
        operations = self.format.decode(encoded) if encoded else []
        match operations:
            case [["take_back", last_run], *operations]:
                end = max(index for index, change in enumerate(self.history) if change.run_id == last_run) + 1
                self._replace_history(self.history[:end])
            case [["bring_back", last_run], *operations]:
                self._replace_history(self.histories_before_rollback.pop(last_run))
        self.history.append(Change(run_id, record, operations))
        self.hidden_messages.read(record.get("withheld", ()))
        for operation in operations:
            self.state.apply(operation, run_id)

    def _replace_history(self, history: list[Change]) -> None:
        """Switches to another history, and keeps the current one for a later `bring_back`."""
        self.histories_before_rollback[self.history[-1].run_id] = self.history
        self.history = history
        self.state = self.state_before(len(history))
