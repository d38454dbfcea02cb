"""Warns of mistakes in an agent that do harm only later: when a new host replays the run, or an interrupt is resumed.

Each `check_*` function detects one mistake. They only warn, because an error would break programs that work today.
"""

from collections.abc import Collection

from .._api_types import JsonObject
from .._cluster._nodes import logger
from .._warnings import warn_once

_SLOW_REPLAY = 1.0  # seconds
_MANY_STEPS = 100  # with fewer, a new run would not help
_MAX_SLOW_RUNS = 10_000  # the size limit of `_slow_runs`
_slow_runs: dict[str, None] = {}  # an ordered set: the ids of the runs that have got the warning, the oldest first


def check_replay(run_id: str, steps: int, seconds: float) -> None:
    """Warns, once for each run, if a host has needed too long to catch up with many earlier steps."""
    if seconds <= _SLOW_REPLAY or steps < _MANY_STEPS or run_id in _slow_runs:
        return
    _slow_runs[run_id] = None
    if len(_slow_runs) > _MAX_SLOW_RUNS:
        del _slow_runs[next(iter(_slow_runs))]
    logger.warning(
        "the replay of run %s took %.1f s for %d steps, and each wake repeats it. "
        'Continue in a new run (see "Agents that never end" in queues.md), and put slow code into steps',
        run_id,
        seconds,
        steps,
    )


def check_interrupts(notes: list[JsonObject], calls: Collection[str], messages: list[JsonObject]) -> None:
    """Warns if an interrupt names a call that neither the run nor the conversation before it has.

    `notes` has what the agent adds to the run's last event, such as interrupts. `calls` has the ids of the run's calls.
    """
    for interrupt in (note["interrupt"] for note in notes if "interrupt" in note):
        call_id = interrupt.get("toolCallId")
        earlier = (call.get("id") for message in messages for call in message.get("toolCalls") or ())
        if call_id and call_id not in calls and call_id not in earlier:
            warn_once(
                "the interrupt %s names the tool call %s, which was not made. The tool can have its effect twice if "
                "the interrupt opens again. Call step.tool_call before you ask",
                interrupt["id"],
                call_id,
            )
