"""Notices when the steps with one name may get each other's results."""

from collections.abc import Callable, Collection

from ._model_calls import is_model_call

REORDERED = (
    "The step %s is called earlier than its record says, so the steps with this name can get each other's results. "
    "Keep the old order for open runs, and name each step after its item."
)


class EarlyCalls:
    """The numbers of steps follow the order of the calls.

    So a call that comes before a result that it has followed on an earlier host can be that of another branch.
    """

    def __init__(self, recorded: Collection[str], on_reordered: Callable[[str], None]) -> None:
        self._recorded, self._on_reordered = recorded, on_reordered
        self._early: dict[str, str] = {}  # the first early step with each name
        self.reordered: str | None = None
        """The first early step whose name repeats."""

    def call(self, step: str, *, is_early: bool) -> None:
        """Notes the call of any step."""
        if self.reordered or not (is_early or self._early):
            return
        name, _, number = step.rpartition("#")
        if is_early and not is_model_call(step):  # model calls with one name have the same request
            self._early[name] = step
        if number != "1" or f"{name}#2" in self._recorded:
            self.reordered = self._early.get(name)
        if self.reordered:
            self._on_reordered(self.reordered)
