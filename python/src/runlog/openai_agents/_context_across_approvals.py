"""Carries the changes of the user's context object from a run that waits for approvals to the run that resumes it.

The context itself is not stored, because it can have secrets. Each run makes its own, and the later run applies to it
what the tools of the earlier run have changed.
"""

from typing import Any

from .._api_types import JsonObject
from .._context._diff_application import apply_changes
from .._context._row_checks import check_rows
from .._context._snapshot import snapshot
from .._context._snapshot_diff import changes_between
from .._context._values import Unstorable
from .._errors import RunlogError


class ContextChanges:
    """The changes of a context since this object was made."""

    def __init__(self, context: Any) -> None:
        self._context = context
        self._before = snapshot(context)

    def dump(self) -> JsonObject:
        """Returns a field for the value of a step: the `changes`, or why they are `lost`."""
        try:
            return {"changes": changes_between([self._before], snapshot(self._context))}
        except Unstorable as error:
            return {"lost": str(error)}

    def restore(self, value: JsonObject) -> None:
        """Applies what `dump` has returned in an earlier run. It raises RunlogError if it cannot."""
        try:
            if "lost" in value:
                raise Unstorable(value["lost"])
            apply_changes(self._context, value["changes"])
            check_rows(self._context, value["changes"])
        except Exception as error:
            reason = str(error) if isinstance(error, Unstorable) else "it does not fit the context of this run"
            detail = f"The context has changed before the approval, and this run cannot restore the change: {reason}."
            raise RunlogError("context_lost", detail) from error
