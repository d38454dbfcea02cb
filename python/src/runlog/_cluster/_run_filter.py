"""Turns the filter of a list or a search into query parameters."""

from collections.abc import Mapping
from datetime import datetime
from typing import NamedTuple

from .._api_types import Query
from .._events import as_text

Metadata = Mapping[str, str | int | float | bool]

# A node rejects a time before November 1985, except 0 and 1, because such a number is probably a duration or seconds.
_LAST_YEAR_AS_ZERO = 1985


class RunFilter(NamedTuple):
    """Selects runs or threads by other things than their ids."""

    metadata: Metadata | None = None
    since: datetime | None = None
    until: datetime | None = None
    agent: str | None = None
    min_duration_ms: int | None = None
    children: bool = True


def query_of(filter: RunFilter) -> Query:
    """Returns the parameters for a filter."""
    times = {"since": filter.since, "until": filter.until}
    query: Query = {name: time_of_date(time) for name, time in times.items() if time is not None}
    if filter.agent is not None:
        query["agent"] = filter.agent
    for name, value in (filter.metadata or {}).items():
        if not isinstance(value, str | int | float):
            raise TypeError(f"the filter for {name!r} must be a str, a number or a bool, not {type(value).__name__}")
        query[f"metadata.{name}"] = as_text(value)
    if filter.min_duration_ms is not None:
        query["minDurationMs"] = filter.min_duration_ms
    if not filter.children:
        query["children"] = "none"
    return query


def time_of_date(time: datetime) -> int:
    """Returns milliseconds since 1970. A time from long ago becomes 0, or a node would take it for a duration."""
    if not isinstance(time, datetime):
        raise TypeError(f"a time must be a datetime, not {type(time).__name__}")
    return round(time.timestamp() * 1000) if time.year > _LAST_YEAR_AS_ZERO else 0
