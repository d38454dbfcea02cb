"""Finds the chain of earlier runs whose step records make up the graph's state of a run.

Each run stores only its changes of the state, as encoded operations in step records. The first such record of a run
has the field `after`, which links to the run on which it builds. Following these links gives a *chain* of runs, and
shows if one of them was deleted.
"""

from collections import defaultdict
from typing import NamedTuple

from ..._api_types import JsonObject, ThreadRecord
from ..._cluster._step_record_reads import read_thread_step_records, record_content
from ..._errors import RunlogError
from ..._steps._execution import Execution

GRAPH_STEP = "%graph"  # no name of a user's step begins like this, because `%` is escaped

Chain = dict[str, list[JsonObject]]
"""The records of graphs and of tools by run, the oldest run first."""


class RunLink(NamedTuple):
    """The content of the field `after`: a run on which another one builds."""

    run_id: str
    record_count: int | None
    """How many of its records with operations count. None means all."""


def encoded_operations(record: JsonObject) -> str:
    """Returns the compressed operations in a record (see `RecordFormat`), or an empty string."""
    if record.get("step", "").startswith(f"{GRAPH_STEP}#"):
        return str(record["value"])
    return str(record.get("graph", ""))  # the record of another step, such as a tool call, can have operations, too


class StateLineage:
    """The runs of a thread that have stored a graph's state, in all branches."""

    def __init__(self, execution: Execution, runs: Chain, inner_records: list[ThreadRecord]) -> None:
        self._execution, self._runs = execution, runs
        self.inner_records = inner_records
        """The begins and outcomes of the steps inside nodes and tools, if this run resumes interrupts."""
        self.own_runs = {*_retried_runs(execution), execution.held_run.run_id}
        """This run, and the failed runs that it retries."""

    @classmethod
    async def read(cls, execution: Execution) -> "StateLineage":
        """Reads the step records of the thread."""
        await execution.read_branch_runs()
        runs: defaultdict[str, list[JsonObject]] = defaultdict(list)
        inner_records = []
        held_run = execution.held_run
        for stored in await read_thread_step_records(execution.nodes, held_run.thread_id, held_run.retry_timeout):
            record = record_content(stored)
            # A record has the name of its step in `step`, or in `begin` if it records the start. The records of tools
            # are kept even without operations, because they show which tool calls have begun and ended.
            step_name = str(record.get("step", record.get("begin")))
            if encoded_operations(record) or "/tool:" in f"/{step_name}":
                runs[stored["runId"]].append(record)
            if execution.journal.has_decisions and "/" in step_name:
                inner_records.append(stored)
        runs_with_state = {run_id: records for run_id, records in runs.items() if any(map(encoded_operations, records))}
        return cls(execution, runs_with_state, inner_records)

    def of_branch(self) -> Chain:
        """Returns the chain of the newest run of the branch that has a state."""
        branch = self._execution.branch
        newest = next((run_id for run_id in reversed(branch["runIds"]) if run_id in self._runs), None)
        missing_run = branch.get("missingRunId")
        if newest is None and missing_run:
            raise _missing(missing_run)  # the branch begins after a deleted run, which may have had the state
        return self.ending_with(newest) if newest else {}

    def ending_with(self, newest: str) -> Chain:
        """Follows the links from a run back to the first one. It raises if a run is missing.

        For example, the first record of `r3` has `"after": ["r1", 2]`, and `r1` has no link. The chain is `r1 r3`. It
        has all records of `r3`, and the records of `r1` that come before its third record with operations.
        """
        chain: Chain = {}
        link: RunLink | None = RunLink(newest, record_count=None)
        while link:
            if link.run_id in chain:  # a cycle counts as a missing run
                raise _missing(link.run_id)
            records = chain[link.run_id] = self._linked_records(link)
            link = _link_in(records)
        return dict(reversed(chain.items()))

    def runs_after(self, chain: Chain) -> list[str]:
        """Returns the runs of all branches that are newer than a chain, the oldest first."""
        run_ids, last_run = [*self._runs], [*chain][-1]
        return run_ids[run_ids.index(last_run) + 1 :]

    def _linked_records(self, link: RunLink) -> list[JsonObject]:
        """Returns the records of a run on which the next run builds."""
        records = self._runs.get(link.run_id, [])
        with_operations = [index for index, record in enumerate(records) if encoded_operations(record)]
        count = link.record_count or len(with_operations)
        if not with_operations or len(with_operations) < count:
            raise _missing(link.run_id)
        if count == len(with_operations):
            return records
        first_unused = with_operations[count]
        return records[:first_unused]


def _link_in(records: list[JsonObject]) -> RunLink | None:
    first_with_operations = next(filter(encoded_operations, records))
    after = first_with_operations.get("after")
    return RunLink(*after) if after else None


def _retried_runs(execution: Execution) -> list[str]:
    held_run, branch = execution.held_run, execution.branch["runIds"]
    if held_run.is_retry and held_run.first_run_id in branch:
        return [*branch[branch.index(held_run.first_run_id) :]]
    return []


def _missing(run_id: str) -> RunlogError:
    return RunlogError("run_deleted", f"the graph's state needs run {run_id}, which was deleted or purged")
