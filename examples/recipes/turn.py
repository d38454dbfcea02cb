"""Keeps a framework's own history, state and open approvals between the runs of a chat.

A private list has the history of the complete turns, then the session that waits for approvals, and then a *mark*:

    {"length": 8, "seen": "u2", "summary": null, "state": {}, "pause": {"seen": "u3", "decisions": {"call-7": null}}}

The history has `length` items, and covers the user message `seen` with its replies. All later messages come from the
transcript. So a chat goes on after a Stop, a failure, or a turn of another program.

The framework resumes when each call has a decision. An approval fails the run if it has edits, or comes with or after a
new message.
"""

import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, Self

import runlog
from runlog.models import history_for

type Json = dict[str, Any]


class ToolError(Exception):
    """Carries what the model reads about a failed tool. Raise it inside the step, so that readers do not get it."""


@dataclass
class Turn:
    """What a run needs to call its framework. `Turn.begin` makes one."""

    history: list[Json]
    """The framework's own form of the complete turns."""
    messages: list[Json]
    """What follows `history`, in the form of Chat Completions. It is empty if this run resumes the framework."""
    state: Json
    paused: list[Json]
    """If this run resumes the framework: what `pause` has got."""
    decisions: dict[str, bool | None]
    """For the id of each call of that pause: whether it is approved."""
    _run: runlog.Run = field(repr=False)
    _saved: runlog.PrivateList = field(repr=False)
    _mark: Json
    _last_user_id: str | None

    @classmethod
    async def begin(cls, run: runlog.Run) -> Self | None:
        """Returns None if the framework has nothing to do, as while a decision is missing."""
        approvals = await run.approvals()
        saved = await run.recall("turns", partial=True)
        if saved.is_partial and not saved.items:
            await run.recall("turns")  # raises, because the state was deleted, too
        *items, mark = saved.items or [{"state": {}}]
        user_ids = [one["id"] for one in run.messages if one["role"] == "user"]
        summary = next((one["id"] for one in run.messages if (one.get("metadata") or {}).get("runlog.summary")), None)
        last_user_id = user_ids[-1] if user_ids else None

        history, paused = items[: mark.get("length")], items[mark.get("length") :]
        pause = mark.get("pause")
        if not pause or pause["seen"] != last_user_id or saved.is_partial:
            paused, pause = [], None
        decisions = pause["decisions"] if pause else {}
        _add_decisions(decisions, approvals)

        # history_for would give a denied call its result, but after a pause the framework does that.
        messages = [] if pause else (await history_for(run, "openai"))["messages"]
        seen = mark.get("seen")
        if seen in user_ids and mark["summary"] == summary and not saved.is_partial:
            messages = _last_turns(messages, len(user_ids) - 1 - user_ids.index(seen))
        else:
            history, seen = [], None

        mark = {"seen": seen, "summary": summary, "pause": pause, "state": mark["state"]}
        turn = cls(history, messages, mark["state"], paused, decisions, run, saved, mark, last_user_id)
        turn.save(turn.state)
        return turn if (messages or paused) and None not in decisions.values() else None

    def complete(self, history: list[Json]) -> None:
        """Takes the framework's history after its last reply."""
        self.history, self.paused = history, []
        self._mark |= {"seen": self._last_user_id, "pause": None}

    def pause(self, session: list[Json], questions: dict[str, str]) -> None:
        """Asks a question for the id of each call. The run with the last decision gets `session` as `paused`."""
        self.paused = session
        self._mark["pause"] = {"seen": self._last_user_id, "decisions": dict.fromkeys(questions)}
        for call_id, question in questions.items():
            self._run.interrupt(call_id, reason="tool_call", message=question, tool_call_id=call_id, expects="approval")

    def save(self, state: Json) -> None:
        """Call this in a `finally`, so that a Stop keeps what the tools have changed."""
        self._saved.save([*self.history, *self.paused, self._mark | {"length": len(self.history), "state": state}])


def _add_decisions(decisions: dict[str, bool | None], approvals: list[runlog.Approval]) -> None:
    """Fails the run before a decision gets lost."""
    for approval in approvals:
        if approval.edited_arguments is not None:
            raise runlog.RunlogError("edit_not_supported", "This agent applies no edits. Approve or deny the call.")
        if approval.call_id not in decisions:
            if approval.is_approved:  # a new message has overtaken the call
                raise approval.fail_as_outdated()
        elif decisions[approval.call_id] in (None, approval.is_approved):
            decisions[approval.call_id] = approval.is_approved
        else:  # a Stop has reopened the interrupt, but the first decision can have had its effect
            raise approval.fail_as_outdated()


def _last_turns(messages: list[Json], count: int) -> list[Json]:
    starts = [index for index, message in enumerate(messages) if message["role"] == "user"]
    return messages[starts[-count] :] if starts and count else []


def text_of(message: Json) -> str:
    """Returns the text of one of `Turn.messages`."""
    content = message.get("content") or ""
    if isinstance(content, str):
        return content
    if any(part["type"] != "text" for part in content):
        raise TypeError("This recipe reads no attachments. Convert them where it calls text_of.")
    return "\n".join(part["text"] for part in content)


async def serve(agent: Callable[[runlog.Run], Awaitable[None]]) -> None:
    """Hosts the runs of the node at RUNLOG_SERVER."""
    async with runlog.Client([os.environ["RUNLOG_SERVER"]]) as log:
        await log.serve(agent)
