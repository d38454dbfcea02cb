"""Finds the first difference between two trials of a crash test, and describes it in plain words.

Each message has the form "X is A, but B {in_reference}", for example "X is A, but B without a crash".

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


def difference_of(
    tested: Report, reference: Report, in_reference: str, fixed_keys: Collection[str] = ()
) -> Difference | None:
    """Compares two reports.

    `fixed_keys` names the effects that always have the same keys.
    """
    if tested.has_interrupted_steps:
        return _in_interrupted_steps(tested, reference, in_reference)
    if text := _in_runs(tested.runs, reference.runs, in_reference):
        return Difference(text)
    for name in reference.keys | tested.keys:
        if difference := _in_effect(name, tested, reference, in_reference, has_fixed_keys=name in fixed_keys):
            return difference
    return None


def _in_interrupted_steps(tested: Report, reference: Report, in_reference: str) -> Difference | None:
    """If a step with `repeat=False` was cut off, the run may differ. Only that step's effects must not happen twice."""
    for name in tested.effects.of_interrupted_steps():
        if len(tested.keys[name]) > len(reference.keys.get(name, ())):
            return Difference(_describe_counts(name, tested, reference, in_reference), _REPEATED)
    return None


def _in_effect(
    name: str, tested: Report, reference: Report, in_reference: str, *, has_fixed_keys: bool
) -> Difference | None:
    tested_keys, reference_keys = tested.keys.get(name, []), reference.keys.get(name, [])
    if len(tested_keys) != len(reference_keys):
        repeated = tested.effects.find_repeated(name) if len(tested_keys) > len(reference_keys) else None
        if repeated:
            return Difference(_describe_counts(name, tested, reference, in_reference, repeated.line), repeated.advice)
        return Difference(_describe_counts(name, tested, reference, in_reference))
    if tested_keys != reference_keys and has_fixed_keys:
        tested_key = _as_json(_without(tested_keys, reference_keys)[0])
        reference_key = _as_json(_without(reference_keys, tested_keys)[0])
        line = tested.effects.line_of(name)
        return Difference(f'The effect "{name}"{line} has the key {tested_key}, but {reference_key} {in_reference}.')
    return None


def _in_runs(tested: list[RunReport], reference: list[RunReport], in_reference: str) -> str | None:
    """Pairs the runs by their labels, and compares them. A run has the same label in each trial. The first has none."""
    unpaired = _comparable_runs(tested, reference)
    for reference_run in _comparable_runs(reference, tested):
        label = reference_run.label
        tested_run = next((run for run in unpaired if run.label == label), None)
        if not tested_run:
            return f"The test lacks {_cut(label)}, which exists {in_reference}."
        unpaired.remove(tested_run)
        if text := _in_run(tested_run, reference_run, in_reference):
            return f"In {_cut(label)}: {text}" if label else text
    if unpaired:
        return f"The test has {_cut(unpaired[0].label)}, which does not exist {in_reference}."
    return None


def _comparable_runs(runs: list[RunReport], other_trial: list[RunReport]) -> list[RunReport]:
    """Leaves out the children that either trial has cancelled, because their progress depends on timing."""
    cancelled_labels = {run.label for run in (*runs, *other_trial) if run.label and run.status == "cancelled"}
    return [run for run in runs if run.label not in cancelled_labels]


def _in_run(tested: RunReport, reference: RunReport, in_reference: str) -> str | None:
    if (tested.status, tested.code) != (reference.status, reference.code):
        status, other = (
            f"{run.status} ({_cut(run.error)})" if run.error else run.status for run in (tested, reference)
        )
        return f"The status is {status}, but {other} {in_reference}."
    if tested.result != reference.result:
        path, value, other = _first_change(tested.result, reference.result, "")
        at_path = f" at {path}" if path else ""
        return f"The result{at_path} is {_as_json(value)}, but {_as_json(other)} {in_reference}."
    if text := _in_transcript(tested, reference, in_reference):
        return text
    if _without(tested.interrupts, reference.interrupts) or _without(reference.interrupts, tested.interrupts):
        return f"The interrupts are {_as_json(tested.interrupts)}, but {_as_json(reference.interrupts)} {in_reference}."
    return None


def _in_transcript(tested: RunReport, reference: RunReport, in_reference: str) -> str | None:
    """Compares the messages. Their order counts only if neither run has parallel steps."""
    lacking, additional = (
        _without(reference.transcript, tested.transcript),
        _without(tested.transcript, reference.transcript),
    )
    if lacking and additional:
        index = tested.transcript.index(additional[0])
        reference_message = lacking[0]
    elif lacking:
        return f"The transcript lacks the message {_as_json(lacking[0])}."
    elif additional:
        return f"The transcript has the additional message {_as_json(additional[0])}."
    elif tested.transcript == reference.transcript or tested.has_parallel_steps or reference.has_parallel_steps:
        return None
    else:
        index = _first_different_index(tested.transcript, reference.transcript)
        reference_message = reference.transcript[index]
    message, other = _as_json(tested.transcript[index]), _as_json(reference_message)
    return f"Message {index + 1} of the transcript is {message}, but {other} {in_reference}."


def _describe_counts(name: str, tested: Report, reference: Report, in_reference: str, line: str = "") -> str:
    counts = (len(report.keys.get(name, ())) for report in (tested, reference))
    times, others = (f"{count} time{'' if count == 1 else 's'}" for count in counts)
    line = line or tested.effects.line_of(name) or reference.effects.line_of(name)
    return f'The effect "{name}"{line} happens {times}, but {others} {in_reference}.'


def _first_change(tested: Any, reference: Any, path: str) -> tuple[str, Any, Any]:
    """Returns the path of the first field in which two JSON values differ, and both its values."""
    if isinstance(tested, dict) and isinstance(reference, dict) and tested.keys() == reference.keys():
        name = next(name for name in reference if tested[name] != reference[name])
        return _first_change(tested[name], reference[name], f"{path}[{name!r}]")
    if isinstance(tested, list) and isinstance(reference, list) and len(tested) == len(reference):
        index = _first_different_index(tested, reference)
        return _first_change(tested[index], reference[index], f"{path}[{index}]")
    return path, tested, reference


def _first_different_index(tested: list[Any], reference: list[Any]) -> int:
    return next(index for index, item in enumerate(reference) if item != tested[index])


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
