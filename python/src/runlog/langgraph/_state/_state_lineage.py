"""Finds the chain of earlier runs whose step records make up the graph's state of a run.

Each run stores only its changes of the state, as encoded operations in step records. The first such record of a run
has the field `after`, which links to the run on which it builds. Following these links gives a *chain* of runs, and
shows if one of them was deleted.

A chain begins with the newest run that has stored a whole state, if there is one. The others name it in `stateIn`.
Each run also names the first run of its chain in `needsRun`, so that retention keeps the chain.
"""

from collections import defaultdict
from typing import NamedTuple

from ..._api_types import JsonObject, ThreadRecord
from ..._cluster._api_paths import run_path
from ..._cluster._run_reads import find_run
from ..._cluster._step_record_reads import read_thread_step_records, record_content
from ..._errors import RunlogError
from ..._steps._execution import Execution
from . import _whole_state

GRAPH_STEP = "%graph"  # no name of a user's step begins like this, because `%` is escaped

_MAX_SEARCHED_RECORDS = 200  # of one run, in the search for a whole state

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


def whole_state_texts(record: JsonObject) -> list[str]:
    """Returns the texts of the whole state in a record, if it has one. `partTexts` exists only in memory."""
    return [*record["partTexts"], record["state"]] if "partTexts" in record else []


class StateLineage:
    """The runs of a thread that have stored a graph's state, in all branches, from some run on."""

    def __init__(self, execution: Execution, runs: Chain) -> None:
        self._execution, self._runs = execution, runs
        self._closing_states: dict[str, JsonObject] = {}  # by run, in the form of a record with a whole state
        self.overdue_runs: set[str] = set()
        """The runs that retention keeps only while a later run needs them."""
        self.inner_records: list[ThreadRecord] = []
        """The begins and outcomes of the steps inside nodes and tools, if this run resumes interrupts."""
        self.own_runs = {*_retried_runs(execution), execution.held_run.run_id}
        """This run, and the failed runs that it retries."""

    @classmethod
    async def read(cls, execution: Execution) -> "StateLineage":
        """Reads the step records that the state of a run needs."""
        await execution.read_branch_runs()
        if _is_first_turn(execution):
            return cls(execution, {})
        return await cls.read_from(execution, await _recent_whole_state_run(execution))

    @classmethod
    async def read_from(cls, execution: Execution, from_run: str | None) -> "StateLineage":
        """Reads the step records of the thread. It can leave out the runs before `from_run`."""
        runs: defaultdict[str, list[JsonObject]] = defaultdict(list)
        inner_records, parts, closing_states = [], [], {}
        held_run = execution.held_run
        found = await read_thread_step_records(execution.nodes, held_run.thread_id, from_run, held_run.retry_timeout)
        for stored in found.records:
            record = record_content(stored)
            if "statePart" in record:
                parts.append(record["statePart"])
            elif "parts" in record and ("state" in record or "closingState" in record):
                # A host that has died can have left further parts.
                record["partTexts"], parts = parts[len(parts) - record["parts"] :], []
                if "closingState" in record:
                    closing_states[stored["runId"]] = _as_whole_state(record, stored["runId"])
            # A record has the name of its step in `step`, or in `begin` if it records the start. The records of tools
            # are kept even without operations, because they show which tool calls have begun and ended.
            step_name = str(record.get("step", record.get("begin")))
            if encoded_operations(record) or "/tool:" in f"/{step_name}":
                runs[stored["runId"]].append(record)
            if execution.journal.resumes_interrupts and "/" in step_name:
                inner_records.append(stored)
        runs_with_state = {run_id: records for run_id, records in runs.items() if any(map(encoded_operations, records))}
        lineage = cls(execution, runs_with_state)
        lineage.inner_records, lineage.overdue_runs = inner_records, found.overdue_runs
        lineage._closing_states = closing_states
        return lineage

    async def of_branch(self) -> Chain:
        """Returns the chain of the newest run of the branch that has a state."""
        branch = self._execution.branch
        newest = next((run_id for run_id in reversed(branch["runIds"]) if run_id in self._runs), None)
        missing_run = branch.get("missingRunId")
        if newest is None:
            if missing_run and await was_deleted(self._execution, missing_run):
                raise missing_run_error(missing_run)  # the branch begins after that run, which may have had the state
            return {}
        if await self._can_begin_at_closing_state(newest):
            return {newest: [self._closing_states[newest]]}
        return self.ending_with(newest)

    async def _can_begin_at_closing_state(self, run_id: str) -> bool:
        closing = self._closing_states.get(run_id)
        if not closing or run_id in self.own_runs or closing["after"] != [*link_to(run_id, self._runs[run_id])]:
            return False
        # The runs that resume one interrupt must begin at the same state, because one can continue another.
        if any(_first_with_operations(records).get("after") == closing["after"] for records in self._runs.values()):
            return False
        run = await find_run(self._execution.nodes, run_id, retry_timeout=self._execution.held_run.retry_timeout)
        return bool(run and run["status"] == "waiting")

    def ending_with(self, newest: str, record_count: int | None = None) -> Chain:
        """Follows the links from a run back to a whole state, or to the first run. It raises if a run is missing.

        For example, the first record of `r3` has `"after": ["r1", 2]`, and `r1` has no link. The chain is `r1 r3`. It
        has all records of `r3`, and the records of `r1` that come before its third record with operations.
        """
        chain: Chain = {}
        link: RunLink | None = RunLink(newest, record_count)
        while link:
            if link.run_id in chain:  # a cycle counts as a missing run
                raise missing_run_error(link.run_id)
            records = chain[link.run_id] = self._linked_records(link)
            first = _first_with_operations(records)
            link = RunLink(*first["after"]) if "after" in first and not whole_state_texts(first) else None
        return dict(reversed(chain.items()))

    def has_finished(self, run_id: str, tool_step: str) -> bool:
        """Returns whether a run has stored the outcome of a tool's step."""
        return any(record.get("step") == tool_step for record in self._runs.get(run_id, ()))

    def whole_state_run_of(self, run_id: str) -> str | None:
        """Returns the run with the newest whole state with which a run has begun. That can be the run itself."""
        return _whole_state_run_in(_first_with_operations(self._runs[run_id]), run_id)

    def costs_since(self, whole_state_run: str | None) -> _whole_state.Costs:
        """Returns what a turn reads if it begins at the whole state of a run, or else at the thread's first run."""
        run_ids = [*self._runs]
        since = run_ids[run_ids.index(whole_state_run) :] if whole_state_run else run_ids
        record_bytes = sum(len(encoded_operations(record)) for run_id in since for record in self._runs[run_id])
        first: JsonObject = {}
        if whole_state_run:
            first = self._closing_states.get(whole_state_run) or _first_with_operations(self._runs[whole_state_run])
        state_bytes = sum(map(len, whole_state_texts(first)))
        return _whole_state.Costs(state_bytes, len(since), record_bytes, first.get("dueAt", 0))

    async def chains_before(self, record: JsonObject) -> list[Chain]:
        """Returns the chains before the record of a whole state, the newest first.

        They end where retention has begun to purge. A deleted run raises, because the model must not get its content.
        """
        chains = []
        while whole_state_texts(record):
            try:
                chains.append(self.ending_with(*record["after"]))
            except RunlogError as error:
                if await was_deleted(self._execution, error.problem["runId"]):
                    raise
                break
            record = _first_with_operations(next(iter(chains[-1].values())))
        return chains

    def runs_after(self, chain: Chain) -> list[str]:
        """Returns the runs of all branches that are newer than a chain, the oldest first."""
        run_ids, last_run = [*self._runs], [*chain][-1]
        return run_ids[run_ids.index(last_run) + 1 :]

    def _linked_records(self, link: RunLink) -> list[JsonObject]:
        """Returns the records of a run on which the next run builds."""
        closing = self._closing_states.get(link.run_id)
        if closing and link == link_to(link.run_id, [closing]):
            return [closing]
        records = self._runs.get(link.run_id, [])
        with_operations = [index for index, record in enumerate(records) if encoded_operations(record)]
        count = link.record_count or len(with_operations)
        if not with_operations or len(with_operations) < count:
            raise missing_run_error(link.run_id)
        if count == len(with_operations):
            return records
        first_unused = with_operations[count]
        return records[:first_unused]


def _is_first_turn(execution: Execution) -> bool:
    """Reports whether the branch certainly has no state, so that nothing must be read."""
    branch, journal = execution.branch, execution.journal
    is_only_run = branch["runIds"] == [execution.held_run.run_id] and not branch.get("missingRunId")
    return is_only_run and not journal.has_graph and not journal.resumes_interrupts


async def _recent_whole_state_run(execution: Execution) -> str | None:
    """Asks the last runs of the branch where their whole state is. An older one only makes the read longer."""
    earlier_runs = execution.branch["runIds"][:-1]
    if len(earlier_runs) <= _whole_state.MIN_RUNS:
        return None
    # Runs of other agents have no state. The distances 1, 2, 4 and so on pass many of them with few requests.
    for run_id in (earlier_runs[-(2**power)] for power in range(len(earlier_runs).bit_length())):
        try:
            page = await execution.nodes.read(
                run_path(run_id, "/records"),
                limit=_MAX_SEARCHED_RECORDS,
                retry_timeout=execution.held_run.retry_timeout,
            )
        except RunlogError as error:
            if error.code not in ("run_not_found", "run_deleted"):
                raise
            continue
        if first := next(filter(encoded_operations, map(record_content, page["records"])), None):
            return _whole_state_run_in(first, run_id)
    return None


def link_to(run_id: str, records: list[JsonObject]) -> RunLink:
    """Returns the link with which a run builds on these records of a chain."""
    if "closingState" in records[0]:
        return RunLink(run_id, records[0]["count"] + 1)
    return RunLink(run_id, sum(1 for record in records if encoded_operations(record)))


def whole_state_run_in(chain: Chain) -> str | None:
    """Returns the first run of a chain, if it begins with a whole state."""
    run_id, records = next(iter(chain.items()))
    return run_id if whole_state_texts(_first_with_operations(records)) else None


def _as_whole_state(closing: JsonObject, run_id: str) -> JsonObject:
    """Gives a closing state the fields of a record with a whole state, which follows the records of its run."""
    step = {"step": f"{GRAPH_STEP}#{closing['count'] + 1}", "value": _whole_state.WHOLE_STATE_MARK}
    return closing | step | {"state": closing["closingState"], "after": [run_id, closing["count"]]}


def _first_with_operations(records: list[JsonObject]) -> JsonObject:
    return next(filter(encoded_operations, records))


def _whole_state_run_in(first_record: JsonObject, run_id: str) -> str | None:
    if "parts" in first_record:
        return run_id
    # Up to level 19, the record after a closing state has `"fromClosing": true`. Its `stateIn` names an older state.
    if first_record.get("fromClosing"):
        return RunLink(*first_record["after"]).run_id
    return first_record.get("stateIn")


def _retried_runs(execution: Execution) -> list[str]:
    held_run, branch = execution.held_run, execution.branch["runIds"]
    if held_run.is_retry and held_run.first_run_id in branch:
        return [*branch[branch.index(held_run.first_run_id) :]]
    return []


def missing_run_error(run_id: str) -> RunlogError:
    """Returns the error for a run on which the state builds, and which is gone."""
    detail = f"the graph's state needs run {run_id}, which was deleted or purged"
    return RunlogError("run_deleted", detail, {"runId": run_id})


async def was_deleted(execution: Execution, run_id: str) -> bool:
    """Returns whether a request has deleted a run. It is false for a run that retention has purged or forgotten."""
    try:
        await find_run(execution.nodes, run_id, retry_timeout=execution.held_run.retry_timeout)
    except RunlogError as error:
        if error.code != "run_deleted":
            raise
        return not error.problem.get("purged")
    return False
