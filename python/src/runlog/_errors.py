"""The exceptions of the package."""

from typing import Any


class RunlogError(Exception):
    """A request that runlog or this package rejected.

    `code` names the cause, for example `lease_held`. `problem` is the answer of the node, if there was one.
    """

    def __init__(self, code: str, detail: str = "", problem: dict[str, Any] | None = None) -> None:
        super().__init__(code, detail)
        self.code = code
        self.detail = detail
        self.problem = problem or {}

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}" if self.detail else self.code


class StepFailed(Exception):
    """The function of a step raised an exception.

    Every host gets the same text. On the host that ran the function, `__cause__` is the exception.
    """


class StepInterrupted(StepFailed):
    """A host died during a step with `repeat=False`. Nobody knows whether the step had its effect."""


def describe(error: BaseException) -> str:
    """Returns the text that the log keeps of an exception."""
    return f"{type(error).__name__}: {error}"[:10_000]
