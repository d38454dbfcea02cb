"""Loads the state of a graph from the log, and appends changes to it.

The state is stored as *operations*, such as `["checkpoint", ...]` or `["tool_result", ...]`, in step records. Loading
applies the operations of all runs of the branch in order. A commit appends new operations, and then applies them.

The operations of one record are compressed into one string (see `RecordFormat`). That string is the `value` of a record
named `%graph#N`, or the field `graph` of a tool's record. It can be decoded only after all earlier strings, so appends
happen one at a time. Commits that arrive during an append are batched into the next append.
"""

import asyncio
from collections.abc import Sequence

from .._api_types import JsonObject
from .._cluster._api_paths import run_path
from .._decisions import read_decisions
from .._errors import RunlogError
from .._steps._execution import Execution
from ._commit_batch import Commit, CounterUpdate, take_model_calls
from ._decision_consent import Decisions, decisions_in
from ._failed_resumes import FailedResumes
from ._graph_state import GraphState
from ._hidden_messages import HiddenMessages
from ._human_in_the_loop import approval_for, review_in
from ._message_corrections import Correction, correction_events
from ._record_format import Operation, RecordFormat
from ._state_lineage import GRAPH_STEP, Chain, RunLink, StateLineage, encoded_operations
from ._state_rollback_history import StateHistory

# A superstep is one round of a graph: its nodes write their results, and then LangGraph stores a checkpoint. The last
# writes wait this many turns of the event loop for the checkpoint, to share its append. LangGraph does no I/O between
# the two, and needs fewer turns. It does not say when no checkpoint follows, so the wait needs a limit.
_TURNS_TO_CHECKPOINT = 12


class StateStore:
    """The graph's state as one run sees it. All calls of `invoke` and `checkpointer` in the run share one store."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.invoking = False
        """Whether `invoke` is running a graph. A run may invoke only one graph at a time."""

        # The state, and the records from which it was computed.
        self.history = StateHistory()
        self.format = RecordFormat()
        self.hidden_messages = HiddenMessages()
        """The messages of the state that readers have not got, such as drafts."""

        # The runs that have written those records.
        self.lineage: StateLineage | None = None
        """Finds a run's *chain*: the runs on whose states it builds, with their records. `load` sets it."""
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
        self._open_batch: Commit | None = None  # the newest commit, until its append begins
        self._lock = asyncio.Lock()  # held during the load and during each append

        # The first record of this run links to the previous run, so that a reader notices a missing run.
        self._previous_run: RunLink | None = None
        self._record_count = 0  # how many records with operations this run has stored

    @property
    def state(self) -> GraphState:
        """The current state. A rollback replaces this object."""
        return self.history.state

    async def load(self) -> None:
        """Computes the state from the records of the branch. Only the first call does anything.

        An interrupt is open again if the run that resumed it has failed. For example, `r1` raises an interrupt, and
        `r2` resumes it and fails. This run continues `r1`, too, so `r2` is its *sibling*, outside its branch. The
        load then includes the records of `r2`, because this run must know which tools have run there.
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
            # Look for a sibling only if this run has decisions, and none of `own_runs` has stored state yet.
            has_stored_nothing = self.own_runs.isdisjoint(chain)
            if has_stored_nothing and self.decisions():
                sibling_chain = await FailedResumes(self.execution, lineage, self.state.raised_in).sibling_of(chain)
                if sibling_chain:
                    self._build(sibling_chain)
            self.lineage = lineage

    def failed_resumes(self) -> FailedResumes:
        """Returns the lookup for the runs that have resumed the state's interrupts, and failed."""
        assert self.lineage is not None
        return FailedResumes(self.execution, self.lineage, self.state.raised_in)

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
        """Stores operations and events in one append, and applies the operations.

        `record` is the step record of a tool that carries the operations. `corrections` edit messages that readers
        already have. `counters` are those of LangChain's call limit middleware.

        With `expects_checkpoint`, the append waits briefly so that the next checkpoint can share it. The append
        continues if the caller is cancelled, because later records could not be decoded without this one.
        """
        commit = Commit(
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
        for decision in decisions:
            if review := review_in(decision.interrupt):
                self._reviews[decision.id] = review
        for decision in decisions:
            # The thread no longer lists the interrupt of a deleted run. Assume that it concerns a tool call.
            is_unknown = not decision.entry
            if decision.call_id or is_unknown or decision.id in self._reviews:
                self.tool_call_interrupts.add(decision.id)
                if not decision.is_in_branch:
                    self.other_branch_decisions[decision.id] = decision.payload

    async def _commit(self, commit: Commit) -> None:
        """Waits for the earlier appends and for an expected checkpoint. Then it closes the batch and appends it."""
        async with self._lock:
            for _ in range(_TURNS_TO_CHECKPOINT):
                if self._open_batch is not commit or not commit.expects_checkpoint:
                    break
                await asyncio.sleep(0)
            if self._open_batch is commit:
                self._open_batch = None
            # `split` also keeps the bytes of the operations' values in `format`, until appends have stored them.
            operations = self.format.split(commit.operations)
            while not self.format.fits():
                # The values are too large for one record. Store a part of their bytes first, without operations.
                await self._append(Commit(), self.format.split([]))
            await self._append(commit, operations)

    async def _append(self, commit: Commit, operations: str) -> None:
        """Makes one append. `operations` is the JSON that `RecordFormat.split` has returned."""
        encoded = self.format.encode(operations)
        run_id = self.execution.held_run.run_id
        record: JsonObject
        if commit.record:
            record = {**commit.record, "graph": encoded}
        else:
            record = {"step": f"{GRAPH_STEP}#{self._record_count + 1}", "value": encoded}
        optional_fields = {
            "after": [*self._previous_run] if self._previous_run and self._record_count == 0 else None,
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

        events = [*take_model_calls(self.model_calls), *commit.events]
        await self.execution.commit(events, record, events_for_corrections if commit.corrections else None)
        self._record_count += 1
        self._apply(record, run_id)

    def _build(self, chain: Chain) -> None:
        """Resets the state, and applies the records of each run in `chain`."""
        self.history = StateHistory()
        self.format = RecordFormat()
        self.run_ids = [*chain]
        for run_id, records in chain.items():
            for record in records:
                self._apply(record, self.execution.held_run.run_id if run_id in self.own_runs else run_id)
            # Prepare the next record that this host stores: its number, and its link to the previous run.
            count = sum(1 for record in records if encoded_operations(record))
            if run_id == self.execution.held_run.run_id:
                self._record_count = count  # the numbers continue after those of earlier hosts
            else:
                self._previous_run = RunLink(run_id, count)  # the last other run of the chain wins

    def _apply(self, record: JsonObject, run_id: str) -> None:
        encoded = encoded_operations(record)
        operations = self.format.decode(encoded) if encoded else []
        self.hidden_messages.read(record.get("withheld", ()))
        self.history.add(run_id, record, operations)
