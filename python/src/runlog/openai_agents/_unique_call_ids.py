"""Makes the ids of tool calls unique. Some providers omit an id, or use it again.

The log and the names of steps need unique ids within a reply. The SDK needs them within a prompt.

An id can change on its way. The log has a hash instead of a long id, and the transcript adds a suffix to
an id that was used before (`without_suffix` removes it).
"""

from collections import Counter
from typing import Any

from .._api_types import JsonObject
from .._steps._execution import Execution
from .._tool_call_ids import logged_id, open_call_ids, without_suffix
from ._private_api import FAKE_RESPONSES_ID

_KEY_CHARS_IN_ID = 24  # how much of the step's idempotency key goes into a generated tool call id


def ensure_call_ids(items: list[JsonObject], step_key: str, taken: set[str]) -> None:
    """Changes a reply's items so that each tool call has a unique id, which the log and the step names need.

    An exact duplicate of a tool call is removed. A tool call gets a new id if it has none, if another tool call of the
    reply has the same, or if the id is in `taken`, which has the ids of the open tool calls of earlier runs.
    """
    first_calls: dict[str, object] = {}  # the name and the arguments of the first tool call with each id
    duplicates: list[int] = []
    for at, item in enumerate(items):
        if item["type"] != "function_call":
            continue
        id, call = item.get("call_id"), (item["name"], item["arguments"])
        if not id:
            needs_new_id = True
        elif id not in first_calls:
            first_calls[id] = call
            needs_new_id = logged_id(id) in taken
        elif first_calls[id] == call:
            duplicates.append(at)
            continue
        else:
            needs_new_id = True
        if needs_new_id:
            item["call_id"] = f"call_{step_key[:_KEY_CHARS_IN_ID]}_{at}"
    for at in reversed(duplicates):
        del items[at]


def open_ids_of_earlier_runs(execution: Execution) -> set[str]:
    """Returns the ids of the tool calls of earlier runs that still have no result."""
    # The keys of `has_result_by_call_id` are the calls for which this run has a start or a result.
    still_open = [
        id for id in open_call_ids(execution.messages) if without_suffix(id) not in execution.has_result_by_call_id
    ]
    return {*still_open, *map(without_suffix, still_open)}


def with_numbered_calls(items: list[Any]) -> list[Any]:
    """Returns a prompt in which repeated tool call ids are numbered: `a`, `a--2`, `a--3`.

    Some providers reuse an id, and the SDK would keep only the last result with it. In a prompt, the items from the
    transcript have its suffixes, but the SDK's items of the current run have none. So this removes the suffixes, and
    numbers all calls anew. A call then has the same id in each prompt, and each prompt begins with the one before.
    """
    uses: Counter[str] = Counter()
    newest: dict[str, str] = {}  # the numbered id of the newest call with each id
    numbered: list[Any] = []
    # An input can repeat a whole item, with the same item id. The SDK drops the repeat, so it gets no new number.
    item_ids: set[str] = set()
    for item in items:
        kind, id = item.get("type"), item.get("call_id")
        if kind == "function_call" and item.get("id") not in item_ids:
            sent = without_suffix(id)
            uses[sent] += 1
            newest[id] = f"{sent}--{uses[sent]}" if uses[sent] > 1 else sent
            # Chat Completions has no item ids, so the SDK gives all its items the same placeholder.
            item_ids |= {item.get("id")} - {None, FAKE_RESPONSES_ID}
        is_of_call = kind in ("function_call", "function_call_output") and id in newest
        numbered.append(item | {"call_id": newest[id]} if is_of_call else item)
    return numbered
