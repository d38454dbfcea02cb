"""Fails a run whose last reply has a tool call that nobody has handled, and `leave_calls_open`.

A library can hold a tool call back and return, for example to get an approval of which runlog knows nothing. The run
would then complete, although nobody has run the tool or was asked.

Only the durable tools that the program has bound to the run count. The frontend can run any other tool.

A new host skips a finished step, and so does not see what that step has bound. If such a tool has an open call, a step
record gets the note `{"boundTool": NAME}`.
"""

import functools
import itertools
from typing import Any

from ..._errors import RunlogError
from ..._records._dropped_model_calls import is_model_call
from ..._run import Run
from ..._runtime._thread_origins import context_of_caller
from ..._step import Attempt, current_attempt
from ..._steps._execution import Execution, note_readers
from ..._steps._scope import escape_step_name
from .._reply_record import StoredReply, stored_calls_in
from .._request_recognition import api_format_named
from .._run_completion import completes

_LEAVES_CALLS_OPEN = "leavesCallsOpen"
_BOUND_TOOL = "boundTool"


def leave_calls_open(run: Run[Any], /) -> None:
    """Lets the run complete although its last reply calls a bound tool that has not run.

    Call it when your loop stops on purpose, as at a limit of steps. Otherwise the run fails with `tool_call_skipped`.
    """
    if not isinstance(run, Run):
        raise TypeError(f"leave_calls_open takes the run, not {type(run).__name__}")
    # The record of a step keeps its notes, so this also holds on a host that skips the caller.
    context_of_caller().run(run._execution.add_note, {_LEAVES_CALLS_OPEN: True})


class SkippedCallCheck:
    """Checks the last reply of a run when its agent has returned."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        # For each bound tool: the running steps that have bound it. None stands for the agent.
        self._binders: dict[str, set[Attempt | None]] = {}
        self.last_reply: tuple[str, StoredReply] | None = None
        """The last reply in the conversation that this host has fetched, with the full name of its step."""
        execution.final_checks.append(self._check)

    def bind(self, name: str, binder: Attempt | None) -> None:
        """Records that the function of a step, or else the agent, has bound a tool. Any thread may call this."""
        binders = self._binders.setdefault(name, set())
        if binder and binder not in binders:
            binder.on_end.append(functools.partial(self._end_binder, name, binder))
        binders.add(binder)

    def note_open_calls(self, ending: Attempt, reply: StoredReply) -> None:
        """Has the record of a step name the tools that a reply still needs, and that no new host would bind."""
        execution = self._execution
        unseen = {name for name, binders in self._binders.copy().items() if not binders}
        if not unseen or not (unseen := unseen - self._noted_names()):
            return
        calls = stored_calls_in(api_format_named(reply["format"])(request={}), reply)
        # The calls of a model's own step are not in the log yet, so a result with their id is of an older call.
        open_names = {
            call.name for id, call in calls if ending.is_model_call or not execution.has_result_by_call_id.get(id)
        }
        for name in sorted(unseen & open_names):
            ending.context.copy().run(self._add_note, ending, name)

    def _add_note(self, ending: Attempt, name: str) -> None:
        current_attempt.set(ending)
        self._execution.add_note({_BOUND_TOOL: name})

    def _end_binder(self, name: str, binder: Attempt) -> None:
        self._binders[name].discard(binder)
        if not self._binders[name] and (last := self.last_reply or self._last_recorded()):
            self.note_open_calls(binder, last[1])

    def _noted_names(self) -> set[str]:
        return {note[_BOUND_TOOL] for note in self._execution.notes if _BOUND_TOOL in note}

    def _check(self) -> None:
        execution, bound_names = self._execution, self._binders.keys() | self._noted_names()
        if not bound_names or not completes(execution):
            return
        if any(_LEAVES_CALLS_OPEN in note for note in execution.notes):
            return
        if not (last := self.last_reply or self._last_recorded()):
            return
        step, reply = last
        later_steps = self._steps_after(step)
        for call_id, call in stored_calls_in(api_format_named(reply["format"])(request={}), reply):
            # A tool that cannot tell which call it serves has a step with its own name.
            its_steps = (f"tool:{escape_step_name(str(call_id))}#", f"call:{escape_step_name(call.name)}:")
            has_step = any(name.startswith(its_steps) for name in later_steps)
            if call.name in bound_names and not has_step and not execution.has_result_by_call_id.get(call_id):
                execution.fail(_skipped_error(call.name))

    def _last_recorded(self) -> tuple[str, StoredReply] | None:
        """Returns the last reply that an earlier host has stored. It can be inside a step that this host skips."""
        for step, record in reversed(self._execution.journal.finished.items()):
            if is_model_call(step) and "messageId" in record.get("value", {}):
                return step, record["value"]
        return None

    def _steps_after(self, step: str) -> list[str]:
        """Returns the steps that have begun since a step, on any host, without their scopes."""
        full_names = itertools.dropwhile(lambda name: name != step, self._execution.journal.attempt_counts)
        return [name.rpartition("/")[2] for name in full_names]


note_readers[_BOUND_TOOL] = SkippedCallCheck


def _skipped_error(name: str) -> RunlogError:
    cause = f"The model has called {name}, but the agent has returned without running that tool"
    to_ask = "If it needs an approval, call run.interrupt with its tool_call_id"
    to_stop = "If the loop stops on purpose, call leave_calls_open(run)"
    return RunlogError("tool_call_skipped", f"{cause}. {to_ask}. {to_stop}")
