"""Notices the tool calls that raise an exception, as a callback handler of LangChain.

A tool, its ToolNode, middleware or the user's node can turn an exception into a ToolMessage, which then looks like any
other result. So this records the call in `Execution.errors_for_readers`, until it succeeds or a node writes its result.

No callback reports the exception of a wrapper, and an outer wrapper or the ToolNode can turn that into a ToolMessage,
too. So an error that comes out of a ToolNode counts as an exception, unless its origin is known.
"""

import uuid
from collections.abc import Callable, Iterable
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.tools import BaseTool
from langgraph.errors import GraphBubbleUp
from pydantic import ValidationError

from ..._api_types import JsonObject
from ..._events import CANCELLED, INTERRUPTED, TIMED_OUT, TOOL_FAILED, parse_object
from ..._records._failures import error_for_readers
from ..._steps._execution import Execution
from ..._tool_call_ids import logged_id
from .._message_lookup import results_in
from ._messages_to_ag_ui import Call, visible_form
from ._rejected_calls import is_rejection_of


class ToolExceptions(BaseCallbackHandler):
    """The handler for one call of `invoke`. Synchronous tools call it from their threads."""

    run_inline = True

    def __init__(self, execution: Execution, published_call: Callable[[str, JsonObject | None], Call | None]) -> None:
        """`published_call` takes the id of a call and a person's edit, and returns the call as readers have it."""
        self._errors, self._published_call = execution.errors_for_readers, published_call
        self._tools: dict[str, BaseTool] = {}
        self._running: dict[uuid.UUID, tuple[str, str, Any]] = {}  # the call's id, the tool's name and its arguments
        self._explained: set[object] = set()  # the visible forms and the ids of the errors whose origin is known
        self._cut_off: set[str] = set()  # the calls whose tools have raised the timeout or the interruption of a step

    def add_tools(self, tools: Iterable[BaseTool]) -> None:
        """Makes tools known. A callback gets only their names."""
        self._tools |= {tool.name: tool for tool in tools}

    def explain(self, returned: Any) -> None:
        """Records that the errors in a value have a known origin. A mask may then change their texts."""
        for result in results_in(returned):
            if result.status == "error":
                self._explained |= {visible_form(result), result.id} - {None}

    def unexplained(self, results: Iterable[ToolMessage], edit: JsonObject | None = None) -> list[ToolMessage]:
        """Returns the errors that can have been made of a wrapper's exception, or quote what a wrapper has added."""
        return [result for result in results if result.status == "error" and not self._is_explained(result, edit)]

    def hide(self, results: Iterable[ToolMessage]) -> None:
        """Treats results as made of exceptions."""
        for result in results:
            self._errors.setdefault(logged_id(result.tool_call_id), TOOL_FAILED)

    def is_rejection(self, call_id: str, text: str, edit: JsonObject | None) -> bool:
        """Reports whether a text is LangGraph's rejection of a call as readers have it."""
        call = self._published_call(call_id, edit)
        return call is not None and is_rejection_of(call, text)

    def _is_explained(self, result: ToolMessage, edit: JsonObject | None) -> bool:
        visible, call_id = visible_form(result), logged_id(result.tool_call_id)
        if call_id in self._cut_off:
            self._cut_off.remove(call_id)  # only the first message is made of that exception
            return True
        if visible in self._explained or result.id in self._explained:
            return True
        return visible.text in (INTERRUPTED, CANCELLED, TIMED_OUT) or self.is_rejection(call_id, visible.text, edit)

    def on_tool_start(self, serialized: JsonObject, input_str: str, *, run_id: uuid.UUID, **details: Any) -> None:
        if call_id := details.get("tool_call_id"):
            self._running[run_id] = logged_id(call_id), serialized.get("name", ""), details.get("inputs")
            self._cut_off.discard(logged_id(call_id))

    def on_tool_end(self, output: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        if run_id not in self._running:
            return
        call_id, name, arguments = self._running.pop(run_id)
        is_error = isinstance(output, ToolMessage) and output.status == "error"
        self._record(call_id, TOOL_FAILED if is_error and self._may_quote_private(call_id, name, arguments) else None)
        self.explain(output)

    def _may_quote_private(self, call_id: str, name: str, arguments: Any) -> bool:
        """With the tool's own handlers, LangChain reports only the message that it has made of the exception."""
        if name not in self._tools or self._tools[name].handle_tool_error:
            return True
        if not callable(self._tools[name].handle_validation_error):
            return False
        call = self._published_call(call_id, None)
        return call is None or parse_object(call.arguments) != arguments

    def on_tool_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        if run_id not in self._running:
            return
        call_id, name, _arguments = self._running.pop(run_id)
        if isinstance(error, Exception) and not isinstance(error, GraphBubbleUp):
            if error_for_readers(error) is None:
                self._cut_off.add(call_id)
            self._record(call_id, None if self._rejects_arguments(name, error) else error_for_readers(error))

    def _rejects_arguments(self, name: str, error: Exception) -> bool:
        """The tool's own code can validate other data, and then has another model."""
        if not isinstance(error, ValidationError):
            return False
        schema = self._tools[name].args_schema if name in self._tools else None
        title = getattr(schema, "model_config", {}).get("title") or getattr(schema, "__name__", name)
        return error.title == title

    def _record(self, call_id: str, text_for_readers: str | None) -> None:
        if text_for_readers is None:
            self._errors.pop(call_id, None)
        else:
            self._errors[call_id] = text_for_readers
