"""Stores events outside steps, once for each key. The record `{"shown": KEY}` follows them in the same append."""

import asyncio
from itertools import dropwhile

from ._api_types import JsonObject
from ._deferred_branch import stopping_in_outage
from ._earlier_turn_records import EarlierRecords
from ._steps._execution import Execution


class PublishedEvents:
    """The keys that a run and the failed runs before it have used."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._keys = execution.journal.published_keys
        self._lacks_retried_keys = execution.held_run.is_retry
        self._lock = asyncio.Lock()

    async def publish(self, key: str, events: list[JsonObject]) -> None:
        """Returns when the events are stored, or at once if the key was used."""
        execution = self._execution
        execution.fatal.check()
        await self._read_retried_keys()
        key = f"emit {key}"  # the integrations have keys of their own
        if key in self._keys or execution.held_run.is_read_only:
            return
        # For example, the call has got its result when its tool failed, or from an earlier run.
        events = [event for event in events if not self._is_second_result(event)]
        if not events:
            return
        self._keys.add(key)
        try:
            await execution.commit(events, {"shown": key})
        except Exception:
            self._keys.discard(key)
            raise

    def _is_second_result(self, event: JsonObject) -> bool:
        is_result = event.get("type") == "TOOL_CALL_RESULT"
        return is_result and self._execution.has_result_by_call_id.get(str(event.get("toolCallId")), False)

    async def _read_retried_keys(self) -> None:
        async with self._lock:
            if not self._lacks_retried_keys:
                return
            earlier, held_run = EarlierRecords(self._execution), self._execution.held_run
            with stopping_in_outage(held_run):
                for run_id in dropwhile(lambda run_id: run_id != held_run.first_run_id, await earlier.run_ids()):
                    self._keys |= {str(one["shown"]) async for one in earlier.records_of(run_id) if "shown" in one}
            self._lacks_retried_keys = False
