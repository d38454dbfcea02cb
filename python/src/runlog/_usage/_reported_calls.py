"""A model call that the program reports itself, from its start on. So its loss leaves a gap, and no wrong sum."""

from types import TracebackType
from typing import Any, Self

from .._api_types import JsonObject
from .._breaks import has_reached_no_model
from ._model_calls import ModelCall
from ._provider_reports import gemini_report
from ._step_usage_check import checked_usage


class ReportedCall:
    """What `Step.model_call` returns. The call ends with its `with` block."""

    def __init__(self, call: ModelCall) -> None:
        self._call = call
        self._report: JsonObject | None = None

    def usage(self, tokens: dict[str, Any]) -> None:
        """Sets the counts so far, with the fields of `Step.usage`. The last ones count.

        Call it as soon as a reply begins, even without counts. After that, an error does not make the call free.
        """
        self._report = {}
        self._report = checked_usage(tokens)

    def gemini_usage(self, reply: dict[str, Any], tokens: dict[str, Any] | None = None) -> None:
        """Like `usage`, but reads the counts from the JSON of a reply of Gemini. `tokens` replaces some of them."""
        self._report = gemini_report(reply) | (tokens or {})

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if error and self._report is None and has_reached_no_model(error):
            self._call.end_as_free()
        else:
            self._call.end([self._report or {}], is_final=error is None)
