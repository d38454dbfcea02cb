"""Lists the tool calls that earlier runs of the thread have left without a result.

A run can end before a tool has run, usually with an interrupt that asks for an approval. A later run then executes the
tool, or stores a denial as its result. For that, it needs each open tool call with the state of its interrupt.
"""

import asyncio
from collections.abc import Awaitable
from typing import NamedTuple

from ..._api_types import JsonObject
from ..._decisions import read_decisions, reviewed_call
from ..._errors import RunlogError
from ..._steps._execution import Execution
from ..._steps._scope import escape_step_name
from ..._tool_call_ids import find_call, id_meant_by
from .._providers._provider_json import objects_in
from ._tool_call_interrupt_states import ToolCallInterrupts, state_of_call


class EarlierCall(NamedTuple):
    """A tool call of an earlier run to which this run may give a result."""

    id: str
    name: str
    arguments: str
    interrupt_state: str | None
    """The state of the interrupt about this call, if it has one. `_tool_call_interrupt_states.py` lists the states."""
    has_begun: bool
    """Whether its tool began in a run that did not finish. The step continues that work, or returns its result."""
    is_due: bool
    """Whether this run is expected to execute it: it is in the last reply, or this run resumes an interrupt."""

    @property
    def step(self) -> str:
        """The name of the step of its tool."""
        return f"tool:{escape_step_name(self.id)}"

    @property
    def is_denied(self) -> bool:
        """Whether this run denies or cancels its interrupt."""
        return self.interrupt_state in ("denied", "cancelled")


class _CallInTranscript(NamedTuple):
    function: JsonObject
    """The call's `name` and `arguments`."""
    is_in_last_reply: bool


class EarlierCalls:
    """The open tool calls of earlier runs, read once. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.interrupts = ToolCallInterrupts(execution)
        self._execution = execution
        self._calls: list[EarlierCall] | None = None
        self._removed_calls: list[EarlierCall] | None = None
        self._lock = asyncio.Lock()  # parallel tools keep their order

    async def all(self) -> list[EarlierCall]:
        """Returns the calls, those of the newest message first."""
        async with self._lock:
            if self._calls is None:
                self._calls = await _unless_forbidden(self._read_open_calls())
            return self._calls

    async def with_removed(self) -> list[EarlierCall]:
        """Like `all`, followed by the calls on which this run decides and which a snapshot has removed."""
        calls = await self.all()
        async with self._lock:
            if self._removed_calls is None:
                self._removed_calls = await _unless_forbidden(self._read_removed_calls())
            return calls + self._removed_calls

    async def interrupt_state_of(self, call_id: str) -> str | None:
        """Returns the state of the newest interrupt about a tool call that is not open, or None.

        Such a call has a result, or a snapshot has removed it from the transcript.
        """
        results = [message for message in await self._earlier_messages() if "toolCallId" in message]
        has_result = id_meant_by(call_id, [result["toolCallId"] for result in results]) is not None
        if not has_result and not self._execution.journal.resumes_interrupts:
            return None  # saves a read for each id that a library has made up
        async with self._lock:
            interrupts = await self.interrupts.read([call_id])
        # `read` returns all interrupts, the newest first. Only those about the given call have a `call_id`.
        return next((interrupt.state for interrupt in interrupts if interrupt.call_id), None)

    async def _read_open_calls(self) -> list[EarlierCall]:
        """Lists the tool calls that have no result, or whose tool an earlier run has left unfinished."""
        journal = self._execution.journal
        messages = await self._earlier_messages()
        ids_with_result = _ids_with_result(messages)
        begun_ids = {tool.call_id for tool in journal.earlier_steps.tools}
        call_by_id = _tool_calls_in(messages)
        open_ids = [call_id for call_id in call_by_id if call_id in begun_ids or call_id not in ids_with_result]
        if not open_ids:
            return []
        interrupts = await self.interrupts.read(open_ids)
        return [
            EarlierCall(
                id=call_id,
                name=call_by_id[call_id].function.get("name", ""),
                arguments=call_by_id[call_id].function.get("arguments", ""),
                interrupt_state=state_of_call(call_id, interrupts),
                has_begun=call_id in begun_ids,
                is_due=journal.resumes_interrupts or call_by_id[call_id].is_in_last_reply,
            )
            for call_id in open_ids
        ]

    async def _read_removed_calls(self) -> list[EarlierCall]:
        """Lists the removed calls as their approvers have seen them."""
        execution, messages = self._execution, await self._earlier_messages()
        if not execution.journal.resumes_interrupts:
            return []
        decisions, _ = await read_decisions(execution)
        removed = [one for one in decisions if one.is_in_branch and not find_call(messages, one.call_id)]
        call_by_id = {one.call_id: call for one in removed if (call := await reviewed_call(execution, one))}
        interrupts = await self.interrupts.read([*call_by_id]) if call_by_id else []
        return [
            EarlierCall(
                id=call_id,
                name=call["name"],
                arguments=call["arguments"],
                interrupt_state=state_of_call(call_id, interrupts),
                has_begun=execution.journal.earlier_steps.tool(call_id) is not None,
                is_due=True,
            )
            for call_id, call in call_by_id.items()
        ]

    async def _earlier_messages(self) -> list[JsonObject]:
        await self._execution.read_messages()
        return objects_in(self._execution.messages)


async def _unless_forbidden(reading: Awaitable[list[EarlierCall]]) -> list[EarlierCall]:
    """A ticket can be limited to this run. The host then cannot read earlier runs, and ignores them."""
    try:
        return await reading
    except RunlogError as error:
        if error.code != "forbidden":
            raise
        return []


def _ids_with_result(messages: list[JsonObject]) -> set[str | None]:
    """Returns the ids of the tool calls that have a result. A stored denial does not count as one."""
    return {message.get("toolCallId") for message in messages if not (message.get("metadata") or {}).get("denied")}


def _tool_calls_in(messages: list[JsonObject]) -> dict[str, _CallInTranscript]:
    """Returns all tool calls by their ids, those of the newest reply first."""
    newest_first = [message for message in reversed(messages) if message.get("role") == "assistant"]
    call_by_id = {}
    for index, reply in enumerate(newest_first):
        for call in objects_in(reply.get("toolCalls")):
            call_by_id[call.get("id", "")] = _CallInTranscript(call.get("function") or {}, is_in_last_reply=index == 0)
    return call_by_id
