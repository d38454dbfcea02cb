"""Warns the model that a tool call without a real result may have taken effect.

A tool books a hotel, and the user presses Stop. The log has the result `{"status":"interrupted","reason":"cancelled"}`,
which sounds like "not booked". So the copy of each prompt that goes to the model adds a sentence. The log, the SDK's
items and the user's input filter keep the plain result.

Two kinds of calls are exempt:

- A call that was never approved. Usually the node knows that. But a run can end before it asks for the approval. So the
  field `asks` of a reply says for each of its calls whether it needs one. It has None if a function decides that.
  After a Stop, the host closes such a call with `notBegun` if its tool has not begun. A failed run can be retried, so
  its calls stay open, and get the warning. A missing `begin` record proves nothing, because a crash can lose it.
- A closed call whose reply lacks `asks`, as replies before level 18 do. So old chats keep their prompts. If this
  host closes such a call, it marks the result with `warns`.
"""

import asyncio
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from agents import FunctionTool

from .._api_types import JsonObject
from .._approval_payload import verdict_of
from .._cluster._history import read_call_outcomes
from .._decisions import read_decisions
from .._earlier_turn_records import cache_of
from .._errors import RunlogError
from .._events import CANCELLED, object_in, result_event
from .._prompt_sanitizing import CUT_OFF_RESULTS, MISSING_RESULT, with_effect_warning
from .._steps._execution import Execution
from .._steps._scope import escape_step_name
from .._tool_call_ids import find_call, logged_id, provider_id, without_suffix
from ._reply_layout import METADATA, layout_in, own_metadata
from ._unique_call_ids import with_numbered_calls

_MAY_HAVE_RUN, _NEVER_APPROVED = b"may have run", b"never approved"


class _CutOffCall(NamedTuple):
    """A call of an earlier run that has no real result."""

    reply_id: str
    call: JsonObject
    in_prompt: tuple[str, str]
    """Its id and its output in prompts."""
    is_old: bool
    asks: bool | None
    has_not_begun: bool = False


class CutOffWarnings:
    """The warnings for one call of the SDK's `Runner`."""

    def __init__(self, execution: Execution) -> None:
        self._execution, self._cache = execution, cache_of(execution.nodes)
        self._exempt: set[tuple[str, str]] = set()  # the `in_prompt` of calls
        self._messages: list[JsonObject] = []
        self._doubtful: list[_CutOffCall] = []  # the calls that may have lacked an approval, until the node is asked

    def begin_with(self, messages: list[JsonObject]) -> None:
        """Takes the conversation before the run."""
        self._messages = messages
        for call in _cut_off_calls_in(messages):
            if call.is_old:
                self._exempt.add(call.in_prompt)
                self.expect_old_call(without_suffix(provider_id(call.call)))  # this run can bring its approval
            elif call.has_not_begun:
                self._exempt.add(call.in_prompt)
            elif call.asks is not False:
                self._doubtful.append(call)

    async def check_approvals(self, prompt: list[Any]) -> None:
        """Exempts the calls of a prompt that were never approved. They stay in the chat, so the client caches that."""
        in_prompt = {(item["call_id"], item["output"]) for item in prompt if _is_cut_off(item)}
        calls = [call for call in self._doubtful if call.in_prompt in in_prompt]
        self._doubtful = [call for call in self._doubtful if call.in_prompt not in in_prompt]
        verdicts = [self._cache.get(self._key_of(call)) for call in calls]
        if not all(verdicts):
            verdicts = [*await self._read_verdicts(calls)]
        for call, verdict in zip(calls, verdicts, strict=True):
            self._cache.put(self._key_of(call), verdict or b"")
            if verdict == _NEVER_APPROVED:
                self._exempt.add(call.in_prompt)

    def expect_old_call(self, call_id: str) -> None:
        """Prepares for the step of a call whose stored reply lacks `asks`."""
        execution, id_in_log = self._execution, logged_id(call_id)
        if execution.scopes.upcoming_name(f"tool:{escape_step_name(id_in_log)}") in execution.journal.finished:
            self._exempt |= {(call_id, output) for output in CUT_OFF_RESULTS}
        else:
            execution.metadata_if_interrupted[id_in_log] = {METADATA: {"warns": True}}

    def expect_new_calls(self, items: list[JsonObject], asks: list[bool | None]) -> None:
        """Takes a reply that this host has got from the model. So no other host can have begun its tools."""
        calls = [item for item in items if item["type"] == "function_call"]
        if ids := [logged_id(call["call_id"]) for call, ask in zip(calls, asks, strict=True) if ask is None]:
            self._execution.held_run.stopped.add_done_callback(partial(_close_calls_not_begun, self._execution, ids))

    def add_to(self, prompt: Any) -> Any:
        """Returns a copy of a model's input with the warnings."""
        return [*map(self._with_warning, prompt)] if isinstance(prompt, list) else prompt

    def _with_warning(self, item: Any) -> Any:
        if _is_cut_off(item) and (item["call_id"], item["output"]) not in self._exempt:
            return item | {"output": with_effect_warning(item["output"])}
        return item

    def _key_of(self, call: _CutOffCall) -> tuple[str, ...]:
        """If a later run approves the call and is cut off, the call gets another output, and so another key."""
        return __name__, call.reply_id, *call.in_prompt

    async def _read_verdicts(self, calls: list[_CutOffCall]) -> list[bytes]:
        execution, held_run = self._execution, self._execution.held_run
        try:
            outcomes = await read_call_outcomes(execution.nodes, held_run.first_run_id, held_run.retry_timeout)
            _, interrupts = await read_decisions(execution)
        except RunlogError as error:
            if error.code != "forbidden":  # a ticket can be limited to this run
                raise
            return [_MAY_HAVE_RUN for _ in calls]
        have_run = (_may_have_run(call, outcomes, interrupts, self._messages) for call in calls)
        return [_MAY_HAVE_RUN if has_run else _NEVER_APPROVED for has_run in have_run]


def which_calls_ask(items: list[JsonObject], tools: list[Any]) -> list[bool | None]:
    """Returns the field `asks` for the items of a reply."""
    rules = {tool.name: tool.needs_approval for tool in tools if isinstance(tool, FunctionTool)}
    of_calls = [rules.get(item["name"], False) for item in items if item["type"] == "function_call"]
    return [None if callable(rule) else bool(rule) for rule in of_calls]


def _close_calls_not_begun(execution: Execution, call_ids: list[str], stopped: asyncio.Future[RunlogError]) -> None:
    """After a cancel, gives calls the result that the cluster would give them, with the mark `notBegun`."""
    if stopped.cancelled() or stopped.result().code != "cancelled":
        return
    for call_id in call_ids:
        is_open = execution.has_result_by_call_id.get(call_id) is False
        if is_open and call_id not in execution.begun_calls:
            result = result_event(call_id, CANCELLED, {"interrupted": True, METADATA: {"notBegun": True}})
            execution.writer.add_after_stop(result)
            execution.journal.add_events([result])


def _is_cut_off(item: Any) -> bool:
    return isinstance(item, dict) and item.get("type") == "function_call_output" and item["output"] in CUT_OFF_RESULTS


def _cut_off_calls_in(messages: list[JsonObject]) -> Iterator[_CutOffCall]:
    results = {message["toolCallId"]: message for message in messages if message["role"] == "tool"}
    calls = [(reply, index, call) for reply in messages for index, call in enumerate(reply.get("toolCalls") or ())]
    numbered = with_numbered_calls([{"type": "function_call", "call_id": provider_id(call)} for *_, call in calls])
    for (reply, index, call), item in zip(calls, numbered, strict=True):
        result = results.get(call["id"], {"content": MISSING_RESULT})
        if result.get("content") not in CUT_OFF_RESULTS:
            continue
        asks = layout_in(reply).get("asks")
        in_prompt = item["call_id"], result["content"]
        if isinstance(asks, list) and index < len(asks):
            not_begun = bool(own_metadata(result).get("notBegun"))
            yield _CutOffCall(reply["id"], call, in_prompt, is_old=False, asks=asks[index], has_not_begun=not_begun)
        else:  # a result with `warns` is from a tool that has begun
            yield _CutOffCall(reply["id"], call, in_prompt, is_old=not own_metadata(result).get("warns"), asks=False)


def _may_have_run(
    call: _CutOffCall, outcomes: dict[str, str], interrupts: list[JsonObject], messages: list[JsonObject]
) -> bool:
    """`interrupts` has those of the branch. One that has reopened lacks its decision, but `outcomes` still shows it."""
    may_be_approved_always = False
    for entry in reversed(interrupts):
        asked = find_call(messages, entry["interrupt"].get("toolCallId", ""))
        if not asked or asked["function"]["name"] != call.call["function"]["name"]:
            continue
        if outcome := outcomes.get(asked["id"]):
            was_approved = outcome not in ("waiting", "denied", "open")
        else:  # the tool history lacks a call that only an input or a snapshot has
            was_approved = verdict_of(entry.get("response")) == "yes"
        if asked is call.call:
            return was_approved
        is_always = "response" not in entry or object_in(entry, "response").get("always") is True
        may_be_approved_always |= was_approved and is_always
    return not call.asks or may_be_approved_always
