"""How a crash test follows the work on a run."""

from contextlib import AbstractContextManager, nullcontext
from typing import Literal

Moment = Literal["before", "text", "after", "stored", "waits", "end"]
"""Where a host can die. `before` and `after` are about the function of a step."""

_NOTHING = nullcontext()


class Probe:
    """Does nothing. A crash test gives the run a subclass, whose methods can stop the hold."""

    is_test = False
    """Whether the host must keep the run: during long waits, and if it cannot follow the records."""

    def step(self, name: str, *, repeat: bool, ordered: bool) -> AbstractContextManager[None]:
        """Encloses a step from its call to its outcome. `ordered` says whether a new host must repeat its order."""
        return _NOTHING

    def attempt(self, name: str, key: str) -> AbstractContextManager[None]:
        """Encloses one call of the function of a step."""
        return _NOTHING

    def node(self, moment: Moment, namespace: str) -> None:
        """Notes the progress of a graph's node."""

    def wrote(self, message_id: str) -> None:
        """Notes a part of a text. Any thread may call this."""

    def reach(self, moment: Moment, name: str = "") -> None:
        """Notes that a step waits, or that the run is about to end."""

    def ended(self, error: BaseException | None) -> None:
        """Notes that the host is done with the run."""
