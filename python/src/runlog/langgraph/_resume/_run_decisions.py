"""Selects the decisions in a run's input that its graph gets.

For example, the input resumes the interrupts `i1` and `i2`. The graph has raised `i1` in this branch, and the agent's
own code has raised `i2`. The graph gets only the decision on `i1`.
"""

from collections.abc import Collection

from ..._api_types import JsonObject
from ..._decisions import read_decisions
from ..._errors import RunlogError
from ..._steps._execution import Execution
from ._decision_consent import Decisions, decisions_in
from ._human_in_the_loop import approval_for, changes_a_call, review_in


class RunDecisions:
    """The decisions of one run. All collections are keyed by the id of the interrupt."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.about_tool_calls: set[str] = set()
        """The interrupts that concern a tool call, for example to approve it."""
        self.for_other_branches: Decisions = {}
        """The decisions on those of them that another branch has raised. The graph does not get these."""
        self._reviews: dict[str, JsonObject] = {}  # the review requests of HumanInTheLoopMiddleware

    async def read_interrupts(self) -> None:
        """Looks up the interrupts that the run resumes, and fills the collections."""
        decisions, _ = await read_decisions(self._execution)
        for decision in decisions:
            if review := review_in(decision.interrupt):
                self._reviews[decision.id] = review
        for decision in decisions:
            # The thread no longer lists the interrupt of a deleted run. Assume that it concerns a tool call.
            is_unknown = not decision.entry
            if decision.call_id or is_unknown or decision.id in self._reviews:
                self.about_tool_calls.add(decision.id)
                if not decision.is_in_branch:
                    self.for_other_branches[decision.id] = decision.payload

    def for_graph(self, raised_by_graph: Collection[str]) -> Decisions:
        decisions = decisions_in((self._execution.journal.started or {}).get("input"))
        return {
            id: decision
            for id, decision in decisions.items()
            if id in raised_by_graph and id not in self.for_other_branches
        }

    def as_resume_values(self, raised_by_graph: Collection[str]) -> Decisions:
        """Like `for_graph`, with approvals in the format of HumanInTheLoopMiddleware. A wrong one fails the run."""
        try:
            return {
                id: approval_for(id, self._reviews[id], decision) if id in self._reviews else decision
                for id, decision in self.for_graph(raised_by_graph).items()
            }
        except RunlogError as error:
            raise self._execution.fail(error) from None

    def with_edits(self, resume_values: Decisions) -> list[str]:
        """Returns the interrupts whose resume values make HumanInTheLoopMiddleware edit a call."""
        reviews = self._reviews
        return [id for id, value in resume_values.items() if id in reviews and changes_a_call(reviews[id], value)]
