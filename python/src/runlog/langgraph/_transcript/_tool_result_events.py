"""Gives readers the result of a graph's tool call, exactly once.

The same ToolMessage usually arrives twice: when its tool returns, and when its node writes it to the graph's state.
Only the first becomes an event. If middleware has replaced the message in between, readers get a correction.

Each `namespace` is the path of the graph that has made the call.
"""

from collections.abc import Sequence

from langchain_core.messages import ToolMessage

from ..._api_types import JsonObject
from ..._events import CANCELLED, INTERRUPTED, TIMED_OUT, of_subagent, result_event
from ..._steps._execution import Execution
from ..._tool_call_ids import logged_id
from .._namespaces import without_task_ids
from ._known_messages import KnownMessages
from ._message_corrections import Correction
from ._messages_to_ag_ui import result_for_readers, visible_form


class ToolResultEvents:
    """The results of one call of `invoke`. It is not thread-safe."""

    def __init__(self, execution: Execution, known: KnownMessages) -> None:
        self._execution, self._known = execution, known
        self._published_earlier: set[str | None] = set()  # message ids
        self._denied_call_ids: set[str] = set()

    def mark_as_published(self, result: ToolMessage) -> None:
        """Records that readers have a result from an earlier run."""
        self._published_earlier.add(result.id)

    def mark_as_denied(self, call_id: str) -> None:
        """Records that the next result of a call follows a denial of the tool's own interrupt."""
        self._denied_call_ids.add(call_id)

    def events(
        self, namespace: str, result: ToolMessage, preceding_events: Sequence[JsonObject] = ()
    ) -> list[JsonObject]:
        """Returns the event with a result, if readers need it. Pass only the preceding events of the same append."""
        call_id = logged_id(result.tool_call_id)
        is_denied = call_id in self._denied_call_ids
        self._denied_call_ids.discard(call_id)  # a later call can have the same id
        if self._known.is_call_hidden(namespace, call_id):  # readers have not got the call either
            self._known.hidden.add(visible_form(result))
            return []
        if not call_id or result.id in self._published_earlier:
            return []
        is_id_reused = any(
            one["type"] == "TOOL_CALL_START" and one["toolCallId"] == call_id for one in preceding_events
        )
        if self._execution.has_result_by_call_id.get(call_id) and not is_id_reused:
            return []
        content = result_for_readers(result.content)
        event = result_event(call_id, content, _metadata_of(result, is_denied=is_denied))
        return [of_subagent(event, self._known.subgraphs.subagent_at(namespace))]

    def correction(self, namespace: str, result: ToolMessage) -> Correction | None:
        """Returns a correction if readers have another result for the same call."""
        visible, graph = visible_form(result), without_task_ids(namespace)
        for key, old in reversed(self._known.by_key.items()):
            if any(call.id == visible.call_id for call in old.visible.calls):
                break  # this is the reply with the call, so older results with that id belong to other calls
            is_same_call = old.visible.call_id == visible.call_id and without_task_ids(old.namespace) == graph
            if is_same_call and old.visible != visible:
                return None if self._known.is_hidden(old) else self._known.correction(key, result)
        return None


def _metadata_of(result: ToolMessage, *, is_denied: bool) -> JsonObject | None:
    """Returns the mark from which the node learns the outcome of the call. A success has none."""
    has_failed = result.status == "error"
    if has_failed and result_for_readers(result.content) in (INTERRUPTED, CANCELLED, TIMED_OUT):
        return {"interrupted": True}
    if is_denied:
        return {"denied": True}
    return {"failed": True} if has_failed else None
