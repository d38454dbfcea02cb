"""What step records say about failures, and the errors that agents get from these records."""

import traceback
from collections.abc import Iterator

from .._api_types import JsonObject
from .._errors import (
    RESULT_NOT_STORED,
    STEP_TIMEOUT,
    Cause,
    PublicError,
    StepFailed,
    StepInterrupted,
    describe,
    exceptions_in,
    original_of,
)
from .._events import INTERRUPTED, TIMED_OUT
from ._exception_codec import MAX_TEXT_BYTES, cause_of, cut, exception_of

_MAX_BY = 100  # step names in the field `by` of a record
_STEP = "_runlog_step"  # an attribute of an exception: the run and the name of the step that has failed with it
_STORED = "_runlog_stored"  # an attribute of a StepFailed: the `cause`, `code` and `runId` of its record
_PUBLIC = "_runlog_public"  # an attribute of a StepFailed and of its `__cause__`: the `public` of the stored cause


def attempt_fields(error: BaseException) -> JsonObject:
    """Returns what the record of any failed attempt says about its exception."""
    return {"error": describe(error), "stack": _stack_of(original_of(error))}


def error_fields(error: BaseException, run_id: str) -> JsonObject:
    """Returns what the record of a failed step says about its exception."""
    stored: JsonObject = vars(error).get(_STORED) or {"cause": cause_of(error)}
    return attempt_fields(error) | stored | {"cause": _with_public(stored["cause"], error)} | _by(error, run_id)


def unstored_fields(error: BaseException) -> JsonObject:
    """Returns the fields for the record of a step whose function has returned a value that cannot be stored."""
    return attempt_fields(error) | {"cause": cause_of(error), "code": RESULT_NOT_STORED}


def is_unstored(record: JsonObject) -> bool:
    """Returns whether the step's own function has returned a value that could not be stored.

    A step around it, or the call of a child, only inherits the error code.
    """
    return record.get("code") == RESULT_NOT_STORED and "by" not in record and "runId" not in record


def timeout_error(name: str, seconds: float) -> TimeoutError:
    """Returns the exception with which an attempt times out."""
    error = TimeoutError(f"the step {name} has timed out after {round(seconds * 1000)} ms")
    vars(error)["code"] = STEP_TIMEOUT
    return error


def timeout_fields(error: TimeoutError, *, repeat: bool) -> JsonObject:
    """Returns the fields for the record of a step that has timed out. Its function may still have its effect."""
    outcome: JsonObject = {"error": str(error), "cause": cause_of(error)} if repeat else {"interrupted": True}
    return outcome | {"code": STEP_TIMEOUT}


def failure_of(error: BaseException, run_id: str) -> JsonObject:
    """Returns the step record about the exception with which a run has failed."""
    error = original_of(error)
    failure = cause_of(error) | {"stack": _stack_of(error)}
    if cause := _cause_of_step_in(error):
        failure = {name: failure[name] for name in ("name", "message", "stack", "code", "status") if name in failure}
        failure["cause"] = _with_public(cause, error)  # the caller of a child gets this
    return {"failure": _with_public(failure, error)} | _by(error, run_id)


def public_in(error: BaseException) -> JsonObject | None:
    """Returns the `code` and `message` of the outermost PublicError in an exception, also in a step or in a child.

    A `__context__` does not count, because the program has handled that error.
    """
    for one in _tree_of(error, with_contexts=False):
        if stored := vars(one).get(_PUBLIC):
            return dict(stored)
        if isinstance(one, PublicError) and {"code", "message"} <= vars(one).keys():
            return {"code": cut(one.code), "message": cut(one.message)}
    return None


def refusal_in(error: BaseException) -> str | None:
    """Returns the text with which runlog itself has made an agent fail, also in a step or in a child."""
    return (_cause_of_step_in(error) or cause_of(error)).get("refusal")


def failed_result(record: JsonObject) -> str:
    """Returns the result that a tool call gets with the record of a failed or interrupted step."""
    return str(record.get("error", TIMED_OUT if record.get("code") == STEP_TIMEOUT else INTERRUPTED))


def error_of(record: JsonObject, run_id: str, raised: BaseException | None = None) -> StepFailed:
    """Returns the error of a failed or interrupted step. `raised` is the exception, if the function has run here."""
    name = record["step"]
    stored = {field: record[field] for field in ("code", "runId") if record.get(field)}
    if record.get("interrupted"):
        what = "has timed out" if record.get("code") == STEP_TIMEOUT else "was cut off"
        error: StepFailed = StepInterrupted(f"the step {name} {what}, and may have had its effect")
        error.code = stored.get("code")
        cause = cause_of(error)
    else:
        error, cause = StepFailed(record["error"]), _stored_cause(record)
        if raised is not None and _STORED in vars(raised):  # it is the error of an inner step
            raised = raised.__cause__ or raised
        error.__cause__ = exception_of(cause) if raised is None else original_of(raised)
        mark_failed_step(error.__cause__, run_id, name)
        vars(error)[_PUBLIC] = vars(error.__cause__)[_PUBLIC] = cause.get("public")
    error.cause = Cause(cause["name"], cause["message"], cause.get("code"), cause.get("status"))
    error.code, error.run_id = stored.get("code"), stored.get("runId")
    vars(error)[_STORED] = {"cause": cause, **stored}
    mark_failed_step(error, run_id, name)
    return error


def mark_failed_step(error: BaseException, run_id: str, name: str) -> None:
    """Marks an exception as the failure of a step. A retry of the run must know which steps have ended its agent."""
    vars(error)[_STEP] = run_id, name


def has_failed_a_step(error: BaseException) -> bool:
    """Returns whether a step has failed with an exception."""
    return _STEP in vars(error)


def _with_public(cause: JsonObject, error: BaseException) -> JsonObject:
    private = {name: value for name, value in cause.items() if name != "public"}
    if public := public_in(error):
        return private | {"public": public}
    return private


def _cause_of_step_in(error: BaseException) -> JsonObject | None:
    return next((vars(one)[_STORED]["cause"] for one in _tree_of(error) if _STORED in vars(one)), None)


def _stored_cause(record: JsonObject) -> JsonObject:
    """Earlier versions have stored only the text."""
    cause = record.get("cause")
    if isinstance(cause, dict) and isinstance(cause.get("name"), str) and isinstance(cause.get("message"), str):
        return cause
    name, colon, message = str(record["error"]).partition(": ")
    is_named = bool(colon) and name.isidentifier() and name[0].isupper()
    return {"name": name, "message": cut(message)} if is_named else {"name": "Error", "message": cut(record["error"])}


def _by(error: BaseException, run_id: str) -> JsonObject:
    """Returns the field `by`: the steps of this run whose failures have led to an exception."""
    steps = (vars(one)[_STEP] for one in _tree_of(error) if _STEP in vars(one))
    names = [*dict.fromkeys(name for run, name in steps if run == run_id)][:_MAX_BY]
    return {"by": names} if names else {}


def _tree_of(error: BaseException, *, with_contexts: bool = True) -> Iterator[BaseException]:
    """Yields an exception, its causes and the exceptions in its groups. It stops at the error of a step."""
    found, seen = [error], {id(error)}
    for one in found:
        yield one
        if _STEP in vars(one):
            continue
        context = one.__context__ if with_contexts else None
        for other in (*exceptions_in(one), one.__cause__, context):
            if other is not None and id(other) not in seen:
                seen.add(id(other))
                found.append(other)


def _stack_of(error: BaseException) -> str:
    """A traceback begins with the first cause and ends with the exception. So a long one loses its middle."""
    data = "".join(traceback.format_exception(error)).encode(errors="backslashreplace")
    if len(data) > MAX_TEXT_BYTES:
        half = MAX_TEXT_BYTES // 2 - 8
        data = data[:half] + b"\n[...]\n" + data[-half:]
    return data.decode(errors="ignore")
