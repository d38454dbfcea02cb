"""Reads the state of a graph from the step records of a branch, and adds to it."""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from .._errors import RunlogError
from .._events import Json
from .._execution import Execution
from .._reading import members_of, read_thread_step_records
from ._format import Format, Operation
from ._state import GraphState

_NAME = "%graph"  # no name of a user's step begins like this, because `%` is escaped


class Store:
    """The graph's state in one run.

    A text of `Format` is the `value` of a step record of its own, or the member `graph` of a tool's record. The first
    such record of a run has `after`: the run on which it builds, and the number of texts of that run. So a missing run
    is noticed, and has a name.
    """

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.state = GraphState()
        self.format = Format()
        self.with_next: list[Operation] = []
        """Operations that are stored together with the next ones."""
        self.invoking = False
        self._lock = asyncio.Lock()
        self._loaded = False
        self._after: list[Any] | None = None
        self._count = 0  # of the texts in this run

    async def load(self) -> None:
        """Reads the branch, if this has not happened yet."""
        async with self._lock:
            if self._loaded:
                return
            for run_id, texts in await self._read_chain():
                for text in texts:
                    self._apply(text, run_id)
                if run_id == self.execution.hold.run_id:
                    self._count = len(texts)
                else:
                    self._after = [run_id, len(texts)]
            self._loaded = True

    async def commit(
        self, operations: list[Operation], events: Sequence[Json] = (), record: Json | None = None
    ) -> None:
        """Stores operations in one append with events, and applies them. They become part of `record` if it is given.

        It goes on if the caller is cancelled, because the next text can only be read after this one.
        """
        operations, self.with_next = [*self.with_next, *operations], []
        await asyncio.shield(self._commit(operations, events, record))

    async def _commit(self, operations: list[Operation], events: Sequence[Json], record: Json | None) -> None:
        async with self._lock:
            operations = self.format.split(operations)
            while not self.format.fits():
                await self._append([], (), None)
            await self._append(operations, events, record)

    async def _append(self, operations: list[Operation], events: Sequence[Json], record: Json | None) -> None:
        text = self.format.encode(operations)
        record = {**record, "graph": text} if record else {"step": f"{_NAME}#{self._count + 1}", "value": text}
        if self._count == 0 and self._after:
            record["after"] = self._after
        await self.execution.commit(events, record)
        self._count += 1
        self._apply(text, self.execution.hold.run_id)

    def _apply(self, text: str, run_id: str) -> None:
        for operation in self.format.decode(text):
            self.state.apply(operation, run_id)

    async def _read_chain(self) -> list[tuple[str, list[str]]]:
        """Returns the texts on which this run builds, by run, the oldest first."""
        execution = self.execution
        branch: list[str] = execution.branch["runIds"]
        records: defaultdict[str, list[Json]] = defaultdict(list)
        async for stored in read_thread_step_records(execution.nodes, execution.hold.thread_id):
            if _text_of(record := members_of(stored)):
                records[stored["runId"]].append(record)

        newest = next((run_id for run_id in reversed(branch) if run_id in records), None)
        if newest is None and (missing := execution.branch.get("missingRunId")):
            raise _missing(missing)
        chain: list[tuple[str, list[str]]] = []
        link: list[Any] | None = [newest, len(records[newest])] if newest else None
        while link:
            run_id, count = link
            if len(found := records.pop(run_id, [])) < count:
                raise _missing(run_id)
            chain.append((run_id, [_text_of(record) for record in found[:count]]))
            link = found[0].get("after")
        return chain[::-1]


def _text_of(record: Json) -> str:
    return str(record["value"] if record.get("step", "").startswith(f"{_NAME}#") else record.get("graph", ""))


def _missing(run_id: str) -> RunlogError:
    return RunlogError("run_deleted", f"the graph's state needs run {run_id}, which was deleted or purged")
