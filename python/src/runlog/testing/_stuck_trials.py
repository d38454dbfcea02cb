"""Explains to the user of a crash test why the run of a trial does not end."""

from .._api_types import JsonObject
from ._trial import Trial, wait_of


def why_stuck(trial: Trial) -> str | None:
    """Says why an idle trial is stuck, or returns None if it is over. It is over when its main thread has ended."""
    open_runs = trial.open_runs()
    if all(run["threadId"] != trial.thread_id for run in open_runs):
        return None
    for run in open_runs:
        # A deferred run waits for the end of its "caller", so it does not need its agent yet.
        if run.get("agent") not in trial.agents and wait_of(run) != "caller":
            return _describe_missing_agent(run)
    if any(run.get("pendingInterrupts") for run in trial.runs):
        # `answer` is the argument of `crash_test` that becomes `decide`.
        return "It waits for a decision on an interrupt." + ("" if trial.tested.decide else " Pass answer.")
    return f"It waits {describe_open_steps(trial)}."


def describe_open_steps(trial: Trial) -> str:
    """Names the steps that have no outcome."""
    steps = [name + line for probe in trial.probes_of_held_runs() for name, line in probe.line_by_open_step.items()]
    return f"in the step {', '.join(steps)}" if steps else "outside steps"


def _describe_missing_agent(child: JsonObject) -> str:
    which = f'of the agent "{child["agent"]}"' if child.get("agent") else "whose agent is None"
    return f"It waits for a child {which}. Add that to agents."
