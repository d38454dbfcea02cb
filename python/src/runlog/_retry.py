"""The option `retry` of a step: whether a failed attempt is followed by another one, and after which pause."""

import inspect
import math
import random
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, NotRequired, TypedDict

from ._cluster._nodes import logger
from ._durations import seconds_of
from ._errors import original_of
from ._option_names import check_names
from ._runtime._exit_guard import is_accident

_MAX_DELAY = 3600.0


class Retry(TypedDict):
    """A step has up to `attempts` attempts, with the first one. `delay` is the first pause, by default 1 second.

    The pause doubles, with jitter, up to one hour. The attribute `retry_after_ms` of an exception replaces it.

    With `when`, the step tries again only if that function returns True for the exception. After a timeout, it gets a
    TimeoutError whose `code` is `step_timeout`.
    """

    attempts: int
    delay: NotRequired[float | timedelta]
    when: NotRequired[Callable[[Any], object]]


@dataclass(frozen=True)
class Backoff:
    """A `Retry` that has been checked."""

    attempts: int = 1
    delay: float = 1.0
    when: Callable[[Any], object] | None = None

    @classmethod
    def of(cls, retry: Retry | None) -> "Backoff":
        """Raises TypeError or ValueError for a wrong option."""
        if retry is None:
            return cls()
        if not isinstance(retry, dict):
            raise TypeError(f"retry must be a dict with `attempts` and optionally `delay` and `when`, not {retry!r}")
        check_names("retry", retry, ("attempts", "delay", "when"))
        attempts, delay, when = retry.get("attempts"), retry.get("delay"), retry.get("when")
        if isinstance(attempts, bool) or not isinstance(attempts, int) or attempts < 1:
            raise ValueError(f"the attempts of retry must be a whole number from 1, not {attempts!r}")
        if when is not None and not _is_plain_function(when):
            raise TypeError(
                f"the `when` of retry must be a function that takes the exception and is not async: {when!r}"
            )
        return cls(attempts, cls.delay if delay is None else seconds_of(delay, "the delay of retry"), when)

    def allows(self, failures: int, error: Exception) -> bool:
        """Returns whether another attempt follows a failed one."""
        # `when` gets the user's own exception, also one like SystemExit, which the package has wrapped.
        try:
            return failures < self.attempts and (self.when is None or bool(self.when(original_of(error))))
        except BaseException as raised:
            if not is_accident(raised):  # pass on a request to stop, such as a cancel or Ctrl-C
                raise
            logger.exception("the `when` of a retry has raised, so its step does not try again")
            return False

    def pause(self, failures: int, error: Exception) -> float:
        """Returns the seconds between a failed attempt and the next one."""
        for exception in (error, error.__cause__):
            retry_after_ms = getattr(exception, "retry_after_ms", None)
            if isinstance(retry_after_ms, int | float) and 0 <= retry_after_ms < math.inf:
                return retry_after_ms / 1000
        doublings = min(failures - 1, 64)  # the limit keeps the power from overflowing
        doubled = self.delay * 2.0**doublings * random.uniform(1, 1.25)
        return min(doubled, max(self.delay, _MAX_DELAY))  # a `delay` above one hour is not shortened


def _is_plain_function(value: object) -> bool:
    return callable(value) and not isinstance(value, type) and not inspect.iscoroutinefunction(value)
