"""Keeps the exception of a durable tool from readers if the tool could not tell which call it serves.

That call gets its result from the next request to a model. OpenAI's APIs have no flag for an error. So only the
message of the exception shows which result the library has made of it.
"""

import json

from ..._errors import StepFailed
from ..._records._failures import error_for_readers
from ..._steps._execution import Execution


class UnmatchedErrors:
    """The failures of the steps that give no call a result. A replay raises them again."""

    def __init__(self, _: Execution) -> None:
        self._failures: list[StepFailed] = []

    def add(self, failure: StepFailed) -> None:
        self._failures.append(failure)

    def for_readers(self, result: str) -> str | None:
        """Returns what readers get instead of a result that quotes one of the exceptions, or else None."""
        return next((error_for_readers(one) for one in self._failures if _quotes(result, one.cause.message)), None)


def _quotes(text: str, message: str) -> bool:
    escaped = (repr(message), json.dumps(message), json.dumps(message, ensure_ascii=False))
    return bool(message) and (message in text or any(form[1:-1] in text for form in escaped))
