"""Notices the tool calls that raise an exception, as a callback handler of LangChain.

A tool, its ToolNode, middleware or the user's node can turn an exception into a ToolMessage, which then looks like any
other result. So this records the call in `Execution.errors_for_readers`, until it succeeds or a node writes its result.
"""

import uuid
from collections.abc import Iterable
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.tools import BaseTool
from langgraph.errors import GraphBubbleUp
from pydantic import ValidationError

from ..._api_types import JsonObject
from ..._events import TOOL_FAILED
from ..._records._failures import error_for_readers
from ..._steps._execution import Execution
from ..._tool_call_ids import logged_id


class ToolExceptions(BaseCallbackHandler):
    """The handler for one call of `invoke`. Synchronous tools call it from their threads."""

    run_inline = True

    def __init__(self, execution: Execution) -> None:
        self._errors = execution.errors_for_readers
        self._tools: dict[str, BaseTool] = {}
        self._running: dict[uuid.UUID, tuple[str, str]] = {}  # the call's id and the tool's name

    def add_tools(self, tools: Iterable[BaseTool]) -> None:
        """Makes tools known. A callback gets only their names."""
        self._tools |= {tool.name: tool for tool in tools}

    def on_tool_start(self, serialized: JsonObject, input_str: str, *, run_id: uuid.UUID, **details: Any) -> None:
        if call_id := details.get("tool_call_id"):
            self._running[run_id] = logged_id(call_id), serialized.get("name", "")

    def on_tool_end(self, output: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        if run_id not in self._running:
            return
        call_id, name = self._running.pop(run_id)
        # With `handle_tool_error`, LangChain reports only the message that it has made of the exception.
        may_handle_errors = name not in self._tools or self._tools[name].handle_tool_error
        is_error = isinstance(output, ToolMessage) and output.status == "error"
        self._record(call_id, TOOL_FAILED if is_error and may_handle_errors else None)

    def on_tool_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        if run_id not in self._running:
            return
        call_id, name = self._running.pop(run_id)
        if isinstance(error, Exception) and not isinstance(error, GraphBubbleUp):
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
