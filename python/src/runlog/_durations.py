"""Checks and converts the durations and times that users give.

The package takes seconds, and the log has milliseconds since 1970.
"""

import math
from datetime import UTC, datetime, timedelta

from ._clock import Clock

_MAX_SECONDS = 1e9  # a larger number is a time since 1970 that was given by mistake
_MAX_TIMEOUT_SECONDS = 400 * 86_400  # runlog's limit for every timeout is 400 days


def seconds_of(duration: float | timedelta, what: str) -> float:
    """Checks a duration that the user has given as `what`."""
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise TypeError(f"{what} must be a number of seconds or a timedelta, not {type(duration).__name__}")
    if not 0 <= seconds < _MAX_SECONDS:
        raise ValueError(f"{what} must be a duration from 0 seconds to 31 years, not {duration}")
    return seconds


def seconds_left(duration: float | timedelta, what: str) -> float:
    """Like `seconds_of`, but a negative duration counts as 0.

    For example, an agent sleeps for `deadline - time.time()`. On a later host, that can be negative. The call must not
    raise then, because the replay must still reach its step.
    """
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    return 0.0 if isinstance(seconds, int | float) and seconds < 0 else seconds_of(duration, what)


def timeout_of(timeout: float | timedelta | None, what: str = "timeout") -> float | None:
    """Checks a timeout that the user has given as `what`, and returns its seconds."""
    seconds = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
    if seconds is None:
        return None
    if isinstance(seconds, int | float) and not 0.001 <= seconds <= _MAX_TIMEOUT_SECONDS:
        raise ValueError(f"{what} must be from 0.001 seconds to 400 days, not {timeout}")
    return seconds_of(seconds, what)


def timeout_ms(timeout: float | timedelta | None) -> int | None:
    """Checks a timeout, and returns it as the HTTP API takes it."""
    seconds = timeout_of(timeout)
    return None if seconds is None else round(seconds * 1000)


def end_of(time: float | timedelta | datetime, clock: Clock) -> int:
    """Returns when a sleep ends that begins now, in milliseconds since 1970 on the run's `clock`.

    A datetime is read as a time of this host's wall clock, and is converted to the run's clock.
    """
    if not isinstance(time, datetime):
        return clock.after(seconds_left(time, "the time of a sleep, unless it is a datetime,"))
    return max(0, math.ceil(clock.of_wall_time(_with_zone(time).timestamp() * 1000)))


def iso_text(time: datetime) -> str:
    """Returns a time as AG-UI writes it."""
    return _with_zone(time).astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _with_zone(time: datetime) -> datetime:
    if time.utcoffset() is None:
        raise ValueError(f"the datetime {time} needs a time zone, because hosts can be in different ones")
    return time
