"""Shortens a long conversation with summaries, before the agent starts.

For example, a conversation of 50 turns exceeds `above_chars`. The host reads it, and the node's response has the turns
1 to 40 in `nextSummary`: a summary is *due*. The host writes it in the step `%summary#1`, and reads again. Now none is
due, so the agent gets that summary and the turns 41 to 50. A later host replays the step, and gets the same messages.
"""

import functools
import itertools
import uuid
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from ._api_types import JsonObject
from ._cluster._conversation_cache import ConversationCache
from ._events import SUMMARY
from ._run import Agent, Run
from ._runtime._user_functions import call
from ._step import SUMMARY_STEP, Step
from ._steps._execution import Execution
from ._steps._function_step import run_step


@dataclass(frozen=True)
class Summarize:
    """Replaces the older turns of a long conversation with a summary. Readers of the thread keep all messages."""

    above_chars: int
    """A conversation with more characters gets a summary before the agent starts. They count as for `max_chars`."""
    write: Callable[[list[dict[str, Any]], Step], Awaitable[str] | str]
    """Returns the summary of AG-UI messages, which include the previous summary. It runs as a step."""
    keep_chars: int | None = None
    """The newest turns that fit into so many characters stay. The default is a quarter of `above_chars`."""

    def __post_init__(self) -> None:
        above, keep = self.above_chars, self.keep_chars
        if type(above) is not int or above < 1:
            raise TypeError(f"above_chars must be a whole number from 1, not {above!r}")
        if keep is not None and (type(keep) is not int or not 0 <= keep < above):
            raise TypeError(f"keep_chars must be a whole number from 0 that is below above_chars, not {keep!r}")
        if not callable(self.write):
            raise TypeError(f"write must be a function that takes the messages and the step, not {self.write!r}")


def summarizing(agent: Agent, options: Summarize | None, *, claims_ask_for_summary: bool = False) -> Agent:
    """Returns an agent that first writes the summaries that are due, and then gets the short conversation.

    `serve` gets runs with claims. If those ask for the summary, the `messages` that they bring are short already.
    """
    if options is None:
        return agent
    if not isinstance(options, Summarize):
        raise TypeError(f"summarize must be a runlog.Summarize, not {type(options).__name__}")
    conversations = ConversationCache()

    async def after_summaries(run: Run[Any]) -> Any:
        execution = run._execution
        is_short_already = claims_ask_for_summary and "messages" in (execution.held_run.claim or ())
        await _Summaries(execution, options, conversations).shorten(is_short_already)
        vars(run).pop("messages", None)  # a hook around the agent can have read the long conversation
        return await agent(run)

    return after_summaries


class _Summaries:
    """Writes the summaries of one run."""

    def __init__(self, execution: Execution, options: Summarize, conversations: ConversationCache) -> None:
        self._execution, self._write, self._conversations = execution, options.write, conversations
        self._limits = {"aboveChars": options.above_chars, "keepChars": options.keep_chars}
        self._newest_summary: JsonObject | None = None  # its `runId` and `messageId`, once a step has returned them

    async def shorten(self, is_short_already: bool) -> None:
        """Replays the summary steps of earlier hosts, and writes the summaries that are due."""
        execution, journal = self._execution, self._execution.journal
        recorded_steps = {*journal.attempt_counts, *journal.finished}
        has_agent_begun = any(not name.startswith(SUMMARY_STEP) for name in recorded_steps)
        may_write = not has_agent_begun and not journal.resumes_interrupts
        # Later reads of the prompt, as for a framework's history, must also get the short conversation.
        execution.branch_query["summarized"] = True
        for number in itertools.count(1):
            if f"{SUMMARY_STEP}#{number}" in recorded_steps:
                await self._perform_step(next_summary=None)
                continue
            if is_short_already and not self._newest_summary:
                return
            branch = await self._read(self._limits if may_write else {})
            next_summary = branch.get("nextSummary")
            if not next_summary:
                self._use_branch(branch)
                return
            await self._perform_step(next_summary)

    async def _perform_step(self, next_summary: JsonObject | None) -> None:
        """`next_summary` is None for a step that an earlier host has begun."""
        written = await run_step(self._execution, SUMMARY_STEP, functools.partial(self._write_summary, next_summary))
        self._newest_summary = written or self._newest_summary

    async def _write_summary(self, next_summary: JsonObject | None, step: Step) -> JsonObject | None:
        """The function of the step. It returns the ids of the new summary, or None if none is due."""
        if not next_summary:  # an earlier host has died in this step
            next_summary = (await self._read(self._limits)).get("nextSummary")
        if not next_summary:
            return None  # the earlier host had a lower `above_chars`, so a summary was due only there
        text = await call(functools.partial(self._write, next_summary["messages"]), step)
        if not isinstance(text, str) or not text.strip():
            raise TypeError("the function `write` of Summarize must return a text that is not empty")
        id, content = str(uuid.uuid4()), {"text": text, "before": next_summary["before"]}
        step.emit({"type": "ACTIVITY_SNAPSHOT", "messageId": id, "activityType": SUMMARY, "content": content})
        return {"runId": self._execution.held_run.run_id, "messageId": id}

    async def _read(self, limits: JsonObject) -> JsonObject:
        """Reads the summarized conversation. With `limits`, the node also says whether a summary is due."""
        nodes, held_run = self._execution.nodes, self._execution.held_run
        run_id, query = held_run.first_run_id, limits | {"summarized": True}
        if self._newest_summary:
            # End the conversation directly after the newest summary (`atSummary`), instead of at an offset (`at`).
            run_id = self._newest_summary["runId"]
            query |= {"at": None, "atSummary": self._newest_summary["messageId"]}
        return await self._conversations.read_branch(
            nodes, held_run.thread_id, run_id, retry_timeout=held_run.retry_timeout, **query
        )

    def _use_branch(self, branch: JsonObject) -> None:
        """Makes the summarized conversation the one that the agent gets, now and in later reads."""
        execution = self._execution
        execution.branch_query |= {"head": branch["runId"], "at": branch["offset"]}
        # For a retry, `_read` has read up to an earlier run. So `runIds` lacks the retry, and only the messages count.
        execution.branch = {"messages": branch["messages"]} if execution.held_run.is_retry else branch
        # An earlier run may have resumed the same interrupt and executed tools. Add the results that are missing.
        execution.journal.earlier_steps.add_results(branch["messages"])
