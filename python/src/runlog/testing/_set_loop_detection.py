"""Finds a mistake that no simulated crash can show: steps in a loop over a set of strings.

Python randomizes the hashes of strings, so a new host would iterate over that set in another order, and could not
replay the run. But all hosts of a crash test share one process. So this file inspects the agent's loops directly.
"""

import asyncio
import gc
import operator
from collections.abc import Iterator
from typing import Any

from ._call_site import coroutines_of, line_of_frame

_SET_ITERATOR = type(iter(set[str]()))


class SetLoopDetector:
    """Watches the steps of one run.

    An iterator counts only if it advances between two steps. For example, `for name in {"a", "b"}` has 1 item left at
    its first step, and 0 at its second.
    """

    def __init__(self) -> None:
        self.step_in_loop = ""
        """The first step that was found in such a loop."""
        self._items_left_at_first_step: dict[object, int] = {}

    def check_current_task(self, event_loop: asyncio.AbstractEventLoop, step: str) -> None:
        """Checks the task that calls a step. That happens later, because only a suspended task shows its iterators."""
        if task := asyncio.current_task():
            event_loop.call_soon(self._check, task, step)

    def _check(self, task: asyncio.Task[Any], step: str) -> None:
        for iterator in _randomized_iterators_of(task):
            items_left = operator.length_hint(iterator)
            has_advanced = self._items_left_at_first_step.setdefault(iterator, items_left) != items_left
            if has_advanced and not self.step_in_loop:
                self.step_in_loop = step


def _randomized_iterators_of(task: asyncio.Task[Any]) -> Iterator[Any]:
    """Yields the iterators in the user's code over sets whose order depends on the process."""
    for coroutine in coroutines_of(task):
        is_users_code = bool(line_of_frame(coroutine.cr_frame))  # the line is "" for a frame of a library
        if not is_users_code:
            continue
        for value in _values_in_frame_of(coroutine):
            if isinstance(value, _SET_ITERATOR) and not all(map(_has_fixed_hash, _items_of(value))):
                yield value


def _values_in_frame_of(coroutine: Any) -> list[Any]:
    """The garbage collector lists what a frame refers to, including the hidden iterator of a `for` loop."""
    values = gc.get_referents(coroutine)  # the coroutine itself holds the values of its frame
    wrapping_iterators = [value for value in values if isinstance(value, enumerate | zip | map | filter)]
    return values + gc.get_referents(*wrapping_iterators)


def _items_of(iterator: object) -> list[object]:
    return [item for items in gc.get_referents(iterator) if isinstance(items, set | frozenset) for item in items]


def _has_fixed_hash(item: object) -> bool:
    """Returns whether an item has the same hash in each process."""
    return all(map(_has_fixed_hash, item)) if isinstance(item, tuple) else isinstance(item, int | float)
