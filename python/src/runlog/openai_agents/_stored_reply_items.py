"""Reads the items of earlier replies that the transcript lacks, such as compactions and calls of hosted tools.

These items are only in the records of the model steps. A reply's *layout* is the list of its items, in its metadata
(see `_reply_layout`). It has the ids of such items, and names the run with those records.
"""

import asyncio
import json

from .._api_types import JsonObject
from .._cluster._run_reads import read_events
from .._cluster._step_record_reads import read_step_records
from .._earlier_turn_records import cache_of
from .._records._steps_of_earlier_resumes import with_content
from .._runtime._own_tasks import start_task
from .._steps._execution import Execution
from ._reply_layout import LAYOUT, layout_in
from ._stopped_reply import STOPPED_ITEMS


async def stored_items(execution: Execution, messages: list[JsonObject]) -> dict[str, JsonObject]:
    """Returns the items to which the layouts of a conversation refer, by their ids."""
    newest_replies = _newest_reply_by_run(messages)
    if not newest_replies:
        return {}
    await execution.read_branch_runs()
    run_ids = [run_id for run_id in execution.branch["runIds"] if run_id in newest_replies]
    reads = [_items_of_run(execution, run_id, newest_replies[run_id]) for run_id in run_ids]
    return {item["id"]: item for items in await asyncio.gather(*map(start_task, reads)) for item in items}


def _newest_reply_by_run(messages: list[JsonObject]) -> dict[str, JsonObject]:
    """Returns, for each run that a layout names, the newest reply with such a layout."""
    newest = {}
    for message in messages:
        if message["role"] == "assistant":
            run_id = layout_in(message).get("run")
            if isinstance(run_id, str):
                newest[run_id] = message
    return newest


async def _items_of_run(execution: Execution, run_id: str, newest_reply: JsonObject) -> list[JsonObject]:
    """Returns the output items in a run's model steps. They are cached until the run has a newer reply."""
    layout = json.dumps(layout_in(newest_reply))  # in the cache key, because a deleted run's ids can be reused
    cache, key = cache_of(execution.nodes), (LAYOUT, run_id, newest_reply["id"], layout)
    if cached := cache.get(key):
        return [*json.loads(cached)]
    items: list[JsonObject] = []
    for record in await _read_records(execution, run_id):
        items += record.get(STOPPED_ITEMS, ())
        own_name = record.get("step", "").rpartition("/")[2]  # without the names of the steps around it
        if own_name.startswith("model#"):
            match record.get("value"):
                case {"model": _, "output": list(output)}:
                    items += [item for item in output if item.get("id")]
    cache.put(key, json.dumps(items).encode())
    return items


async def _read_records(execution: Execution, run_id: str) -> list[JsonObject]:
    """Returns the step records of a run and of those that it retries. Texts that only the events have are filled in."""
    nodes, retry_timeout = execution.nodes, execution.held_run.retry_timeout
    read = await read_step_records(nodes, run_id, retry_timeout=retry_timeout)
    records = [*map(with_content, read.retried)]
    for offset, _, _, record in read.rows:
        # `emitted` is the number of the step's events, which come directly before its record in the log.
        if count := record.get("emitted"):
            stored = read_events(nodes, run_id, offset - count, live=False, retry_timeout=retry_timeout)
            events = [event async for _, event in stored]
            record = with_content({"event": record, "events": events})
        records.append(record)
    return records
