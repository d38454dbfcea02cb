"""Detects when steps with the same name may get each other's results.

Such steps are numbered in the order of their calls. A call is early if it comes before a result that it has followed
on an earlier host. It can then come from another parallel branch of the code, and get the wrong number.
"""

from collections.abc import Callable, Collection

from ._model_calls import is_model_call

REORDERED = (
    "The step %s is called earlier than its record says, so the steps with this name can get each other's results. "
    "Keep the old order for open runs, and name each step after its item."
)


class EarlyCalls:
    """Watches the calls of one scope, and reports the first early one whose name is used more than once."""

    def __init__(self, recorded: Collection[str], on_reordered: Callable[[str], None]) -> None:
        self._recorded, self._on_reordered = recorded, on_reordered
        self._early: dict[str, str] = {}  # the first early step with each name
        self.reordered: str | None = None
        """The first early step whose name repeats."""

    def call(self, step: str, *, is_early: bool) -> None:
        """Records the call of any step."""
        if self.reordered or not (is_early or self._early):
            return
        name, _, number = step.rpartition("#")
        if is_early and not is_model_call(step):  # model calls with one name have the same request
            self._early[name] = step
        if number != "1" or f"{name}#2" in self._recorded:
            self.reordered = self._early.get(name)
        if self.reordered:
            self._on_reordered(self.reordered)
