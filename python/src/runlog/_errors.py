"""The exceptions of the package, and the texts with which the log describes any exception."""

from dataclasses import dataclass
from typing import Any

# The codes of a step that has timed out, of a run that has timed out, and of a step whose result cannot be stored.
STEP_TIMEOUT = "step_timeout"
RUN_TIMEOUT = "run_timeout"
RESULT_NOT_STORED = "result_not_stored"

_MAX_CHARACTERS = 100_000  # of the text of an error, so that its record always fits into an append


class RunlogError(Exception):
    """A request that runlog or this package rejected.

    `code` names the cause, for example `lease_held`. `problem` is the response of the node, if there was one.
    """

    def __init__(self, code: str, detail: str = "", problem: dict[str, Any] | None = None) -> None:
        super().__init__(code, detail)
        self.code = code
        self.detail = detail
        self.problem = problem or {}

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}" if self.detail else self.code


class PublicError(Exception):
    """An error for the readers of a run. If it ends the agent, RUN_ERROR has its `message` and its `code`.

    That also holds if it is inside the exception that ends the agent: as the cause in `raise ... from`, in an exception
    group, or as the failure of a step or a child. Of several, the outermost one wins. Its own cause stays private.
    """

    def __init__(self, code: str, message: str) -> None:
        if not all(isinstance(text, str) and text for text in (code, message)):
            raise TypeError('PublicError needs two texts, as in PublicError("chat_too_long", "Start a new chat.")')
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return str(self.args[-1])  # the message, without the code


@dataclass(frozen=True)
class Cause:
    """What has made a step fail. It is the same on every host, and in every language."""

    name: str
    """The name of the exception's class."""
    message: str
    code: str | float | None = None
    """The exception's `code`."""
    status: int | None = None
    """The exception's `status` or `status_code`, or that of its `response`."""


class StepFailed(Exception):
    """A step has failed: its function has raised an exception or has timed out, or its child has not completed.

    Every host gets the same text and attributes. On the host that ran the function, `__cause__` is the exception. Other
    hosts make it again from its class, its `args`, and its public attributes that are JSON. If they have not imported
    the class, they use the nearest base class.
    """

    cause: Cause = Cause("StepFailed", "")
    code: str | None = None
    """`step_timeout`, `result_not_stored`, `question_expired`, or the code with which a child has failed."""
    run_id: str | None = None
    """The child that has not completed."""


class StepInterrupted(StepFailed):
    """A step with `repeat=False` was cut off or has timed out. Nobody knows whether it had its effect."""


class Exited(RuntimeError):
    """Carries an exception like SystemExit out of user code. asyncio would end the whole process for it."""

    def __init__(self, error: BaseException) -> None:
        super().__init__(describe(error))
        self.__cause__ = error


def original_of(error: BaseException) -> BaseException:
    """Returns the exception that user code has raised."""
    if isinstance(error, Exited):
        return error.__cause__ or error
    return error


def describe(error: BaseException) -> str:
    """Returns the text that the log keeps of an exception."""
    error = original_of(error)
    return f"{type(error).__name__}: {message_of(error)}"[:_MAX_CHARACTERS]


def message_of(error: BaseException) -> str:
    """Returns the text of an exception. That of a group also names the exceptions inside it."""
    try:
        text = str(error)
    except Exception:
        return "<exception str() failed>"
    inside = "; ".join(describe(one) for one in exceptions_in(error)[:10])
    return f"{text}: {inside}" if inside else text


def exceptions_in(error: BaseException) -> tuple[BaseException, ...]:
    """Returns the exceptions in a group."""
    return error.exceptions if isinstance(error, BaseExceptionGroup) else ()


NOT_THE_AGENTS_FAULT = ("unreachable", "unavailable", "overloaded", "closed")
"""The codes with which a run stops, and does not fail, if its host cannot read what the agent starts with."""
