"""Finds the runs that have resumed a graph's interrupts, and have then failed, were cancelled or were lost.

Such a *failed resume* opens the interrupts again. The next run that resumes them must know what it has decided, and
which tools have run in it.

A run continues the graph state that an earlier run has stored. A *chain* is such a line of runs: a dict by run id, the
oldest first. The *lineage* has the runs that have stored a state since the newest whole one, in all branches.
"""

from collections.abc import Collection

from ..._cluster._run_reads import find_run, read_events
from ..._steps._execution import Execution
from .._state._state_lineage import Chain, StateLineage, whole_state_run_in
from ._decision_consent import Decisions, decisions_in


class FailedResumes:
    """Looks up the failed resumes of some interrupts in the cluster."""

    def __init__(self, execution: Execution, lineage: StateLineage, interrupt_ids: Collection[str]) -> None:
        self._execution, self._lineage, self._interrupt_ids = execution, lineage, interrupt_ids

    async def at_end_of(self, run_ids: Collection[str]) -> dict[str, Decisions]:
        """Returns the decisions of the failed resumes with which a chain of runs ends, by run.

        For example, `run_ids` is `r1 r2 r3 r4`. `r1` has raised the interrupt, `r2` and `r3` have resumed it and
        failed, and `r4` is this run. The result has `r2` and `r3`.
        """
        failed: dict[str, Decisions] = {}
        # The first run of a chain cannot have resumed an interrupt of that chain.
        for run_id in reversed([*run_ids][1:]):
            if run_id in self._lineage.own_runs:  # this run, and the failed runs that it retries
                continue
            decisions = await self.decisions_of(run_id)
            if not decisions:
                break
            failed = {run_id: decisions, **failed}
        return failed

    async def sibling_of(self, chain: Chain) -> Chain | None:
        """Returns the chain of the newest failed resume in another branch, if there is one.

        For example, `r1` has raised an interrupt, and `r2` has resumed it and failed. This run also continues `r1`, so
        it is a sibling of `r2`, and `chain` is `r1`. The result is the chain `r1 r2`.
        """
        newer_runs = self._lineage.runs_after(chain)
        # A resume does not begin with a whole state of its own, so a sibling builds on the same one.
        whole_state_run = whole_state_run_in(chain)
        interrupted_run = _run_before(chain, await self.at_end_of(chain))
        for run_id in reversed(newer_runs):
            if self._lineage.whole_state_run_of(run_id) != whole_state_run or not await self.decisions_of(run_id):
                continue
            sibling = self._lineage.ending_with(run_id)
            failed = await self.at_end_of(sibling)
            if failed and _run_before(sibling, failed) == interrupted_run:
                return sibling
        return None

    async def decisions_of(self, run_id: str) -> Decisions:
        """Returns a run's decisions on the interrupts. They are empty unless it is a failed resume."""
        nodes, retry_timeout = self._execution.nodes, self._execution.held_run.retry_timeout
        run = await find_run(nodes, run_id, retry_timeout=retry_timeout)
        if run and run["status"] in ("failed", "cancelled", "lost"):
            # Only the first event is read. It is RUN_STARTED, which has the input.
            async for _, started in read_events(nodes, run_id, 0, live=False, retry_timeout=retry_timeout):
                decisions = decisions_in(started.get("input"))
                return {id: decision for id, decision in decisions.items() if id in self._interrupt_ids}
        return {}


def _run_before(chain: Chain, failed: Collection[str]) -> str:
    """Returns the last run before the failed resumes at the end of a chain. It has raised their interrupts."""
    return [*chain][-len(failed) - 1]
