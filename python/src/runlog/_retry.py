"""When a step that has raised an exception runs again."""

import math
import random
from dataclasses import dataclass
from datetime import timedelta
from typing import TypedDict

from ._times import seconds_of

_MAX_DELAY = 3600.0


class _Attempts(TypedDict):  # Python 3.10 has no NotRequired
    attempts: int


class Retry(_Attempts, total=False):
    """A step has up to `attempts` attempts, with the first one. `delay` is the first pause, by default 1 second.

    The pause doubles, with jitter, up to one hour. The attribute `retry_after_ms` of an exception replaces it.
    """

    delay: float | timedelta


@dataclass(frozen=True)
class Backoff:
    """A `Retry` that has been checked."""

    attempts: int = 1
    delay: float = 1.0

    @classmethod
    def of(cls, retry: Retry | None) -> "Backoff":
        """Raises TypeError or ValueError for a wrong option."""
        if retry is None:
            return cls()
        if not isinstance(retry, dict) or retry.keys() - {"attempts", "delay"}:
            raise TypeError(f"retry must be a dict with `attempts` and optionally `delay`, not {retry!r}")
        attempts, delay = retry.get("attempts"), retry.get("delay")
        if isinstance(attempts, bool) or not isinstance(attempts, int) or attempts < 1:
            raise ValueError(f"the attempts of retry must be a whole number from 1, not {attempts!r}")
        return cls(attempts) if delay is None else cls(attempts, seconds_of(delay, "the delay of retry"))

    def pause(self, failures: int, error: Exception) -> float:
        """Returns the seconds between a failed attempt and the next one."""
        for asked in (getattr(one, "retry_after_ms", None) for one in (error, error.__cause__)):
            if isinstance(asked, int | float) and 0 <= asked < math.inf:
                return asked / 1000
        doubled = self.delay * 2.0 ** min(failures - 1, 64) * random.uniform(1, 1.25)
        return min(doubled, max(self.delay, _MAX_DELAY))
