"""In the runs of level 19, each checkpoint at which a tool's result is held back has a *guard*:

    ["writes", THREAD, NAMESPACE, CHECKPOINT, "%held", [[0, "branch:to:%held", NULL]]]

That is a pending write for a node that no graph has. A host that kept it in the state would diverge.
"""

from ..._records._held_result_guard import GUARD_NAME
from ._record_format import Operation


def is_guard(operation: Operation) -> bool:
    """Reports whether an operation is a guard, which must stay out of the state."""
    return bool(operation[0] == "writes" and operation[4] == GUARD_NAME)
