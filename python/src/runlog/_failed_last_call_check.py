"""Fails a run if nothing follows its last, failed model call.

Some libraries return the error of a model call as an event or a text, and some agents catch it. The agent then returns,
and its run would complete without a reply.

The call leaves the note `failedCall`, unless it is silent. The log says what has followed, also on earlier hosts.
The model calls of a graph are not replayed. So its note names the `invoke`, and a record `failedCall` marks its end.
"""

from itertools import dropwhile

from ._api_types import JsonObject
from ._cluster._step_record_reads import read_step_records
from ._errors import RunlogError
from ._events import object_in
from ._hosted_run_state import HostedRun
from ._records._dropped_model_calls import is_model_call
from ._records._failures import error_of
from ._records._scope_history import name_of


async def reject_failed_last_call(hosted: HostedRun) -> None:
    """Raises RunlogError if no step and no event has followed the last model call that has failed."""
    execution, held_run = hosted.execution, hosted.held_run
    assert execution is not None
    name = next((note["failedCall"] for note in reversed(execution.notes) if "failedCall" in note), None)
    if name is None:
        return
    read = await read_step_records(execution.nodes, held_run.run_id, retry_timeout=held_run.retry_timeout)
    records = [stored["event"] for stored in read.retried] + [row[3] for row in read.rows]
    offsets = [0] * len(read.retried) + [row[0] for row in read.rows]
    if (at := _index_of_failure(records, name)) is None or _has_parallel_reply(records[:at], name):
        return

    has_later_event = read.tail - offsets[at] - 1 > sum(offset > 0 for offset in offsets[at + 1 :])
    if has_later_event or any(_is_further_work(name_of(record), name) for record in records[at + 1 :]):
        return

    # The provider's text stays out of the message, which readers get. With the cause, a retry repeats the call.
    record = records[at]
    cause = error_of(record, held_run.run_id) if record.get("step") == name and "error" in record else None
    raise RunlogError("model_call_failed", "The last model call has failed, and nothing has followed it.") from cause


def _index_of_failure(records: list[JsonObject], name: str) -> int | None:
    """Finds the outcome of a failed call. A retry can lack it, and have only that of the step around it."""
    if outcomes := [at for at, record in enumerate(records) if name in (record.get("step"), record.get("failedCall"))]:
        return outcomes[-1]
    return next((at for at, record in enumerate(records) if {"failedCall": name} in (record.get("notes") or ())), None)


def _has_parallel_reply(earlier: list[JsonObject], call: str) -> bool:
    """Returns whether readers have got another reply while a call was running. Only timing has put the failure last."""
    since_start = dropwhile(lambda record: record.get("begin") != call, earlier)
    return any(is_model_call(name_of(record)) and "messageId" in object_in(record, "value") for record in since_start)


def _is_further_work(step: str, call: str) -> bool:
    """The steps around a call only end after it. Another call counts by its events, so that a silent one does not."""
    return bool(step) and not call.startswith(f"{step}/") and not is_model_call(step)
