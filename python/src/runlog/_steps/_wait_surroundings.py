"""Finds the steps and the parts of a framework, such as graph nodes, inside which a step waits.

A host releases a run that only waits, and the next host runs all code around the waits again. The surroundings of a
wait say which code that is, and whether it may run again.
"""

from collections.abc import Callable, Collection
from contextvars import copy_context
from dataclasses import dataclass

from .._lease._drain_gate import DrainGate
from .._step import Attempt
from ._framework import current_framework
from ._scope import Scopes


@dataclass(frozen=True)
class Surroundings:
    """Where in the agent a step waits."""

    attempts: list[Attempt]
    """The steps around it, the innermost first."""
    parts: Collection[object]
    """The running parts of a framework around it, such as the nodes of a graph."""
    can_release: Callable[[], bool]
    """Returns whether the next host can run these parts again."""


IN_AGENT = Surroundings([], (), lambda: True)
"""Outside all steps and frameworks."""


def surroundings_of_caller(scopes: Scopes, gate: DrainGate) -> Surroundings:
    """Returns the steps and the framework parts that enclose the calling code."""
    if scopes.is_in_agent():
        return IN_AGENT
    framework, context = current_framework.get(), copy_context()
    # The gate has all running work: the attempts of steps, and the parts of frameworks.
    parts = [part for part in gate.steps if not isinstance(part, Attempt) and framework.encloses(part)]
    return Surroundings([*scopes.enclosing()], parts, lambda: context.run(framework.can_release))
