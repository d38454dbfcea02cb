"""Classifies the failures of requests: is the fault temporary, and can the request have had its effect?

An attempt without a response from runlog fails with the code `unreachable`.
"""

from http import HTTPStatus

from .._errors import RunlogError
from ._http import NoAnswer

TRANSIENT_STATUSES = {408, 429, 500, 502, 503, 504}


def is_transient(status: int) -> bool:
    """Returns whether the status of a failed request suggests a temporary fault."""
    return status in TRANSIENT_STATUSES or status >= HTTPStatus.INTERNAL_SERVER_ERROR


def may_be_carried_out(status: int) -> bool:
    """Reports whether a request may have reached a node.

    Only a 4xx status other than 408 shows that a proxy has not passed the request on.
    """
    return status // 100 != 4 or status == HTTPStatus.REQUEST_TIMEOUT


def unreachable_error(url: str, error: NoAnswer) -> RunlogError:
    """Returns the error for an attempt whose connection has failed or stayed silent."""
    failure = RunlogError("unreachable", f"{url} does not respond: {error}")
    failure.__cause__ = error
    return failure
