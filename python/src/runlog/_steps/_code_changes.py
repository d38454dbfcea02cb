"""Implements `Run.changed`, which lets a program change its steps while older runs are open, like Temporal's `patched`.

For example, a deploy adds `if await run.changed("tax"): ...` between the steps `order` and `charge`:

    the log has                          `changed` returns
    order                                True, and it stores the marker step `%changed:tax`
    order, %changed:tax, charge          True
    order, charge                        False, because an earlier host got past this point with the old code
"""

from .._records._event_loop_turns import let_code_run
from .._step import Step
from ._execution import Execution
from ._framework import current_framework
from ._function_step import run_step


async def changed(execution: Execution, escaped_name: str) -> bool:
    """Returns whether the caller takes the new path."""
    scopes = execution.scopes
    marker = f"%changed:{escaped_name}"  # no step of the user has this name, because `%` is escaped
    order = scopes.order()  # knows which recorded calls this host has not repeated yet
    choices = order.change_markers  # the earlier results of `changed` in this scope

    # The log can also have `charge` because a parallel task called it before `changed`. So if a call is next in the
    # replay, let the other tasks repeat it first. If a result is next, do not yield: the code could then get that
    # result too early.
    if marker not in choices and order.is_call_due and not scopes.is_recorded(marker):
        await let_code_run()
    if marker in choices:
        return choices[marker]

    has_old_code_passed = order.has_unrepeated_calls and not scopes.is_recorded(marker)
    if before_pause := current_framework.get().before_pause:
        has_old_code_passed |= before_pause.has_passed_without(scopes.upcoming_name(marker))
    choices[marker] = not has_old_code_passed
    if choices[marker]:
        await run_step(execution, marker, _true)
    return choices[marker]


async def _true(_: Step) -> bool:
    return True
