"""Shortens a long conversation with summaries, before the agent starts.

The host reads the conversation with the limits of `Summarize`. If it is too long, the node's response has the field
`nextSummary` with the messages to summarize: a summary is "due". The host writes it in a step, and reads again, until
none is due. The agent then gets the newest summary and the turns after it.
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
from ._steps._function_step import perform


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


def summarizing(agent: Agent, options: Summarize | None, *, trusts_claims: bool = False) -> Agent:
    """Returns an agent that first writes the summaries that are due, and then gets the short conversation.

    A claim is the request with which `serve` gets runs. `trusts_claims` says that it asks for the summarized
    conversation, so that the `messages` in its response need no further summary.
    """
    if options is None:
        return agent
    if not isinstance(options, Summarize):
        raise TypeError(f"summarize must be a runlog.Summarize, not {type(options).__name__}")
    conversations = ConversationCache()

    async def after_summaries(run: Run[Any]) -> Any:
        execution = run._execution
        is_summarized = trusts_claims and "messages" in (execution.held_run.claim or ())
        await _Summaries(execution, options, conversations).shorten(is_summarized)
        run.messages = [*execution.branch["messages"]]
        return await agent(run)

    return after_summaries


class _Summaries:
    """Writes the summaries of one run."""

    def __init__(self, execution: Execution, options: Summarize, conversations: ConversationCache) -> None:
        self._execution, self._write, self._conversations = execution, options.write, conversations
        self._limits = {"aboveChars": options.above_chars, "keepChars": options.keep_chars}
        self._newest: JsonObject | None = None  # the result of the newest summary's step

    async def shorten(self, is_summarized: bool) -> None:
        """Replays the summary steps of earlier hosts, and writes the summaries that are due.

        `is_summarized` says that the execution already has the short conversation, from its claim.
        """
        execution, journal = self._execution, self._execution.journal
        begun = {*journal.attempt_counts, *journal.finished}
        # A new summary may begin only if both hold: the run resumes no interrupt, and the agent has begun no step.
        may_begin = not journal.has_decisions and all(name.startswith(SUMMARY_STEP) for name in begun)
        # Later reads of the prompt, as for a framework's history, must also get the short conversation.
        execution.branch_query["summarized"] = True
        for number in itertools.count(1):
            # If an earlier host has begun the step with this number, call it in any case. Otherwise ask the node.
            due = None
            if f"{SUMMARY_STEP}#{number}" not in begun:
                if is_summarized and not self._newest:
                    return  # no summary is newer than the conversation from the claim
                branch = await self._read(self._limits if may_begin else {})
                if not (due := branch.get("nextSummary")):
                    self._use_branch(branch)
                    return
            written = await perform(execution, SUMMARY_STEP, functools.partial(self._store, due))
            self._newest = written or self._newest

    async def _store(self, due: JsonObject | None, step: Step) -> JsonObject | None:
        """The function of a summary's step. It returns the ids of the new summary, or None if none is due.

        `due` is the node's `nextSummary`. It is None if an earlier host has begun the step, and is then read here.
        """
        if not due:
            due = (await self._read(self._limits)).get("nextSummary")
        if not due:
            return None  # the earlier host had a lower `above_chars`, so a summary was due only there
        text = await call(functools.partial(self._write, due["messages"]), step)
        if not isinstance(text, str) or not text.strip():
            raise TypeError("the function `write` of Summarize must return a text that is not empty")
        id, content = str(uuid.uuid4()), {"text": text, "before": due["before"]}
        step.emit({"type": "ACTIVITY_SNAPSHOT", "messageId": id, "activityType": SUMMARY, "content": content})
        return {"runId": self._execution.held_run.run_id, "messageId": id}

    async def _read(self, limits: JsonObject) -> JsonObject:
        """Reads the summarized conversation. With `limits`, the node also says whether a summary is due."""
        nodes, held_run = self._execution.nodes, self._execution.held_run
        # `first_run_id` is this run. In a retry, it is the failed run whose work the retry continues.
        run_id, query = held_run.first_run_id, limits | {"summarized": True}
        if self._newest:
            # End the conversation directly after the newest summary (`atSummary`), instead of at an offset (`at`).
            run_id = self._newest["runId"]
            query |= {"at": None, "atSummary": self._newest["messageId"]}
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
