"""Implements `Run.changed`, which lets a program change its steps while older runs are open, like Temporal's `patched`.

The calling code takes the old path if an earlier host has come past this point without calling `changed`. Otherwise it
takes the new path, and a marker step stores that choice for later hosts.
"""

from .._records._event_loop_turns import let_code_run
from .._step import Step
from ._execution import Execution
from ._function_step import perform


async def changed(execution: Execution, escaped: str) -> bool:
    """Returns whether the caller takes the new path. `escaped` is the name of the change after `escape`."""
    # No step of the user has the marker's name, because `escape` replaces a `%`.
    scopes, marker = execution.scopes, f"%changed:{escaped}"
    order = scopes.order()
    choices = order.change_markers  # by marker: whether this scope takes the new path
    # Scenario: the earlier host has called the step `a` in one task, and then `changed` in a parallel task. On this
    # host, `changed` can come first. So if a recorded call is next in the replay, let the other tasks make it. If a
    # stored result is next, do not wait, because the code could then get other results ahead of this one.
    if marker not in choices and order.is_call_due and not scopes.is_recorded(marker):
        await let_code_run()
    if marker not in choices:
        # If recorded calls remain, an earlier host got past this point. Without a marker, it had the old code.
        takes_new_path = not order.has_unrepeated_calls or scopes.is_recorded(marker)
        choices[marker] = takes_new_path
        if takes_new_path:
            await perform(execution, marker, _true)
    return choices[marker]


async def _true(_: Step) -> bool:
    return True
