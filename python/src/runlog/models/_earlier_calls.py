"""A run can end before the tool of a call has run, usually to ask for an approval. A later run gives the result."""

import asyncio
from typing import NamedTuple

from .._call_ids import as_sent, logged_id
from .._cluster._history import read_questions_before
from .._cluster._nodes import run_path
from .._events import Json
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_task import perform
from ._wire import objects_in

_NO_RESULT = ("No result of this", "This call was inter")  # how an export begins the result of a call that has none


class EarlierCall(NamedTuple):
    """A call of an earlier run that this run may answer."""

    id: str
    name: str
    arguments: str
    is_approved: bool
    """Whether this run answers a question about it, and not with a no."""


class EarlierCalls:
    """Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._calls: list[EarlierCall] | None = None
        self._lock = asyncio.Lock()  # parallel tools keep their order

    @staticmethod
    def of(execution: Execution) -> "EarlierCalls":
        """Returns the one for a run."""
        calls: EarlierCalls = execution.integrations.setdefault(EarlierCalls, EarlierCalls(execution))
        return calls

    async def all(self) -> list[EarlierCall]:
        """Returns the calls, those of the newest message first."""
        async with self._lock:
            if self._calls is None:
                self._calls = await self._read()
            return self._calls

    async def end_of_results(self) -> Json | None:
        """Returns up to where the log has the results that the run has given them so far, if it can have given any.

        That is a step, because a new host would also find the results that have come later.
        """
        execution, run_id = self._execution, self._execution.hold.run_id

        async def position(_: Step) -> Json:
            return {"runId": run_id, "at": (await execution.nodes.read(run_path(run_id)))["tail"]}

        can_have_any = await self.all() or any(tool.result for tool in execution.journal.earlier.tools)
        return await perform(execution, "history:results", position) if can_have_any else None

    async def _read(self) -> list[EarlierCall]:
        journal, messages = self._execution.journal, objects_in(self._execution.branch["messages"])
        answered, begun = {one.get("toolCallId") for one in messages}, {tool.call_id for tool in journal.earlier.tools}
        # If a question has opened again, its tool can have a result already. The same step then returns that.
        closed = answered - begun if journal.has_answers else answered | begun
        said = [one for one in reversed(messages) if one.get("role") == "assistant"]
        made = [objects_in(one.get("toolCalls")) for one in (said if journal.has_answers else said[:1])]
        calls = {one.get("id", ""): one.get("function") or {} for some in made for one in some}
        approved = await self._read_approved() if journal.has_answers and calls.keys() - closed else set()
        return [
            EarlierCall(id, called.get("name", ""), called.get("arguments", ""), as_sent(id) in approved)
            for id, called in calls.items()
            if id not in closed
        ]

    async def _read_approved(self) -> set[str]:
        execution, hold = self._execution, self._execution.hold
        asked = await read_questions_before(execution.nodes, hold.thread_id, hold.first_run_id)
        call_ids = {one["interruptId"]: logged_id(one["interrupt"].get("toolCallId") or "") for one in asked}
        answers = (execution.journal.started or {})["input"]["resume"]
        return {as_sent(call_ids.get(one["interruptId"], "")) for one in answers if not _says_no(one)}


def take_results(exported: list[Json], later: list[Json]) -> None:
    """Gives the calls of an export the results that only a later export has."""
    results = _results_in(later)
    for id, result in _results_in(exported).items():
        if str(result.get("content")).startswith(_NO_RESULT):
            result |= results.get(id, {})


def _results_in(messages: list[Json]) -> dict[str, Json]:
    parts = (part for message in messages for part in (message, *objects_in(message.get("content"))))
    return {id: part for part in parts if (id := part.get("tool_call_id") or part.get("tool_use_id"))}


def _says_no(answer: Json) -> bool:
    payload = answer.get("payload")
    approved = payload.get("approved") if isinstance(payload, dict) else payload
    return answer.get("status") != "resolved" or approved is False
