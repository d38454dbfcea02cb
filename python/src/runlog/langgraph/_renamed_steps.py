"""Fails a run before the retry of a node repeats a finished step under another name.

LangGraph gives a subgraph or a `task` a new namespace in each attempt of the node that calls it.
"""

from .._errors import RunlogError
from .._steps._execution import Execution
from ._namespaces import node_names
from ._node_attempts import attempts_of_caller

_REMEDY = "Give retry_policy only to the node or task that calls the step, and not to one around it."


def check_is_no_repeat(execution: Execution, step: str) -> None:
    """Raises if a new step has finished under another name in an earlier attempt of a node around it."""
    namespace, name = _split(step)
    for node, attempt in attempts_of_caller().items():
        for other_namespace, other_name in map(_split, attempt.finished_before):
            if other_name != name or node_names(other_namespace) != node_names(namespace):
                continue
            is_inside = all(one.startswith(f"{node}|") for one in (namespace, other_namespace))
            if is_inside and other_namespace != namespace:
                cause = f"The retry of the node {node_names(node)[-1]} would repeat the finished step {name}."
                raise execution.fail(RunlogError("steps_diverged", f"{cause} {_REMEDY}"))


def _split(step: str) -> tuple[str, str]:
    """Returns `node:ID` and `pay` for `node:ID#1/pay#2`."""
    scope, _, name = step.rpartition("/")
    return scope.rpartition("/")[2].rpartition("#")[0], name.rpartition("#")[0]
