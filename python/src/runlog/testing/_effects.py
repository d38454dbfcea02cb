"""Records the side effects that an agent reports in one trial of a crash test, to find those that happen twice.

The tested code calls `effect("charge", key)` where it would charge a card. Calls with the same idempotency key count
as one effect, as they would in a real service. A "line" is the user's source location: ` (FILE:LINE)`.
"""

from typing import NamedTuple, Protocol

from .._runtime._task_factory import current_run
from .._runtime._thread_origins import context_of_caller
from .._step import current_attempt
from ._call_site import line_of_caller
from ._crashing_host import CrashingHost


class Effect(Protocol):
    """Reports an effect to a crash test."""

    def __call__(self, name: str, key: object = None) -> None:
        """Calls with the same name and idempotency key count once. Each call without a key counts."""


class ReportedEffect(NamedTuple):
    """One call of `effect`."""

    name: str
    key: str | None
    host: CrashingHost
    run_id: str
    step: str | None
    line: str


class RepeatedEffect(NamedTuple):
    """An effect of the dead host that the new host has repeated."""

    line: str
    advice: str


class Effects:
    """The effects of one trial."""

    def __init__(self) -> None:
        self.all: list[ReportedEffect] = []

    def add(self, host: CrashingHost, name: str, key: object) -> None:
        """Records an effect, unless its host is dead."""
        if not isinstance(name, str) or not name:
            raise TypeError("effect needs a name, and the idempotency key if the effect has one")
        if not host.is_dead:
            context = context_of_caller()
            held_run, attempt = context.get(current_run), context.get(current_attempt)
            run_id = held_run.run_id if held_run else ""
            step = attempt.name if attempt else None
            self.all.append(
                ReportedEffect(name, None if key is None else str(key), host, run_id, step, line_of_caller())
            )

    def keys_of(self, name: str) -> list[str]:
        """Returns one entry for each time that an effect has happened: its key, or "" for a call without a key."""
        keys = [effect.key for effect in self.all if effect.name == name]
        distinct_keys = {key for key in keys if key is not None}
        return list(distinct_keys) + [""] * keys.count(None)

    def line_of(self, name: str) -> str:
        """Returns the line of the last call."""
        return next((effect.line for effect in reversed(self.all) if effect.name == name), "")

    def of_interrupted_steps(self) -> list[str]:
        """Returns the names of the effects of the steps with `repeat=False` that a crash has cut off."""
        return [effect.name for effect in self.all if _is_in_interrupted_step(effect)]

    def find_repeated(self, name: str) -> RepeatedEffect | None:
        """Returns the line of an effect of the dead host that the new one has repeated, and the reason."""
        effects = [effect for effect in self.all if effect.name == name]
        before_crash = [effect for effect in effects if effect.host.is_dead]
        after_crash = [effect for effect in effects if not effect.host.is_dead]
        for first in reversed(before_crash):
            if any(_repeats(later, first) for later in after_crash):
                return RepeatedEffect(first.line, _advice_against_repeating(first))
        return None


def _is_in_interrupted_step(effect: ReportedEffect) -> bool:
    """Returns whether the effect is in a step that the crash has cut off, or in a step nested inside that."""
    return any(
        effect.run_id == step.run_id and f"{effect.step}/".startswith(f"{step.name}/")
        for step in effect.host.interrupted_steps
    )


def _repeats(later: ReportedEffect, first: ReportedEffect) -> bool:
    has_same_origin = (later.step, later.line) == (first.step, first.line)
    has_same_key = first.key is not None and later.key == first.key
    return has_same_origin and not has_same_key


def _advice_against_repeating(effect: ReportedEffect) -> str:
    if effect.step is None:
        return "It is outside steps, so each host repeats it. Put it into a step."
    if effect.key is None:
        return f"It has no key, so the step {effect.step} repeats it. Pass the step's key, or set repeat=False."
    return f"Its key changes when the step {effect.step} runs again. Use the step's key."
