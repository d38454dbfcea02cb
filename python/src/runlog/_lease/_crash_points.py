"""The points in the work on a run at which a crash test can observe the host, and kill it."""

from contextlib import AbstractContextManager, nullcontext
from typing import Literal

Moment = Literal["before", "text", "after", "stored", "waits", "end"]
"""Where a host can die.

- `before` and `after`: around the function of a step. At `after`, its result is not stored yet.
- `text`: inside the text that a step streams.
- `stored`: after the result of a step is stored.
- `waits`: while a step waits.
- `end`: before the end of the run is stored.
"""

_NOTHING = nullcontext()


class CrashProbe:
    """The hooks of a crash test, which do nothing here.

    A test gives the run a subclass, whose methods can stop the run.
    """

    is_crash_test = False
    """Whether this is a crash test. The host then keeps the run during long waits, and if the agent diverges."""

    def step(self, name: str, *, repeat: bool, ordered: bool) -> AbstractContextManager[None]:
        """Encloses a step from its call to its outcome. `ordered` says whether a new host must repeat its order."""
        return _NOTHING

    def attempt(self, name: str, key: str) -> AbstractContextManager[None]:
        """Encloses one call of the function of a step."""
        return _NOTHING

    def node(self, moment: Moment, namespace: str) -> None:
        """Reports the progress of a node of a LangGraph graph."""

    def wrote(self, message_id: str) -> None:
        """Reports a part of a text. Any thread may call this."""

    def reach(self, moment: Moment, name: str = "") -> None:
        """Reports that a step waits, or that the run is about to end."""

    def ended(self, error: BaseException | None) -> None:
        """Reports that the host is done with the run."""
