"""Finds the chain of earlier runs whose step records make up the graph's state of a run.

Each run stores only its changes of the state, as encoded operations in step records. The first such record of a run
has the field `after`, which links to the run on which it builds. Following these links gives a *chain* of runs, and
shows if one of them was deleted.
"""

from collections import defaultdict
from collections.abc import Collection
from typing import Any

from .._api_types import JsonObject
from .._cluster._run_reads import find_run, read_events, read_thread_step_records, record_content
from .._errors import RunlogError
from .._steps._execution import Execution
from ._resume_values import Decisions, decisions_in

GRAPH_STEP = "%graph"  # no name of a user's step begins like this, because `%` is escaped

Chain = dict[str, list[JsonObject]]
"""The records of graphs and of tools by run, the oldest run first."""

RunLink = list[Any]
"""The field `after`: `[id of the previous run, how many of its records with operations count]`."""


def encoded_operations(record: JsonObject) -> str:
    """Returns the compressed operations in a record (see `RecordFormat`), or an empty string."""
    if record.get("step", "").startswith(f"{GRAPH_STEP}#"):
        return str(record["value"])
    return str(record.get("graph", ""))  # the record of another step, such as a tool call, can have operations, too


class StateLineage:
    """The runs of a thread that have stored a graph's state, in all branches."""

    def __init__(self, execution: Execution, runs: Chain) -> None:
        self._execution, self._runs = execution, runs
        held_run, branch = execution.held_run, execution.branch["runIds"]
        retried = []
        if held_run.is_retry and held_run.first_run_id in branch:
            retried = branch[branch.index(held_run.first_run_id) :]
        self.own_runs: set[str] = {*retried, held_run.run_id}
        """The run, and the failed runs that it retries."""

    @classmethod
    async def read(cls, execution: Execution) -> "StateLineage":
        """Reads the step records of the thread."""
        await execution.read_branch_runs()
        runs: defaultdict[str, list[JsonObject]] = defaultdict(list)
        held_run = execution.held_run
        for stored in await read_thread_step_records(execution.nodes, held_run.thread_id, held_run.retry_timeout):
            record = record_content(stored)
            step_name = str(record.get("step", record.get("begin")))
            if encoded_operations(record) or step_name.startswith("tool:"):
                runs[stored["runId"]].append(record)
        runs_with_state = {run_id: records for run_id, records in runs.items() if any(map(encoded_operations, records))}
        return cls(execution, runs_with_state)

    def of_branch(self) -> Chain:
        """Returns the chain of the newest run of the branch that has a state."""
        branch = self._execution.branch
        newest = next((run_id for run_id in reversed(branch["runIds"]) if run_id in self._runs), None)
        if newest is None and (missing := branch.get("missingRunId")):
            raise _missing(missing)  # the branch begins after a deleted run, which may have had the state
        return self._ending_with(newest) if newest else {}

    async def of_sibling_run(self, chain: Chain, interrupt_ids: Collection[str]) -> Chain | None:
        """Returns the chain of the newest run of another branch that has resumed an interrupt of `chain` and failed.

        For example, `r1` has raised an interrupt, and `r2` has resumed it and failed. This run also continues `r1`, so
        it is a sibling of `r2`, and `chain` is `r1`. The result is the chain `r1 r2`. Without such a run, it is None.
        """
        all_runs, in_chain = [*self._runs], [*chain]
        newer = all_runs[all_runs.index(in_chain[-1]) + 1 :]
        failed = await self.failed_at_end(chain, interrupt_ids)
        # The last run before the failed ones has raised the interrupts. Both chains must have the same.
        interrupted_run = in_chain[: len(chain) - len(failed)][-1:]
        for run_id in reversed(newer):
            if await self.failed_decisions(run_id, interrupt_ids):
                other = self._ending_with(run_id)
                other_failed = await self.failed_at_end(other, interrupt_ids)
                if [*other][: -len(other_failed)][-1:] == interrupted_run:
                    return other
        return None

    async def failed_at_end(self, run_ids: Collection[str], interrupt_ids: Collection[str]) -> dict[str, Decisions]:
        """Returns, by run, the decisions of the last runs in a row that resumed interrupts and did not finish.

        For example, `run_ids` is `r1 r2 r3 r4`. `r1` has raised the interrupt, `r2` and `r3` have resumed it and
        failed, and `r4` is this run. The result has `r2` and `r3`.
        """
        failed: dict[str, Decisions] = {}
        # The first run of a chain cannot have resumed an interrupt of that chain.
        for run_id in reversed([*run_ids][1:]):
            if run_id not in self.own_runs:
                if not (decisions := await self.failed_decisions(run_id, interrupt_ids)):
                    break
                failed = {run_id: decisions, **failed}
        return failed

    async def failed_decisions(self, run_id: str, interrupt_ids: Collection[str]) -> Decisions:
        """Returns a run's decisions about some interrupts, if it has failed, was cancelled or was lost."""
        nodes, retry_timeout = self._execution.nodes, self._execution.held_run.retry_timeout
        run = await find_run(nodes, run_id, retry_timeout=retry_timeout)
        if run and run["status"] in ("failed", "cancelled", "lost"):
            # Only the first event is read. It is RUN_STARTED, which has the input.
            async for _, started in read_events(nodes, run_id, 0, live=False, retry_timeout=retry_timeout):
                return {
                    id: decision for id, decision in decisions_in(started.get("input")).items() if id in interrupt_ids
                }
        return {}

    def _ending_with(self, newest: str) -> Chain:
        """Follows the `after` links from a run back to the first one. It raises if a run is missing.

        For example, the first record of `r3` has `"after": ["r1", 2]`, and `r1` has no link. The chain is `r1 r3`. It
        has all records of `r3`, and the records of `r1` that come before its third record with operations.
        """
        chain: Chain = {}
        link: RunLink | None = [newest, None]  # without a count, all records of the run are used
        while link:
            run_id, count = link
            # A link back into the chain would be a cycle. It counts as a missing run.
            records = [] if run_id in chain else self._runs.get(run_id, [])
            with_operations = [index for index, record in enumerate(records) if encoded_operations(record)]
            if len(with_operations) < (count or 1):
                raise _missing(run_id)
            if count and count < len(with_operations):  # the next run does not build on the later records
                chain[run_id] = records[: with_operations[count]]
            else:
                chain[run_id] = records
            link = records[with_operations[0]].get("after")
        return dict(reversed(chain.items()))


def _missing(run_id: str) -> RunlogError:
    return RunlogError("run_deleted", f"the graph's state needs run {run_id}, which was deleted or purged")
