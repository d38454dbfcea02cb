"""Adds the tenant's prefix to the ids that a program sends, and removes it from those that the program receives."""

from collections.abc import Callable, Collection
from typing import cast

from .._api_types import JsonObject, Query

_RUN_ID_FIELDS = ("runId", "parentRunId", "byRunId", "callerRunId", "takenBy", "retryOf", "firstRunId", "lastRunId")
_ID_FIELDS = (*_RUN_ID_FIELDS, "resultRunId", "threadId", "scheduleId", "runIds", "activeRuns")
_NESTED_FIELDS = ("activeRun", "runs", "queued", "interrupts", "hits", "groups", "example")
_GRANT_TARGETS = ("prefix", "thread", "run", "stream")


class Tenant:
    """With the tenant `acme`, the program's `chat-1` is `acme:chat-1` in the cluster. Without one, nothing changes."""

    def __init__(self, name: str | None = None) -> None:
        # A name is not empty, and has no colon, except for an optional one at its end: `acme` or `acme:`.
        if name is not None and (not isinstance(name, str) or not name.rstrip(":") or ":" in name.removesuffix(":")):
            raise ValueError(f'a tenant is the part of an id before the first ":", not {name!r}')
        self.prefix = "" if name is None else f"{name.removesuffix(':')}:"

    def in_cluster[T](self, id: T) -> T:
        """Returns the id that the cluster has. An id that has its tenant already stays as it is."""
        return cast(T, self.prefix + id) if isinstance(id, str) and not id.startswith(self.prefix) else id

    def in_program[T](self, id: T) -> T:
        """Returns the id that the program sees. This is the reverse of `in_cluster`."""
        if not self.prefix or not isinstance(id, str):
            return id
        plain = id.removeprefix(self.prefix)
        # `acme:` and `acme:acme:x` keep their prefix: the first would be empty, and `in_cluster` would not restore the
        # second.
        return cast(T, plain if plain and not plain.startswith(self.prefix) else id)

    def selection(self, prefix: str | None, thread_id: str | None = None, thread_prefix: str | None = None) -> Query:
        """Returns the query parameters that select the items of a list, such as runs or threads, by their ids.

        The list has only this tenant, also if the credential may read all tenants.
        """
        # An empty `prefix` becomes the tenant's prefix, which selects all its ids. That is not needed with
        # `thread_prefix`, which gets the tenant's prefix itself.
        return {
            "prefix": self.in_cluster(prefix if thread_prefix else prefix or "") or None,
            "threadId": self.in_cluster(thread_id),
            "threadPrefix": self.in_cluster(thread_prefix or None),
        }

    def sent(self, fields: JsonObject) -> JsonObject:
        """Returns the fields of a request with the ids of the cluster."""
        return self._translated(fields, _ID_FIELDS, self.in_cluster)

    def received[T](self, response: T) -> T:
        """Returns a run, a thread, an interrupt or another response with the ids of the program."""
        if not self.prefix or not isinstance(response, dict):
            return response
        with_own_ids = self._translated(response, _ID_FIELDS, self.in_program)
        return cast(T, self._translated(with_own_ids, _NESTED_FIELDS, self.received))

    def grant(self, grant: JsonObject) -> JsonObject:
        """Returns a grant that applies to ids of the cluster."""
        return self._translated(grant, _GRANT_TARGETS, self.in_cluster)

    def sent_event(self, event: JsonObject) -> JsonObject:
        """Like `sent`, for an event. Only the events of the types RUN_* have ids of runs."""
        return self.sent(event) if self.prefix and _is_about_run(event) else event

    def received_event(self, event: JsonObject) -> JsonObject:
        """Like `received`, for an event."""
        if not self.prefix:
            return event
        if event.get("type") == "CUSTOM" and event.get("name") in ("runlog.queued", "runlog.taken"):
            return event | {"value": self.received(event.get("value"))}
        return self._translated(event, _ID_FIELDS, self.in_program) if _is_about_run(event) else event

    def _translated(self, fields: JsonObject, names: Collection[str], change: Callable[[object], object]) -> JsonObject:
        """Returns a copy in which `change` is applied to the fields with these names, or to their items."""
        if not self.prefix:
            return fields
        return fields | {
            name: [*map(change, value)] if isinstance(value, list) else change(value)
            for name, value in fields.items()
            if name in names
        }


def _is_about_run(event: object) -> bool:
    return isinstance(event, dict) and str(event.get("type")).startswith("RUN_")
