"""Tells the checks at the end of a run whether that run completes."""

from .._steps._execution import Execution


def completes(execution: Execution) -> bool:
    """Returns False if a run whose agent has returned pauses or must fail, or is a read-only check of a replay."""
    has_interrupt = any("interrupt" in note for note in execution.notes)
    return not (has_interrupt or execution.held_run.is_read_only or execution.fatal.error)
