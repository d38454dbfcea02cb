"""Checks that a durable tool does not get the arguments that an approver has replaced.

The program passes the arguments to the tool, so runlog cannot apply an edit. A library can also nest them, add default
values and convert them. So only the values count that the edit has changed.
"""

from typing import Any

from ._tool_argument_similarity import PlacedLeaf, placed_leaves_of


def ignores_edit(given: Any, original: Any, edited: Any) -> bool:
    """Returns whether the `given` arguments have a value that an edit has replaced, or lack one that it only adds."""
    passed, before, after = (set(placed_leaves_of(arguments)) for arguments in (given, original, edited))
    old_values, new_values = before - after, after - before

    def is_passed(leaf: PlacedLeaf) -> bool:
        return any(_are_same(leaf, other) for other in passed)

    if new_values and all(map(is_passed, new_values)):
        return False  # a field that the edit has left out can come back as a default value
    return any(map(is_passed, old_values)) if old_values else bool(new_values)


def _are_same(first: PlacedLeaf, second: PlacedLeaf) -> bool:
    """The paths need only end alike, because a function can take all arguments as one object."""
    depth = min(len(first.path), len(second.path))
    return first.text == second.text and first.path[-depth:] == second.path[-depth:]
