"""The step records of the earlier runs of a branch. They have what the conversation does not show."""

import json
import re
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from typing import Any

from ._cluster._conversation_cache import Recent
from ._cluster._nodes import Nodes, run_path
from ._cluster._prompt import MAY_NOT_READ_STEPS
from ._cluster._run_reads import members_of
from ._errors import RunlogError
from ._events import Json
from ._steps._execution import Execution
from ._warnings import warn_once

_memories = weakref.WeakKeyDictionary[Nodes, Recent]()


def memory_of(nodes: Nodes) -> Recent:
    """Returns what a client has read last of earlier runs. Each later turn needs it again."""
    return _memories.setdefault(nodes, Recent())


class EarlierRecords:
    """Reads for the host of one run, in its event loop."""

    def __init__(self, execution: Execution) -> None:
        self._nodes, self._own, self._patience = execution.nodes, execution.hold.run_id, execution.hold.patience
        self._run_ids: list[str] | None = execution.branch.get("runIds")

    async def run_ids(self) -> list[str]:
        """Returns the earlier runs, the oldest first."""
        if self._run_ids is None:
            branch = await self.read(self._own, "/transcript", scope="branch", at=0, messages=0)
            self._run_ids = [*branch.get("runIds", ())]
        return [run_id for run_id in self._run_ids if run_id != self._own]

    async def of(self, run_id: str) -> AsyncIterator[Json]:
        """Yields the contents of a run's records."""
        page: Json = {"next": 0, "tail": 1}
        while page and page["next"] < page["tail"]:
            page = await self.read(run_id, "/records", from_=page["next"])
            for record in page.get("records", ()):
                yield members_of(record)

    async def once(self, find: Callable[["EarlierRecords", str], Awaitable[object]], run_id: str) -> Any:
        """Returns what a function has found out about an ended run, as a copy that has passed through JSON."""
        memory = memory_of(self._nodes)
        text = memory.get((find, run_id)) or json.dumps(await find(self, run_id)).encode()
        memory.keep((find, run_id), text)
        return json.loads(text)

    async def read(self, run_id: str, path: str, **query: Any) -> Json:
        """Returns an empty answer if this host may not read it, or if the run is gone."""
        try:
            return await self._nodes.read(run_path(run_id, path), patience=self._patience, **query)
        except RunlogError as error:
            if error.code == "forbidden":
                warn_once(MAY_NOT_READ_STEPS)
            if error.code in ("forbidden", "run_not_found", "run_deleted"):
                return {}
            raise


def writer_of(id: str, run_ids: Collection[str]) -> str | None:
    """Returns the run whose step has said a message. The id of such a message contains `RUN-EPOCH-NUMBER`."""
    ends = [one.start() for one in re.finditer(r"(?=-\d+-\d+)", id)]
    parts = (id[start.end() : end] for start in re.finditer("^|-", id) for end in reversed(ends))
    return next((part for part in parts if part in run_ids), None)
