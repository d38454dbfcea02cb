"""Compares the arguments of tool calls, to recognize a call whose id is missing.

Libraries nest arguments differently, add default values and convert numbers. So `distance` compares only the "leaves",
which are the scalar values with their nearest names: `{"to": {"city": "Rome"}}` has the one leaf `("city", "Rome")`.
"""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

Leaves = Counter[tuple[str, str]]


class PlacedLeaf(NamedTuple):
    """A scalar value with all its names."""

    path: tuple[str, ...]
    text: str


class Distance(NamedTuple):
    """How the arguments that a tool gets differ from those of a tool call.

    The smaller tuple is the better match. `lacking` comes first, because extra leaves are often only default values.
    """

    lacking: int
    extra: int

    @property
    def is_exact(self) -> bool:
        """Whether both have the same leaves."""
        return not self.lacking and not self.extra


def distance(given: Leaves, wanted: Leaves) -> Distance:
    """Counts the leaves that `given` lacks, and those that it adds."""
    return Distance(lacking=(wanted - given).total(), extra=(given - wanted).total())


def leaves_of(arguments: Any) -> Leaves:
    """Returns the leaves of arguments, which are JSON text or parsed."""
    return Counter((leaf.path[-1], leaf.text) for leaf in placed_leaves_of(arguments))


def placed_leaves_of(arguments: Any) -> Iterator[PlacedLeaf]:
    """Like `leaves_of`, with the whole path of each leaf."""
    with suppress(ValueError):
        if isinstance(arguments, str) and arguments.startswith('"'):  # the free text of a custom tool
            arguments = {"input": json.loads(arguments)}
    return _leaves_in(arguments, ())


def fingerprint_of(name: object, arguments: object) -> str:
    """Returns a text that is equal for equal tool calls. 5 equals 5.0, because SDKs convert numbers."""
    with suppress(ValueError):
        arguments = json.loads(arguments if isinstance(arguments, str) else json.dumps(arguments), parse_int=float)
    return json.dumps([name, arguments or {}], sort_keys=True)


def _leaves_in(value: Any, path: tuple[str, ...]) -> Iterator[PlacedLeaf]:
    """Yields each scalar as a text. Libraries convert between 5, 5.0 and "5", and parse JSON."""
    if isinstance(value, str):
        with suppress(ValueError, RecursionError):
            value = json.loads(value)
    *outer, name = path or ("",)
    if isinstance(value, dict):
        for field, inner in value.items():
            yield from _leaves_in(inner, (*path, field))
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from _leaves_in(inner, (*outer, f"{name}[{index}]"))
    elif value is not None:
        yield PlacedLeaf((*outer, name), str(int(value) if isinstance(value, float) and value.is_integer() else value))
