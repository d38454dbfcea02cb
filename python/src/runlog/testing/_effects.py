"""Records the side effects that an agent reports in one trial of a crash test, to find those that happen twice.

The tested code calls `effect("charge", key)` where it would charge a card. Calls with the same idempotency key count
as one effect, as they would in a real service. A "line" is the user's source location: ` (FILE:LINE)`.
"""

from typing import NamedTuple, Protocol

from .._runtime._agent_tasks import current_run
from .._runtime._threads import context_of_caller
from .._step import current_attempt
from ._call_site import line_of_caller
from ._crashing_host import Host


class Effect(Protocol):
    """Reports an effect to a crash test."""

    def __call__(self, name: str, key: object = None) -> None:
        """Calls with the same name and idempotency key count once. Each call without a key counts."""


class ReportedEffect(NamedTuple):
    """One call of `effect`."""

    name: str
    key: str | None
    host: Host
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

    def add(self, host: Host, name: str, key: object) -> None:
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
        keys = [one.key for one in self.all if one.name == name]
        distinct_keys = {key for key in keys if key is not None}
        return list(distinct_keys) + [""] * keys.count(None)

    def line_of(self, name: str) -> str:
        """Returns the line of the last call."""
        return next((one.line for one in reversed(self.all) if one.name == name), "")

    def of_interrupted_steps(self) -> list[str]:
        """Returns the names of the effects of the steps with `repeat=False` that a crash has cut off."""
        return [
            one.name
            for one in self.all
            if any(one.run_id == run and f"{one.step}/".startswith(f"{step}/") for run, step in one.host.interrupted)
        ]

    def find_repeated(self, name: str) -> RepeatedEffect | None:
        """Returns the line of an effect of the dead host that the new one has repeated, and the reason."""
        calls = [one for one in self.all if one.name == name]
        for first in reversed([one for one in calls if one.host.is_dead]):
            again = [one for one in calls if not one.host.is_dead and (one.step, one.line) == (first.step, first.line)]
            has_happened_twice = any(first.key is None or one.key != first.key for one in again)
            if not has_happened_twice:
                continue
            if first.step is None:
                advice = "It is outside steps, so each host repeats it. Put it into a step."
            elif first.key is None:
                advice = (
                    f"It has no key, so the step {first.step} repeats it. Pass the step's key, or set repeat=False."
                )
            else:
                advice = f"Its key changes when the step {first.step} runs again. Use the step's key."
            return RepeatedEffect(first.line, advice)
        return None
