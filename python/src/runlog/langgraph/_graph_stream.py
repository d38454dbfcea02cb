"""Consumes LangGraph's stream of a running graph, and ends the graph's tool calls when the stream ends.

An interrupt in the stream becomes an interrupt of the run, and a value of LangGraph's stream writer becomes progress.
"""

import asyncio
import dataclasses
from collections.abc import AsyncIterator
from typing import Any

from langgraph.types import Interrupt

from .._api_types import JsonObject
from .._events import with_metadata
from .._runtime._deferred_cancels import uninterrupted
from .._steps._execution import Execution
from .._warnings import warn_once
from ._private_api import INTERRUPT
from ._tools._durable_tools import ToolCalls
from ._transcript._messages_to_ag_ui import interrupt_text, progress_event


@dataclasses.dataclass
class GraphStream:
    """The reader of the streams of one call of `invoke`."""

    _execution: Execution
    _calls: ToolCalls
    _interrupt_metadata: JsonObject

    async def consume(self, parts: AsyncIterator[Any]) -> bool:
        """Reads a stream to its end, which runs the graph. Returns whether the graph has paused.

        Tool calls can still be running then. `finish` waits for them. After a timeout, `time_out` cancels them instead.
        """
        is_paused = False
        try:
            with self._calls.as_current():
                async for part in parts:
                    is_paused |= self._handle(part)
        except asyncio.CancelledError:
            if not self._has_run_stopped():  # so the user's code has put a timeout around `invoke`
                await uninterrupted(self._calls.time_out())
            raise
        except Exception as error:
            if self._calls.is_timeout_of_graph(error):
                await self._calls.time_out()
            else:
                await self._calls.finish()
            raise
        await self._calls.finish()
        return is_paused

    def _handle(self, part: Any) -> bool:
        """Handles one part of the stream, and returns whether it has an interrupt."""
        if part["type"] == "custom":
            self._publish_progress(part["data"])
            return False
        is_update_of_outermost_graph = part["type"] == "updates" and not part["ns"]
        interrupts = part["data"].get(INTERRUPT, ()) if is_update_of_outermost_graph else ()
        for interrupt in interrupts:
            self._add_interrupt(interrupt, self._calls.call_id_of(interrupt.id))
        return bool(interrupts)

    def _publish_progress(self, value: Any) -> None:
        try:
            self._execution.writer.stream_or_drop(progress_event(value))
        except (TypeError, ValueError, RecursionError) as error:
            warn_once("stream_custom drops a value that has no JSON form: %s", type(error).__name__)

    def _add_interrupt(self, interrupt: Interrupt, call_id: str | None) -> None:
        fields = {"id": interrupt.id, "reason": "input_required", "message": interrupt_text(interrupt.value)}
        if call_id:
            fields["toolCallId"] = call_id
        # A note is added to the RUN_FINISHED event. With an interrupt in it, the run ends as `waiting`.
        self._execution.add_note({"interrupt": with_metadata(fields, self._interrupt_metadata)})

    def _has_run_stopped(self) -> bool:
        """Reports whether the run, or the step around the caller, has stopped, so that no new step may begin here."""
        return bool(self._execution.open_steps.rejection(self._execution.scopes.attempt()))
