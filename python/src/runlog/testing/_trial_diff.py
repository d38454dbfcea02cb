"""Finds the first difference between two trials of a crash test, and describes it in plain words.

`got` is the report of the tested trial, and `wanted` that of the reference trial without a crash. Each message has the
form "X is A, but B {there}", where `there` names the reference trial, for example "without a crash".

An *effect* is a side effect that the agent reports to the test, with a name and an idempotency key. `Report.keys` has a
sorted list for each name, with one key for each time that the effect has happened. A `line` is the position of an
effect in the user's code, as ` (FILE:LINE)`.
"""

import json
from collections.abc import Collection
from typing import Any, NamedTuple

from ._trial_results import Report, RunReport

_MAX_CHARACTERS = 300  # of a value in a message
_REPEATED = (
    "The crash has interrupted a step with repeat=False, and the agent has done its work again. "
    "Nobody knows whether such a step had its effect."
)


class Difference(NamedTuple):
    """What differs, and what to do if the cause is known."""

    text: str
    advice: str | None = None


def difference_of(got: Report, wanted: Report, there: str, fixed_keys: Collection[str] = ()) -> Difference | None:
    """Compares two reports. `there` names the trial of `wanted` in the text, for example "without a crash".

    `fixed_keys` names the effects that always have the same keys.
    """
    # `is_interrupted` means that the crash has cut off a step with `repeat=False`. It is not about `interrupts`.
    if got.is_interrupted:
        return _in_interrupted_steps(got, wanted, there)
    if text := _in_runs(got.runs, wanted.runs, there):
        return Difference(text)
    for name in wanted.keys | got.keys:
        if difference := _in_effect(name, got, wanted, there, has_fixed_keys=name in fixed_keys):
            return difference
    return None


def _in_interrupted_steps(got: Report, wanted: Report, there: str) -> Difference | None:
    """If a step with `repeat=False` was cut off, the run may differ. Only that step's effects must not happen twice."""
    for name in got.effects.of_interrupted_steps():
        if len(got.keys[name]) > len(wanted.keys.get(name, ())):
            return Difference(_describe_counts(name, got, wanted, there), _REPEATED)
    return None


def _in_effect(name: str, got: Report, wanted: Report, there: str, *, has_fixed_keys: bool) -> Difference | None:
    got_keys, wanted_keys = got.keys.get(name, []), wanted.keys.get(name, [])
    if len(got_keys) != len(wanted_keys):
        repeated = got.effects.find_repeated(name) if len(got_keys) > len(wanted_keys) else None
        if repeated:
            return Difference(_describe_counts(name, got, wanted, there, repeated.line), repeated.advice)
        return Difference(_describe_counts(name, got, wanted, there))
    if got_keys != wanted_keys and has_fixed_keys:
        got_key = _as_json(_without(got_keys, wanted_keys)[0])
        wanted_key = _as_json(_without(wanted_keys, got_keys)[0])
        line = got.effects.line_of(name)
        return Difference(f'The effect "{name}"{line} has the key {got_key}, but {wanted_key} {there}.')
    return None


def _in_runs(got: list[RunReport], wanted: list[RunReport], there: str) -> str | None:
    """Pairs the runs by their labels, and compares them. A run has the same label in each trial. The first has none."""
    unpaired = _comparable_runs(got, wanted)
    for wanted_run in _comparable_runs(wanted, got):
        label = wanted_run.label
        got_run = next((run for run in unpaired if run.label == label), None)
        if not got_run:
            return f"The test lacks {_cut(label)}, which exists {there}."
        unpaired.remove(got_run)
        if text := _in_run(got_run, wanted_run, there):
            return f"In {_cut(label)}: {text}" if label else text
    if unpaired:
        return f"The test has {_cut(unpaired[0].label)}, which does not exist {there}."
    return None


def _comparable_runs(runs: list[RunReport], other_trial: list[RunReport]) -> list[RunReport]:
    """Leaves out the children that either trial has cancelled, because their progress depends on timing."""
    cancelled_labels = {run.label for run in (*runs, *other_trial) if run.label and run.status == "cancelled"}
    return [run for run in runs if run.label not in cancelled_labels]


def _in_run(got: RunReport, wanted: RunReport, there: str) -> str | None:
    if (got.status, got.code) != (wanted.status, wanted.code):
        status, other = (f"{run.status} ({_cut(run.error)})" if run.error else run.status for run in (got, wanted))
        return f"The status is {status}, but {other} {there}."
    if got.result != wanted.result:
        path, value, other = _first_change(got.result, wanted.result, "")
        at_path = f" at {path}" if path else ""
        return f"The result{at_path} is {_as_json(value)}, but {_as_json(other)} {there}."
    if text := _in_transcript(got, wanted, there):
        return text
    if _without(got.interrupts, wanted.interrupts) or _without(wanted.interrupts, got.interrupts):
        return f"The interrupts are {_as_json(got.interrupts)}, but {_as_json(wanted.interrupts)} {there}."
    return None


def _in_transcript(got: RunReport, wanted: RunReport, there: str) -> str | None:
    """Compares the messages. Their order counts only if neither run has parallel steps."""
    lacking, additional = _without(wanted.transcript, got.transcript), _without(got.transcript, wanted.transcript)
    if lacking and additional:
        index = got.transcript.index(additional[0])
        wanted_message = lacking[0]
    elif lacking:
        return f"The transcript lacks the message {_as_json(lacking[0])}."
    elif additional:
        return f"The transcript has the additional message {_as_json(additional[0])}."
    elif got.transcript == wanted.transcript or got.has_parallel_steps or wanted.has_parallel_steps:
        return None
    else:
        index = _first_different_index(got.transcript, wanted.transcript)
        wanted_message = wanted.transcript[index]
    got_message = got.transcript[index]
    return f"Message {index + 1} of the transcript is {_as_json(got_message)}, but {_as_json(wanted_message)} {there}."


def _describe_counts(name: str, got: Report, wanted: Report, there: str, line: str = "") -> str:
    counts = (len(report.keys.get(name, ())) for report in (got, wanted))
    times, others = (f"{count} time{'' if count == 1 else 's'}" for count in counts)
    line = line or got.effects.line_of(name) or wanted.effects.line_of(name)
    return f'The effect "{name}"{line} happens {times}, but {others} {there}.'


def _first_change(got: Any, wanted: Any, path: str) -> tuple[str, Any, Any]:
    """Returns the path of the first field in which two JSON values differ, and both its values."""
    if isinstance(got, dict) and isinstance(wanted, dict) and got.keys() == wanted.keys():
        name = next(name for name in wanted if got[name] != wanted[name])
        return _first_change(got[name], wanted[name], f"{path}[{name!r}]")
    if isinstance(got, list) and isinstance(wanted, list) and len(got) == len(wanted):
        index = _first_different_index(got, wanted)
        return _first_change(got[index], wanted[index], f"{path}[{index}]")
    return path, got, wanted


def _first_different_index(got: list[Any], wanted: list[Any]) -> int:
    return next(index for index, item in enumerate(wanted) if item != got[index])


def _without(values: list[Any], others: list[Any]) -> list[Any]:
    """Returns the multiset difference: `values` without one equal value for each of `others`."""
    left = [*values]
    for other in others:
        if other in left:
            left.remove(other)
    return left


def _as_json(value: Any) -> str:
    return _cut(json.dumps(value, ensure_ascii=False))


def _cut(text: str) -> str:
    """Shortens a long text in the middle, because texts often differ at their end."""
    half = _MAX_CHARACTERS // 2
    return f"{text[:half]}…{text[-half:]}" if len(text) > _MAX_CHARACTERS else text
