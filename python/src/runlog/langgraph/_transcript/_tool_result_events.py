"""Gives readers the result of a graph's tool call, exactly once, and without what they must not see.

The same ToolMessage usually arrives twice: when its tool returns, and when its node writes it to the graph's state.
Only the first becomes an event. If a node replaces the message later, readers get a correction. There are two
exceptions:

- A message that was made of the tool's exception becomes `TOOL_FAILED`. The next step record has the original.
- A result that middleware can still mask is *held*. Readers get it when its node writes it, or when it has passed the
  hooks in `_result_hooks.py`. A step record has the result that stands in if the graph ends before that.

Each `namespace` is the path of the graph that has made the call.
"""

from collections.abc import Sequence
from typing import Any

from langchain_core.messages import ToolMessage

from ..._api_types import JsonObject
from ..._events import (
    CANCELLED,
    HELD_RESULT,
    INTERRUPTED,
    TIMED_OUT,
    TOOL_ERROR,
    TOOL_FAILED,
    WITHHELD,
    object_in,
    of_subagent,
    result_event,
    step_record,
    to_bytes,
)
from ..._lease._append_size_limits import check_size
from ..._steps._execution import Execution
from ..._tool_call_ids import logged_id
from .._input._conversation_tool_results import lacks_real_result
from .._message_lookup import results_in
from .._namespaces import without_task_ids
from ._known_messages import KnownMessages
from ._message_corrections import Correction
from ._messages_to_ag_ui import VisibleMessage, result_for_readers, visible_form
from ._result_marks import ResultMarks


class ToolResultEvents:
    """The results of one call of `invoke`. It is not thread-safe."""

    def __init__(self, execution: Execution, known: KnownMessages) -> None:
        self._execution, self._known = execution, known
        self.marks = ResultMarks(known.hidden)
        self._published_earlier: set[str | None] = set()  # message ids
        self._denied_call_ids: set[str] = set()

    def mark_as_published(self, result: ToolMessage) -> None:
        """Records that readers have a result from an earlier run."""
        self._published_earlier.add(result.id)

    def mark_as_denied(self, call_id: str) -> None:
        """Records that the next result of a call follows a denial of the tool's own interrupt."""
        self._denied_call_ids.add(call_id)

    def error_for(self, result: ToolMessage) -> str | None:
        """Returns what readers get instead of a message that was made of an exception. It is None for any other."""
        text = self._execution.errors_for_readers.get(logged_id(result.tool_call_id))
        if text is not None:
            self.marks.add(result, "error")
            return text
        return TOOL_FAILED if self.marks.is_error(result) else None

    def end_errors(self, written: Any) -> None:
        """Takes the writes of a node. Their calls are over, so the next call with such an id has not raised."""
        errors = self._execution.errors_for_readers
        for result in reversed(results_in(written)) if errors else ():
            if errors.pop(logged_id(result.tool_call_id), None) is not None:
                self.marks.add(result, "error")

    def events(
        self, namespace: str, result: ToolMessage, preceding_events: Sequence[JsonObject] = (), *, may_hold: bool
    ) -> list[JsonObject]:
        """Returns the events for a result, if readers need it. Pass only the preceding events of the same append."""
        call_id = logged_id(result.tool_call_id)
        held = object_in(self._execution.journal.held_results.get(call_id, {}), HELD_RESULT)
        is_denied = call_id in self._denied_call_ids or "denied" in object_in(held, "metadata")
        self._denied_call_ids.discard(call_id)  # a later call can have the same id
        error = self.error_for(result)
        if not self._is_needed(namespace, result, preceding_events):
            return []
        subagent = self._known.subgraphs.subagent_at(namespace)
        if error is not None:
            event = of_subagent(result_event(call_id, error, {"denied" if is_denied else "failed": True}), subagent)
            return [event, step_record({TOOL_ERROR: visible_form(result).text})]
        content = WITHHELD if self.marks.is_withheld(result) else result_for_readers(result.content)
        event = of_subagent(result_event(call_id, content, _metadata_of(result, is_denied=is_denied)), subagent)
        if not may_hold:
            return [event]
        check_size([to_bytes(event)])  # the model can still learn that the result is too large
        stand_in = of_subagent(result_event(call_id, WITHHELD, {"denied": True} if is_denied else None), subagent)
        self._execution.journal.held_results[call_id] = {HELD_RESULT: stand_in}
        return [] if held else [step_record({HELD_RESULT: stand_in})]

    def _is_needed(self, namespace: str, result: ToolMessage, preceding_events: Sequence[JsonObject]) -> bool:
        call_id = logged_id(result.tool_call_id)
        if self._known.is_call_hidden(namespace, call_id):  # readers have not got the call either
            self._known.hidden.add(visible_form(result))
            return False
        if not call_id or result.id in self._published_earlier:
            return False
        is_id_reused = any(
            one["type"] == "TOOL_CALL_START" and one["toolCallId"] == call_id for one in preceding_events
        )
        return is_id_reused or not self._execution.has_result_by_call_id.get(call_id)

    def is_unpublished(self, result: ToolMessage) -> bool:
        """Reports whether this run must still publish a result that is in the state of an agent with hooks."""
        execution, call_id = self._execution, logged_id(result.tool_call_id)
        if call_id in execution.journal.held_results:
            return True
        if call_id in execution.has_result_by_call_id:
            return not execution.has_result_by_call_id[call_id]
        # The run with the interrupt can have ended before the hooks.
        may_be_held = execution.journal.resumes_interrupts and result.content != WITHHELD
        return may_be_held and lacks_real_result(execution.recent_messages, call_id)

    def correction(self, namespace: str, result: ToolMessage) -> Correction | None:
        """Returns a correction if readers have another result for the same call."""
        if self.error_for(result) is not None:
            return None
        visible, graph = visible_form(result), without_task_ids(namespace)
        for key, old in reversed(self._known.by_key.items()):
            if any(call.id == visible.call_id for call in old.visible.calls):
                break  # this is the reply with the call, so older results with that id belong to other calls
            is_same_call = old.visible.call_id == visible.call_id and without_task_ids(old.namespace) == graph
            if is_same_call and old.visible != visible:
                return None if self._known.is_hidden(old) else self._known.correction(key, result)
        return None

    def corrections_of_stand_in(self, result: ToolMessage) -> list[Correction]:
        """In a retry, a call can have got its stand-in from the failed run, and cannot get a second result."""
        visible = visible_form(result)
        if visible.call_id not in self._execution.journal.retried_results:
            return []
        if self.marks.is_withheld(result) or self.error_for(result) is not None:
            return []
        stand_in = VisibleMessage("tool", WITHHELD, call_id=visible.call_id)
        return [Correction(str(result.id), stand_in, later_duplicates=0, after=visible, content=result.content)]


def _metadata_of(result: ToolMessage, *, is_denied: bool) -> JsonObject | None:
    """Returns the mark from which the node learns the outcome of the call. A success has none."""
    has_failed = result.status == "error"
    if has_failed and result_for_readers(result.content) in (INTERRUPTED, CANCELLED, TIMED_OUT):
        return {"interrupted": True}
    if is_denied:
        return {"denied": True}
    return {"failed": True} if has_failed else None
