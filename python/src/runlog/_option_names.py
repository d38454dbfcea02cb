"""Rejects the options that a function does not have, and suggests the one that was probably meant."""

import difflib
import functools
import inspect
import re
from collections.abc import Callable, Collection, Iterable
from typing import Any, cast

# What other systems and the other packages call an option.
_OTHER_NAMES = {
    "key": "idempotency_key dedupe_key deduplication_id request_id",
    "agent": "name agent_name queue queue_name task_queue workflow",
    "repeat": "no_repeat once at_most_once idempotent",
    "no_repeat": "repeat once at_most_once",
    "retry": "retries max_retries attempts max_attempts retry_policy backoff delay",
    "attempts": "max_attempts maximum_attempts retries max_retries limit",
    "delay": "backoff initial_interval interval",
    "when": "retry_if should_retry retry_on",
    "start_at": "delay start_delay start_after run_at at not_before scheduled_at eta countdown",
    "timeout": "deadline max_duration start_to_close_timeout execution_timeout run_timeout",
    "thread_id": "conversation_id chat_id session_id",
    "run_id": "id workflow_id job_id",
    "on_busy": "multitask_strategy if_busy",
    "limit": "concurrency concurrency_key",
    "concurrency": "max_concurrency parallelism workers limit max",
    "max": "limit concurrency",
    "metadata": "meta tags labels memo",
    "access": "api_key token key ticket auth",
    "zone": "timezone tz",
    "cron": "schedule every pattern",
    "expires_at": "expires expires_in ttl timeout deadline",
    "expires_in": "ttl expires_at",
    "within": "timeout grace",
    "work": "max_duration deadline until duration",
    "wait": "timeout",
    "after": "from from_ offset cursor since",
    "inputTokens": "prompt_tokens",
    "outputTokens": "completion_tokens",
}
# For these options, the message shows an example instead of the bare name.
_ADVICE = {"repeat": "repeat=False", "retry": 'retry={"attempts": ...}'}
_UNIT = re.compile(r"(ms|millis|secs?|seconds|minutes|id)$")


def flag_of(value: object, name: str) -> bool:
    """Returns an option that must be a bool. The text "false" would turn it on."""
    if not isinstance(value, bool):
        raise TypeError(f"{name} must be True or False, not {value!r}")
    return value


def meant_by(given: str, known: Collection[str], closeness: float = 0.75) -> str | None:
    """Returns the known name that somebody has probably meant."""
    stem, stems = _stem(given), {_stem(name): name for name in known}
    if stem in stems:
        return stems[stem]
    for name in known:
        if stem in map(_stem, _OTHER_NAMES.get(name, "").split()):
            return name
    return next((stems[close] for close in difflib.get_close_matches(stem, stems, 1, closeness)), None)


def check_names(what: str, given: Iterable[object], known: Collection[str]) -> None:
    """Raises TypeError for the first of the given names that is not known."""
    for name in given:
        if name not in known:
            meant = meant_by(str(name), known)
            if not meant:
                raise TypeError(f"{what} has no option {name!r}. It has {', '.join(known) or 'none'}")
            # A name like `timeout_ms` has the wrong unit. But `start_at` is a point in time, and not a duration.
            is_in_ms = str(name).endswith(("Ms", "_ms")) and meant != "start_at"
            unit = ", in seconds" if is_in_ms else ""
            raise TypeError(f"{what} has no option {name!r}. Use {_ADVICE.get(meant, meant)}{unit}")


def with_checked_options[F: Callable[..., Any]](fn: F) -> F:
    """Adds the right name to Python's error for an unknown keyword. It still comes at the call, not at the `await`."""
    known = {name: one.annotation for name, one in inspect.signature(fn).parameters.items() if name != "self"}
    flags = [name for name, annotation in known.items() if annotation in (bool, bool | None)]
    what = fn.__qualname__.removesuffix(".__init__")

    @functools.wraps(fn)
    def checking(*arguments: Any, **options: Any) -> Any:
        if options:
            check_names(what, options, known)
            for name in flags:
                if isinstance(options.get(name), str):  # "false" would turn it on
                    raise TypeError(f"the option {name} of {what} must be True or False, not a str")
        return fn(*arguments, **options)

    if inspect.iscoroutinefunction(fn):  # mocks check this to decide whether a method is async
        inspect.markcoroutinefunction(checking)
    return cast(F, checking)


def with_checked_methods[C: type](cls: C) -> C:
    """Applies `with_checked_options` to the constructor and the public methods of a class."""
    for name, attribute in [*vars(cls).items()]:
        if inspect.isfunction(attribute) and (name == "__init__" or not name.startswith("_")):
            setattr(cls, name, with_checked_options(attribute))
    return cls


def _stem(name: str) -> str:
    """Returns a name without case, separators and unit, so that `timeoutMs` matches `timeout`."""
    plain = re.sub(r"[_-]", "", name.lower())
    return _UNIT.sub("", plain) or plain
