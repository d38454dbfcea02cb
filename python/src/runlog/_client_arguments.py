"""Checks the arguments of `Client` and its methods, and converts them to the form that the package uses.

Each function raises TypeError or ValueError for a wrong argument.
"""

import inspect
import math
import re
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any

from ._answers import FixedValues, Grant
from ._ask import Limit, Priority, checked_limit, checked_priority
from ._cluster._api_paths import milliseconds
from ._durations import seconds_of, timeout_ms
from ._option_names import check_names
from ._run import Agent, with_typed_input
from ._typed import AnyAgent, TypedAgent, name_of_agent
from ._unset_input_fields import input_fields


def check_lease_options(lease: float, takeover: float, max_takeovers: int) -> None:
    """Checks the options of a client that concern leases."""
    if not 1 <= lease <= 600:
        raise ValueError(f"lease must be from 1 to 600 seconds, not {lease}")
    if not 0 <= takeover <= 86_400:
        raise ValueError(f"takeover must be from 0 to 86,400 seconds, not {takeover}")
    if max_takeovers < 0:
        raise ValueError(f"max_takeovers must be 0 or more, not {max_takeovers}")


def check_serve_options(concurrency: int, idle: float | None, on_end: object) -> None:
    """Checks the options that `serve` and `handler` share."""
    if not isinstance(concurrency, int) or concurrency < 1:
        raise ValueError(f"concurrency must be a whole number from 1, not {concurrency!r}")
    if idle is not None and not idle >= 0:
        raise ValueError(f"idle must be 0 or more seconds, not {idle}")
    if on_end is not None and (not callable(on_end) or inspect.iscoroutinefunction(on_end)):
        raise TypeError(f"on_end must be a function that takes the outcome and is not async, not {on_end!r}")


def run_fields(
    input: Any,
    agent: AnyAgent | None,
    limit: Limit | None,
    priority: Priority | None,
    timeout: float | timedelta | None,
    metadata: dict[str, Any] | None,
) -> dict[str, Any]:
    """Returns the fields that a new run and a schedule have in common."""
    fields = input_fields(input, agent, metadata) | {"limit": checked_limit(limit)}
    return fields | {"priority": checked_priority(priority), "timeoutMs": timeout_ms(timeout)}


def checked_headers(headers: Mapping[str, str] | None, of_access: Iterable[str]) -> Mapping[str, str] | None:
    """Returns the option `headers`. `of_access` names the headers that carry the client's credential."""
    if headers is not None and not isinstance(headers, Mapping):
        raise TypeError(f"headers must be a mapping, not {type(headers).__name__}")
    reserved = {"accept", "content-length", "content-type", "host", "runlog-client-level", "user-agent"}
    reserved.update(map(str.lower, of_access))
    for name, value in (headers or {}).items():
        # The pattern is `name:value`. The value is printable ASCII, and neither begins nor ends with a space.
        if not isinstance(value, str) or not re.fullmatch(r"[\w-]+:[!-~]([ -~]*[!-~])?", f"{name}:{value}", re.ASCII):
            raise ValueError(f"the header {name!r} needs a valid name, and a str of printable ASCII as its value")
        if name.lower() in reserved:
            raise ValueError(f"the client sets the header {name} itself")
    return headers


def checked_grant(grant: Grant) -> dict[str, Any]:
    """Checks a grant, which is one permission of a ticket (a short-lived credential for a frontend).

    It rejects unknown fields. A field that a node ignores would give the ticket more rights than the program means.
    """
    if not isinstance(grant, dict):
        raise TypeError(f"ticket takes a list of grants, which are dicts, not {grant!r}")
    check_names("a grant", grant, Grant.__annotations__)
    fixed = grant.get("runs", {})  # the values that each run gets if this ticket creates it
    check_names("the `runs` of a grant", fixed, FixedValues.__annotations__)
    if None in (*grant.values(), *fixed.values()):
        raise TypeError("a field of a grant is None, so the ticket would not restrict it")
    return dict(grant)


def check_restrictions(**restrictions: object) -> None:
    """Rejects None for an option that restricts a list to some ids. The list would have the items of all users."""
    for name, value in restrictions.items():
        if value is None:
            raise TypeError(f"the option {name} is None. Give it a value, or leave it out")


def function_and_name(fn: Agent, agent: AnyAgent | None) -> tuple[Agent, str | None]:
    """Returns the agent's function and its name."""
    if not callable(fn):
        raise TypeError(f"the agent must be an async function that takes the run, not {type(fn).__name__}")
    return with_typed_input(fn, agent if isinstance(agent, TypedAgent) else None), name_of_agent(agent)


def retain_ms(retain: float | timedelta | None) -> int | None:
    """Converts the option `retain` to the field `retainMs`, in which -1 means for ever."""
    if retain is None:
        return None
    try:
        return -1 if retain == math.inf else milliseconds(seconds_of(retain, "retain"))
    except ValueError as error:
        raise ValueError(f"{error}. To keep a run for ever, use math.inf") from None


def check_drain_time(within: float) -> None:
    """Checks the option `within` of a drain."""
    if not within >= 0:
        raise ValueError(f"within must be 0 or more seconds, not {within}")
