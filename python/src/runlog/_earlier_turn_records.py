"""Fetches the step records of the earlier turns of a conversation, and caches what was found in them.

Each turn is a run of the same branch. Its records have what the messages do not show, such as the errors of model
calls. An ended run does not change, so a client reads it only once.
"""

import json
import re
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from typing import Any

from ._api_types import JsonObject
from ._cluster._api_paths import run_path
from ._cluster._conversation_cache import BoundedCache
from ._cluster._nodes import Nodes
from ._cluster._prompt_reads import MAY_NOT_READ_STEPS
from ._cluster._step_record_reads import record_content
from ._errors import RunlogError
from ._steps._execution import Execution
from ._warnings import warn_once

_caches = weakref.WeakKeyDictionary[Nodes, BoundedCache]()


def cache_of(nodes: Nodes) -> BoundedCache:
    """Returns a client's cache of what it has read about earlier runs. Each later turn needs that again."""
    return _caches.setdefault(nodes, BoundedCache())


class EarlierRecords:
    """Reads earlier runs for the host of one run, in its event loop."""

    def __init__(self, execution: Execution) -> None:
        self._nodes = execution.nodes
        self._run_id = execution.held_run.run_id
        self._retry_timeout = execution.held_run.retry_timeout
        self._run_ids: list[str] | None = execution.branch.get("runIds")

    async def run_ids(self) -> list[str]:
        """Returns the earlier runs, the oldest first."""
        if self._run_ids is None:
            # Only `runIds` is needed, so the request asks for no messages.
            branch = await self.read(self._run_id, "/transcript", scope="branch", at=0, messages=0)
            self._run_ids = [*branch.get("runIds", ())]
        return [run_id for run_id in self._run_ids if run_id != self._run_id]

    async def records_of(self, run_id: str) -> AsyncIterator[JsonObject]:
        """Yields the contents of a run's records."""
        page: JsonObject = {"next": 0, "tail": 1}  # a stand-in that makes the loop read the first page
        while page and page["next"] < page["tail"]:
            page = await self.read(run_id, "/records", from_=page["next"])
            for record in page.get("records", ()):
                yield record_content(record)

    async def cached(self, find: Callable[["EarlierRecords", str], Awaitable[object]], run_id: str) -> Any:
        """Returns what `find` finds out about an ended run.

        The result is cached as JSON, so each caller gets a copy.
        """
        cache = cache_of(self._nodes)
        text = cache.get((find, run_id)) or json.dumps(await find(self, run_id)).encode()
        cache.put((find, run_id), text)
        return json.loads(text)

    async def read(self, run_id: str, path: str, **query: Any) -> JsonObject:
        """Reads a path below a run. The result is empty if this host may not read it, or if the run is gone."""
        try:
            return await self._nodes.read(run_path(run_id, path), retry_timeout=self._retry_timeout, **query)
        except RunlogError as error:
            if error.code == "forbidden":
                warn_once(MAY_NOT_READ_STEPS)
            if error.code in ("forbidden", "run_not_found", "run_deleted"):
                return {}
            raise


def run_of_message(message_id: str, run_ids: Collection[str]) -> str | None:
    """Returns the run whose step has written a message. The id of such a message contains `RUN-EPOCH-NUMBER`."""
    # The id of a run can contain dashes, too. So each part from a dash to an `-EPOCH-NUMBER` is a candidate.
    ends = [match.start() for match in re.finditer(r"(?=-\d+-\d+)", message_id)]
    for start in re.finditer("^|-", message_id):
        for end in reversed(ends):
            candidate = message_id[start.end() : end]
            if candidate in run_ids:
                return candidate
    return None
