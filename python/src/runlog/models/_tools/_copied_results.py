"""Keeps a new host from running a tool again that has got its result without a step.

Host A gets a reply with the call `c1` of `mail`. That tool is not durable, so the result "sent" is *copied* into the
log from the next request. Then A dies, and host B replays the reply. Its library would send the mail again. So:

- If `mail` is still not durable, the run fails before the library gets the reply.
- If `mail` is durable by now, as in a retry after that failure, it returns "sent" and does not run.

The next attempt of a step around the loop replays the reply in the same way, on the same host.

This cannot stop a tool whose result was never stored, whose call is from an earlier run, or whose model call is inside
a finished step while the tool runs outside it. If such a tool runs again, the chat keeps the first result.
"""

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._cluster._api_paths import run_path
from ..._cluster._run_reads import read_event
from ..._cluster._step_record_reads import read_step_records
from ..._errors import RunlogError
from ..._events import TOOL_ERROR, as_text, object_in
from ..._steps._execution import Execution
from ..._steps._scope import escape_step_name
from .._api_format import ToolCall
from ._expected_tool_calls import durable_tool_names
from ._offered_tools import may_have_offered


class _Copy(NamedTuple):
    run_id: str
    offset: int
    original_error: str | None


class CopiedResults:
    """The results that the hosts of a run have copied."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._ids_with_result = {id for id, has_result in execution.has_result_by_call_id.items() if has_result}
        self._begun_steps = {name.rpartition("/")[2].rpartition("#")[0] for name in execution.journal.attempt_counts}
        self._positions: dict[str, _Copy] | None = None
        self.unclaimed: dict[str, JsonObject] = {}
        """The TOOL_CALL_RESULT of each replayed call, by its id, until a request of this host has a result for it."""

    def add(self, call_id: str) -> None:
        """Notes a copy that this host has stored."""
        self._ids_with_result.add(call_id)
        self._positions = None

    async def check_calls(self, calls: Iterable[ToolCall], request: JsonObject, may_repeat: Collection[str]) -> None:
        """Fails the run if a reply's call would run a finished tool again. The library is about to get that reply."""
        for call in calls:
            call_id, is_durable = str(call.id), call.name in durable_tool_names
            # The result for a name that the model has invented is the library's error, and no tool has run.
            matters = is_durable or (call.name not in may_repeat and may_have_offered(request, call.name))
            if not matters or not (result := await self._result_of(call_id)):
                continue
            if not is_durable:
                raise self._execution.fail(_not_durable_error(call.name))
            self.unclaimed[call_id] = result

    async def _result_of(self, call_id: str) -> JsonObject | None:
        # If the call's tool has a step, the copy was only a placeholder.
        has_step = call_id in self._execution.begun_calls or f"tool:{escape_step_name(call_id)}" in self._begun_steps
        if has_step or call_id not in self._ids_with_result:
            return None
        if self._positions is None:
            self._positions = await _read_positions(self._execution)
        if not (copy := self._positions.get(copy_key_of(call_id))):
            return None
        result = await read_event(self._execution.nodes, copy.run_id, copy.offset)
        return result if copy.original_error is None else result | {"content": copy.original_error}


async def _read_positions(execution: Execution) -> dict[str, _Copy]:
    """Returns the run and the offset of each copy, by its key. The journal lacks those of the retried runs."""
    nodes, timeout = execution.nodes, execution.held_run.retry_timeout
    positions: dict[str, _Copy] = {}
    run_id: str | None = execution.held_run.run_id
    try:
        while run_id:
            for offset, _epoch, _time, record in (await read_step_records(nodes, run_id, retry_timeout=timeout)).rows:
                if "shown" in record:  # the copy precedes its record, and the newest run counts
                    positions.setdefault(str(record["shown"]), _Copy(run_id, offset - 1, record.get(TOOL_ERROR)))
            run_id = (await nodes.read(run_path(run_id), retry_timeout=timeout)).get("retryOf")
    except RunlogError as error:
        if error.code not in ("forbidden", "run_not_found", "run_deleted"):
            raise
    return positions


def copy_key_of(call_id: str) -> str:
    """Returns the key that is stored with the copy of a result, in the field `shown` of a record."""
    return f"result {call_id}"


def outcome_of_copy(result: JsonObject) -> Any:
    """Returns the content of a copied result, or raises it if the tool has failed."""
    if object_in(result, "metadata").get("failed"):
        raise RuntimeError(as_text(result["content"]))
    return result["content"]


def _not_durable_error(name: str) -> RunlogError:
    cause = f"The tool {name} has run already, and would run again"
    remedy = "Wrap it in durable_tool, and retry the run"
    exception = "If it may run twice, as a handoff may, list it in the option may_repeat of transport_for"
    return RunlogError("tool_not_durable", f"{cause}. {remedy}. {exception}")
