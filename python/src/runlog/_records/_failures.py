"""Converts between exceptions and the records of failed steps.

When the function of a step raises, the host stores the exception in the step's record (the `*_fields` functions). The
agent then gets a StepFailed that is built from that record, so it gets the same error on each host.

That error can propagate, and fail an outer step or the whole run. Their records must name the original failure. So
this module tags exceptions with hidden attributes, and later searches the chain of causes for these tags.
In this file, a "stored cause" is an exception as JSON: see `_exception_codec.py`. A PublicError is an error whose code
and message the readers of the run may see.
"""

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
from .._events import INTERRUPTED, TIMED_OUT, TOOL_FAILED
from ._class_names import class_name
from ._exception_codec import MAX_TEXT_BYTES, cause_of, cut, exception_of

_MAX_NAMES_IN_BY = 100  # the most step names in the field `by`, which lists the failed steps that have caused a failure

# The tags, which are the names of the hidden attributes.
# On any exception with which a step has failed, and on the response for a failed model call: (run id, step name).
_STEP_TAG = "_runlog_step"
# On a StepFailed: a dict with the `cause`, `code` and `runId` of the step's record.
_STORED_TAG = "_runlog_stored"
# On a StepFailed and on its `__cause__`: the `code` and `message` of a PublicError in the stored cause, or None.
_PUBLIC_TAG = "_runlog_public"


def attempt_fields(error: BaseException) -> JsonObject:
    """Returns what the record of any failed attempt says about its exception."""
    # For an exception that only wraps the one of the user's code, `original_of` returns the wrapped one.
    return {"error": describe(error), "stack": _stack_of(original_of(error))}


def error_fields(error: BaseException, run_id: str) -> JsonObject:
    """Returns what the record of a failed step says about its exception."""
    # The error of an inner step passes its stored cause on. Any other exception is encoded now.
    stored: JsonObject = vars(error).get(_STORED_TAG) or {"cause": cause_of(error)}
    return {
        **attempt_fields(error),
        **stored,
        "cause": _with_public(stored["cause"], error),
        **_by_field(error, run_id),
    }


def unstored_fields(error: BaseException) -> JsonObject:
    """Returns the fields for the record of a step whose function has returned a value that cannot be stored."""
    return attempt_fields(error) | {"cause": cause_of(error), "code": RESULT_NOT_STORED}


def is_unstored(record: JsonObject) -> bool:
    """Returns whether the step's own function has returned a value that could not be stored.

    An outer step (its record has `by`) and the call of a child run (`runId`) only inherit that error code.
    """
    return record.get("code") == RESULT_NOT_STORED and "by" not in record and "runId" not in record


def timeout_error(name: str, seconds: float) -> TimeoutError:
    """Returns the exception with which an attempt times out."""
    error = TimeoutError(f"the step {name} has timed out after {round(seconds * 1000)} ms")
    vars(error)["code"] = STEP_TIMEOUT
    return error


def timeout_fields(error: TimeoutError, *, repeat: bool) -> JsonObject:
    """Returns the record fields of a step that has timed out.

    Its function may still have its effect. So a step that must not repeat counts as interrupted, and not as failed.
    """
    outcome: JsonObject = {"error": str(error), "cause": cause_of(error)} if repeat else {"interrupted": True}
    return outcome | {"code": STEP_TIMEOUT}


def run_failure_record(error: BaseException, run_id: str, *, has_untraced_failure: bool = False) -> JsonObject:
    """Returns the step record about the exception with which a run has failed.

    An empty `by` says that the exception comes from no step. With `has_untraced_failure`, a library may have made it of
    a step's failure, and left no trace of that. The record then lacks `by`, unless it can name a step.
    """
    error = original_of(error)
    failure = cause_of(error) | {"stack": _stack_of(error)}
    # A failed step has ended the run. Keep only the basic fields of the outer exception, and add the step's cause.
    if cause := _cause_of_step_in(error):
        failure = {name: failure[name] for name in ("name", "message", "stack", "code", "status") if name in failure}
        failure["cause"] = _with_public(cause, error)  # if this run is a child, its caller gets this cause
    no_step: JsonObject = {} if has_untraced_failure else {"by": []}
    return {"failure": _with_public(failure, error)} | (_by_field(error, run_id) or no_step)


def public_error_in(error: BaseException) -> JsonObject | None:
    """Returns the `code` and `message` of the outermost PublicError in an exception, also in a step or in a child.

    A `__context__` does not count, because the program has handled that error.
    """
    for linked in _tree_of(error, with_contexts=False):
        if stored := vars(linked).get(_PUBLIC_TAG):
            return dict(stored)
        # A PublicError whose constructor has not run can lack these attributes.
        if isinstance(linked, PublicError) and {"code", "message"} <= vars(linked).keys():
            return {"code": cut(linked.code), "message": cut(linked.message)}
    return None


def too_large_message_in(error: BaseException) -> str | None:
    """Returns runlog's own error message, if runlog has rejected a value as too large, also in a step or a child."""
    # `cause_of` sets `refusal` only for a RunlogError with the code `too_large`.
    return (_cause_of_step_in(error) or cause_of(error)).get("refusal")


def failed_result(record: JsonObject) -> str:
    """Returns the result that readers get for a tool call with the record of a failed or interrupted step."""
    if "error" not in record:
        return TIMED_OUT if record.get("code") == STEP_TIMEOUT else INTERRUPTED
    cause = _stored_cause(record)
    if "public" in cause:
        return str(cause["public"]["message"])
    has_cut_off_step = record.get("code") == STEP_TIMEOUT or cause.get("class") == class_name(StepInterrupted)
    return str(record["error"]) if has_cut_off_step or is_unstored(record) or "refusal" in cause else TOOL_FAILED


def error_for_readers(error: BaseException) -> str | None:
    """Returns what readers get instead of a text that was made of a tool's exception. With None, they get that text."""
    if isinstance(error, StepInterrupted) or (isinstance(error, StepFailed) and error.code == STEP_TIMEOUT):
        return None
    public = public_error_in(error)
    return str(public["message"]) if public else TOOL_FAILED


def error_of(record: JsonObject, run_id: str, raised: BaseException | None = None) -> StepFailed:
    """Builds the error that the agent gets for a failed or interrupted step.

    `raised` is the original exception, if the function has run on this host. Otherwise it is decoded from the record.
    """
    name = record["step"]

    # Build the exception, and find its stored cause.
    stored = {field: record[field] for field in ("code", "runId") if record.get(field)}
    if record.get("interrupted"):
        what = "has timed out" if record.get("code") == STEP_TIMEOUT else "was cut off"
        error: StepFailed = StepInterrupted(f"the step {name} {what}, and may have had its effect")
        error.code = stored.get("code")
        cause = cause_of(error)
    else:
        error, cause = StepFailed(record["error"]), _stored_cause(record)
        if raised is not None and _STORED_TAG in vars(raised):  # it is the error of an inner step
            raised = raised.__cause__ or raised
        error.__cause__ = exception_of(cause) if raised is None else original_of(raised)
        mark_failed_step(error.__cause__, run_id, name)
        vars(error)[_PUBLIC_TAG] = vars(error.__cause__)[_PUBLIC_TAG] = cause.get("public")

    # Set the public attributes, and the tags for the records of outer steps and of the run.
    error.cause = Cause(cause["name"], cause["message"], cause.get("code"), cause.get("status"))
    error.code, error.run_id = stored.get("code"), stored.get("runId")
    vars(error)[_STORED_TAG] = {"cause": cause, **stored}
    mark_failed_step(error, run_id, name)
    return error


def mark_failed_step(error: BaseException, run_id: str, name: str) -> None:
    """Marks an exception as the failure of a step. A retry of the run must know which steps have ended its agent."""
    vars(error)[_STEP_TAG] = run_id, name


def mark_failed_response(response: object, error: BaseException) -> None:
    """Marks an HTTP response that stands for the failure of a step. The error of a provider's SDK keeps it."""
    if has_failed_a_step(error):
        vars(response)[_STEP_TAG] = vars(error)[_STEP_TAG]


def has_failed_a_step(error: BaseException) -> bool:
    """Returns whether a step has failed with an exception."""
    return _STEP_TAG in vars(error)


def failed_steps_in(error: BaseException) -> list[str]:
    """Returns the names of the steps that have failed with an exception, or with one in its chain."""
    return [vars(linked)[_STEP_TAG][1] for linked in _tree_of(error) if has_failed_a_step(linked)]


def is_caused_by(error: BaseException, causes: list[BaseException]) -> bool:
    """Returns whether one of `causes` is the exception, is in its chain, or has failed a step in that chain."""
    chain = [*_tree_of(error), *(linked.__cause__ for linked in _tree_of(error))]
    return any(linked is cause for linked in chain for cause in causes)


def _with_public(cause: JsonObject, error: BaseException) -> JsonObject:
    """Returns a stored cause whose field `public` describes the PublicError in `error`, or is absent without one."""
    private = {name: value for name, value in cause.items() if name != "public"}
    if public := public_error_in(error):
        return private | {"public": public}
    return private


def _cause_of_step_in(error: BaseException) -> JsonObject | None:
    """Returns the stored cause of the first failed step in an exception's chain."""
    return next((vars(linked)[_STORED_TAG]["cause"] for linked in _tree_of(error) if _STORED_TAG in vars(linked)), None)


def _stored_cause(record: JsonObject) -> JsonObject:
    """Returns the `cause` of a record. An old record has none, so this parses its `error`: "ValueError: text"."""
    cause = record.get("cause")
    if isinstance(cause, dict) and isinstance(cause.get("name"), str) and isinstance(cause.get("message"), str):
        return cause
    name, colon, message = str(record["error"]).partition(": ")
    is_named = bool(colon) and name.isidentifier() and name[0].isupper()
    return {"name": name, "message": cut(message)} if is_named else {"name": "Error", "message": cut(record["error"])}


def _by_field(error: BaseException, run_id: str) -> JsonObject:
    """Returns the field `by`: the steps of this run whose failures have led to an exception."""
    steps = filter(None, map(_step_tag_of, _tree_of(error)))
    names = [*dict.fromkeys(name for run, name in steps if run == run_id)][:_MAX_NAMES_IN_BY]
    return {"by": names} if names else {}


def _step_tag_of(error: BaseException) -> tuple[str, str] | None:
    """Returns the run id and the step with which an exception, or the response in it, is marked."""
    response_attributes = getattr(vars(error).get("response"), "__dict__", {})
    return vars(error).get(_STEP_TAG) or response_attributes.get(_STEP_TAG)


def _tree_of(error: BaseException, *, with_contexts: bool = True) -> Iterator[BaseException]:
    """Yields an exception, its causes and the exceptions in its groups. It does not descend into a step's error."""
    found, seen = [error], {id(error)}
    for linked in found:
        yield linked
        if _STEP_TAG in vars(linked):
            continue
        context = linked.__context__ if with_contexts else None
        for next_error in (*exceptions_in(linked), linked.__cause__, context):
            if next_error is not None and id(next_error) not in seen:
                seen.add(id(next_error))
                found.append(next_error)


def _stack_of(error: BaseException) -> str:
    """Formats a traceback. A long one loses its middle, so that the first cause and the final exception remain."""
    data = "".join(traceback.format_exception(error)).encode(errors="backslashreplace")
    if len(data) > MAX_TEXT_BYTES:
        marker = b"\n[...]\n"
        half = MAX_TEXT_BYTES // 2 - 8  # leaves room for the marker
        data = data[:half] + marker + data[-half:]
    return data.decode(errors="ignore")
