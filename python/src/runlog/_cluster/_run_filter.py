"""Turns the filter of a list or a search into query parameters, and checks that the nodes know them."""

from collections.abc import Mapping
from datetime import datetime
from typing import NamedTuple

from .._api_types import Query
from .._events import as_text
from ._levels import LEVEL_9_RETRIES, LEVEL_12_CHANGES, LEVEL_13_LIFETIMES, LEVEL_15_IDLE_RUNS, Levels

Metadata = Mapping[str, str | int | float | bool]

# A node rejects a time before November 1985, except 0 and 1, because such a number is probably a duration or seconds.
_LAST_YEAR_AS_ZERO = 1985


class RunFilter(NamedTuple):
    """The filters that an older node would ignore. Each needs a minimum level, the version of the cluster's rules."""

    metadata: Metadata | None = None
    since: datetime | None = None
    until: datetime | None = None
    agent: str | None = None
    thread_prefix: str | None = None
    min_duration_ms: int | None = None
    children: bool = True


async def query_of(filter: RunFilter, levels: Levels) -> Query:
    """Returns the parameters for a filter. It raises RunlogError if a node would ignore one of them."""
    query = period_of(filter.since, filter.until)
    if filter.agent is not None:
        query["agent"] = filter.agent
    for name, value in (filter.metadata or {}).items():
        if not isinstance(value, str | int | float):
            raise TypeError(f"the filter for {name!r} must be a str, a number or a bool, not {type(value).__name__}")
        query[f"metadata.{name}"] = as_text(value)
    if query:
        await levels.require(LEVEL_9_RETRIES, f"the filter {', '.join(query)}")
    if filter.thread_prefix:  # the caller adds this parameter itself, because it needs the tenant's prefix
        await levels.require(LEVEL_12_CHANGES, "the filter thread_prefix")
    if filter.min_duration_ms is not None:
        await levels.require(LEVEL_13_LIFETIMES, "the filter min_duration")
        query["minDurationMs"] = filter.min_duration_ms
    if not filter.children:
        await levels.require(LEVEL_15_IDLE_RUNS, "children=False")
        query["children"] = "none"
    return query


def period_of(since: datetime | None, until: datetime | None) -> Query:
    """Returns the parameters for the times that are given."""
    times = {"since": since, "until": until}
    return {name: time_of_date(time) for name, time in times.items() if time is not None}


def time_of_date(time: datetime) -> int:
    """Returns milliseconds since 1970. A time from long ago becomes 0, or a node would take it for a duration."""
    if not isinstance(time, datetime):
        raise TypeError(f"a time must be a datetime, not {type(time).__name__}")
    return round(time.timestamp() * 1000) if time.year > _LAST_YEAR_AS_ZERO else 0
