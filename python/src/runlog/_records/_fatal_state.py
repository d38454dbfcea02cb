"""Makes a run fail although its agent may catch the error.

Some errors leave no safe way to continue. For example, the agent of a new host calls other steps than the recorded
ones. Such an error is stored once for the run, and each further step raises it again.
"""

import asyncio
from collections.abc import Callable

from .._errors import RunlogError


class FatalState:
    """Holds the error with which a run must fail, whatever its agent does.

    Once it is set, no step begins or returns.
    """

    def __init__(self) -> None:
        self.error: RunlogError | None = None
        self.late_calls = 0
        """The number of steps that the agent has called after the error."""
        self.waiting: set[asyncio.Future[None]] = set()
        """The futures of waiting steps. `fail` resolves them, so that these steps wake up and raise the error."""
        self.has_short_grace = False
        """Whether the replay waits only briefly for the code to repeat a recorded call.

        That is so in a crash test, and in a read-only check of a run.
        """
        self.on_divergence: Callable[[RunlogError], None] = lambda _: None
        """Gets the error `steps_diverged` before the agent does."""

    def fail(self, error: RunlogError) -> RunlogError:
        """Makes the run fail. The first error counts, and is returned."""
        self.error = self.error or error
        if self.error.code == "steps_diverged":
            self.on_divergence(self.error)
        for future in self.waiting:
            if not future.done():
                future.set_result(None)
        return self.error

    def check(self) -> None:
        """Raises the error, if there is one."""
        if self.error:
            raise self.error
