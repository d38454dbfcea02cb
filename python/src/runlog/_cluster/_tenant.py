"""Translates between the ids of a program and those of the cluster."""

from collections.abc import Callable, Collection
from typing import Any, TypeVar, cast

from .._events import Json

T = TypeVar("T")

_RUN_IDS = ("runId", "parentRunId", "byRunId", "callerRunId", "takenBy", "retryOf", "firstRunId", "lastRunId")
_IDS = (*_RUN_IDS, "threadId", "scheduleId", "runIds", "activeRuns")
_NESTED = ("activeRun", "runs", "queued", "interrupts", "hits")
_GRANTED = ("prefix", "thread", "run", "stream")


class Tenant:
    """With the tenant `acme`, the program's `chat-1` is `acme:chat-1` in the cluster. Without one, nothing changes."""

    def __init__(self, name: str | None = None) -> None:
        if name is not None and (not isinstance(name, str) or not name.rstrip(":") or ":" in name.removesuffix(":")):
            raise ValueError(f'a tenant is the part of an id before the first ":", not {name!r}')
        self.prefix = "" if name is None else f"{name.removesuffix(':')}:"

    def in_cluster(self, id: T) -> T:
        """Returns the id that the cluster has. An id that has its tenant already stays as it is."""
        return cast(T, self.prefix + id) if isinstance(id, str) and not id.startswith(self.prefix) else id

    def in_program(self, id: T) -> T:
        """Is the reverse of `in_cluster`."""
        if not self.prefix or not isinstance(id, str):
            return id
        plain = id.removeprefix(self.prefix)
        return cast(T, plain if plain and not plain.startswith(self.prefix) else id)

    def selection(self, prefix: str | None, thread_id: str | None = None, thread_prefix: str | None = None) -> Json:
        """Returns the parameters of a list. It has only this tenant, also on a node that serves everybody."""
        return {
            "prefix": self.in_cluster(prefix if thread_prefix else prefix or "") or None,
            "threadId": self.in_cluster(thread_id),
            "threadPrefix": self.in_cluster(thread_prefix or None),
        }

    def sent(self, members: Json) -> Json:
        """Returns the members of a request with the ids of the cluster."""
        return self._translated(members, _IDS, self.in_cluster)

    def received(self, answer: Any) -> Any:
        """Returns a run, a thread, a question or another answer with the ids of the program."""
        if not self.prefix or not isinstance(answer, dict):
            return answer
        return self._translated(self._translated(answer, _IDS, self.in_program), _NESTED, self.received)

    def grant(self, grant: Json) -> Json:
        """Returns a grant that applies to ids of the cluster."""
        return self._translated(grant, _GRANTED, self.in_cluster)

    def sent_event(self, event: Json) -> Json:
        """Is `sent` for an event. Only events about runs name runs."""
        return self.sent(event) if self.prefix and _is_about_run(event) else event

    def received_event(self, event: Json) -> Json:
        """Is `received` for an event."""
        if not self.prefix:
            return event
        if event.get("type") == "CUSTOM" and event.get("name") in ("runlog.queued", "runlog.taken"):
            return event | {"value": self.received(event.get("value"))}
        return self._translated(event, _IDS, self.in_program) if _is_about_run(event) else event

    def _translated(self, members: Json, names: Collection[str], change: Callable[[Any], Any]) -> Json:
        if not self.prefix:
            return members
        return members | {
            name: [*map(change, value)] if isinstance(value, list) else change(value)
            for name, value in members.items()
            if name in names
        }


def _is_about_run(event: object) -> bool:
    return isinstance(event, dict) and str(event.get("type")).startswith("RUN_")
