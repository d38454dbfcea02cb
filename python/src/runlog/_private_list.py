"""A list that the runs of a branch save for their later runs. Readers never see it.

The node computes the list from step records: see `projection/privatelist`. A host only finds out what is new. Its
*pool* is the list with which the run has begun, followed by each new item that this host has stored since. A save
consists of ranges of the pool:

    {"list": "chat", "id": "b", "after": "a", "at": 2, "add": ["x"]}     The pool gets a third item.
    {"list": "chat", "id": "c", "after": "b", "keep": [[1, 3]]}          The list is now its last two items.

These records are no steps. So they have no place in the order of a replay, and can follow a Stop or a failure.
"""

import json
import secrets
import threading
from collections.abc import Iterable, Iterator
from typing import Any

from ._api_types import JsonObject
from ._cluster._api_paths import run_path
from ._deferred_branch import stopping_in_outage
from ._earlier_turn_records import cache_of
from ._errors import RunlogError
from ._events import step_record, to_bytes
from ._lease._append_size_limits import check_event
from ._runtime._thread_origins import context_of_caller
from ._steps._execution import Execution

_MAX_ITEMS = 1 << 20  # as in the node
_MAX_BYTES = 256 << 20
_RECORD_BYTES = 500_000  # of the items in one record, unless a single one is larger. Proxies often take at most 1 MB


class PrivateList:
    """What `Run.recall` returns."""

    items: list[Any]
    """What the earlier runs of the branch have saved last. Each host of the run gets the same, and may change it."""
    is_partial: bool
    """Whether items are missing, because an earlier run was deleted."""

    def __init__(self, store: "ListStore") -> None:
        self._store = store
        self.items = json.loads(b"[" + b",".join(store.first_items) + b"]")
        self.is_partial = store.is_partial

    def save(self, items: Iterable[Any]) -> None:
        """Replaces the list for later runs. The items are JSON, and only the new ones are stored.

        It does not wait. Inside a step, the save is stored with the step's result, or never. Otherwise it goes with the
        run's next append, also after a Stop or a failure. Any thread may call it.
        """
        if isinstance(items, str | bytes | dict):
            raise TypeError(f"save takes a list, not {type(items).__name__}")
        context_of_caller().run(self._store.save, [*map(to_bytes, items)])


class ListStore:
    """Writes the records of one list in one run. Items are JSON in UTF-8."""

    def __init__(self, execution: Execution, name: str, found: JsonObject, items: list[bytes]) -> None:
        """`found` is the response of the node, and `items` its list."""
        self._execution, self._name = execution, name
        self.first_items = items
        self.is_partial = bool(found.get("partial"))
        self._has_begun = bool(found.get("begun"))
        self._stored_saves: int = found.get("saves", 0)
        self._saves = 0  # outside steps
        self._lock = threading.Lock()

        # A copy of all items needs no earlier run. So it frees the runs that are overdue, and ends a loss.
        builds_on_found = "id" in found and not found.get("overdue") and not self.is_partial
        self._pool = [*items] if builds_on_found else []
        self._pool_id: str = found["id"] if builds_on_found else ""
        self._needs_run: str = found["needsRun"] if builds_on_found else execution.held_run.run_id
        self._indexes = {item: index for index, item in reversed([*enumerate(self._pool)])}

    def begin(self) -> None:
        """Saves the list with which the run begins, so that its later hosts get the same."""
        with self._lock:
            if not self._has_begun and self._may_write():
                self._has_begun = True
                self._write(self._record_of(self.first_items) | ({"partial": True} if self.is_partial else {}))

    def save(self, items: list[bytes]) -> None:
        """Stores a new list, unless an earlier host has got further."""
        _check_list_size(items)
        with self._lock:
            attempt = self._execution.scopes.attempt()
            if not attempt:
                self._saves += 1
            is_repeated = not attempt and self._saves <= self._stored_saves and self._is_behind()
            if is_repeated or not self._may_write():
                return
            if attempt:
                attempt.events.append(step_record(self._record_of(items)))
            else:
                self._write(self._record_of(items))

    def _is_behind(self) -> bool:
        """An earlier host has got further, or a failed run whose steps this one keeps. Its later saves must stay."""
        journal = self._execution.journal
        return self._execution.scopes.is_replaying() or journal.earlier_steps.has_kept_step_beyond(journal.finished)

    def _may_write(self) -> bool:
        """A run that has stopped for another reason than a cancel can go on elsewhere."""
        held_run = self._execution.held_run
        return not held_run.is_read_only and (not held_run.has_stopped or held_run.is_cancelled)

    def _record_of(self, items: list[bytes]) -> JsonObject:
        """Stores the items that are new, and returns the record that saves the list."""
        self._add_to_pool([*dict.fromkeys(item for item in items if item not in self._indexes)])
        ranges: list[list[int]] = []
        for item in items:
            if ranges and self._pool[ranges[-1][1] : ranges[-1][1] + 1] == [item]:
                ranges[-1][1] += 1
            else:
                ranges.append([self._indexes[item], self._indexes[item] + 1])
        record = self._next_record(keep=ranges, saves=self._saves, needsRun=self._needs_run)
        # The next turn is likely to begin with this list. The node checks that.
        known = b"\n".join([record["id"].encode(), *items])
        self._execution.held_run.loop.call_soon_threadsafe(_remember, self._execution, self._name, known)
        return record

    def _add_to_pool(self, items: list[bytes]) -> None:
        for batch in _batches_of(items):
            record = self._next_record(at=len(self._pool), add=[*map(json.loads, batch)])
            check_event(step_record(record))  # nobody waits for the append, so it must not be rejected
            self._write(record)
            self._indexes |= {item: index for index, item in enumerate(batch, len(self._pool))}
            self._pool += batch
            self._pool_id = record["id"]

    def _next_record(self, **fields: object) -> JsonObject:
        return {"list": self._name, "id": secrets.token_urlsafe(12), "after": self._pool_id, **fields}

    def _write(self, record: JsonObject) -> None:
        self._execution.writer.defer(step_record(record), also_after_stop=True)


async def recall(execution: Execution, name: str, *, partial: bool) -> PrivateList:
    """Reads a list at the first call with its name."""
    lists: dict[str, PrivateList] = execution.integrations.setdefault(PrivateList, {})
    found = lists.get(name) or lists.setdefault(name, PrivateList(await _read(execution, name)))
    if found.is_partial and not partial:
        cause = f"The private list {name} needs a run that was deleted or purged."
        raise RunlogError("run_deleted", f"{cause} Accept a partial list, or start a new thread.")
    found._store.begin()
    return found


async def _read(execution: Execution, name: str) -> ListStore:
    held_run = execution.held_run
    known_id, *known = cache_of(execution.nodes).get(_cache_key(execution, name)).split(b"\n")
    with stopping_in_outage(held_run):
        found = await execution.nodes.read(
            run_path(held_run.run_id, "/private-list"),
            {"name": name, "known": known_id.decode()},
            retry_timeout=held_run.retry_timeout,
        )
    items: list[bytes] = []
    for part in found["parts"]:
        items += known[slice(*part["known"])] if "known" in part else map(to_bytes, part["items"])
    return ListStore(execution, name, found, items)


def _remember(execution: Execution, name: str, known: bytes) -> None:
    cache_of(execution.nodes).put(_cache_key(execution, name), known)


def _cache_key(execution: Execution, name: str) -> object:
    return ListStore, execution.held_run.thread_id, name


def _check_list_size(items: list[bytes]) -> None:
    """No later run could read a larger list."""
    if len(items) > _MAX_ITEMS or sum(map(len, items)) > _MAX_BYTES:
        raise RunlogError("too_large", f"a private list can have {_MAX_ITEMS} items and {_MAX_BYTES >> 20} MiB")


def _batches_of(items: list[bytes]) -> Iterator[list[bytes]]:
    batch: list[bytes] = []
    size = 0
    for item in items:
        if batch and size + len(item) > _RECORD_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(item)
        size += len(item)
    if batch:
        yield batch
