"""Makes a short chat behave like an old one."""

import pytest


def write_whole_states(monkeypatch: pytest.MonkeyPatch, *, every: int) -> None:
    """The hosts in this process write a whole state after so many runs, and defer each conversation. 0 is never."""
    if not every:
        return
    monkeypatch.setattr("runlog.langgraph._state._whole_state.MIN_RUNS", every)
    monkeypatch.setattr("runlog.langgraph._state._state_store.is_due", lambda costs: costs.runs >= every)
    monkeypatch.setattr("runlog._run_startup.may_defer", lambda _: True)
