"""Detects, for `Client.check`, when new code may give steps with the same name each other's results.

Steps whose records name no task are matched in the order of their calls: `fetch#1`, `fetch#2`. If a deploy makes a loop
parallel, the order can change, and each branch gets the stored result of the other one.

The symptom is an *early* call. For example, the earlier host has called `fetch#2` after the result of `parse#1`. If
this host calls `fetch#2` before that result, the call is early.
"""

from collections.abc import Collection

from ._dropped_model_calls import is_model_call

REORDERED = (
    "The step %s is called earlier than its record says, so the steps with this name can get each other's results. "
    "Keep the old order for open runs, and name each step after its item."
)


class EarlyCalls:
    """Watches the calls of one scope, and finds the first early one whose name is used more than once."""

    def __init__(self, recorded: Collection[str]) -> None:
        self._recorded = recorded
        self._early: dict[str, str] = {}  # from a name ("fetch") to its latest early step ("fetch#2")
        self.reordered: str | None = None
        """That early step, if any."""

    def call(self, step: str, *, is_early: bool) -> None:
        """Records the call of any step."""
        # The first one is enough. And as long as no call was early, there is nothing to check.
        if self.reordered or not (is_early or self._early):
            return
        name, _, number = step.rpartition("#")
        if is_early and not is_model_call(step):  # model calls with one name have the same request
            self._early[name] = step
        is_name_repeated = number != "1" or f"{name}#2" in self._recorded
        if is_name_repeated:
            self.reordered = self._early.get(name)
