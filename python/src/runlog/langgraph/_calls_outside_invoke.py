"""Counts the calls of LangChain's models that an agent makes without the callback handlers of `invoke`.

The import registers a configure hook with LangChain. Its handler serves the whole process, and the caller's context
says which run and step pay for a call. These calls get usage records, but no steps.

In this module, `run_id` is LangChain's id of one model call, and not the id of a run of runlog.
"""

import uuid
import weakref
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import ChatGenerationChunk, LLMResult
from langchain_core.tracers.context import register_configure_hook

from .._breaks import StreamEndedEarly
from .._run import run_of_agent
from .._runtime._thread_origins import context_of_caller
from .._usage._hooked_calls import HookedCall
from ._call_meter import CallMeter
from ._callback_handler_group import HandlerGroup
from ._model_reports import requested_by
from ._stream_end_detection import StreamProgress


@dataclass
class _OpenCall:
    """A running model call."""

    meter: CallMeter
    hooked: HookedCall
    calls_of_run: dict[uuid.UUID, "_OpenCall"]
    """Keeps the call for as long as its run. Some versions of LangChain report no end of a cancelled call."""
    progress: StreamProgress = field(default_factory=StreamProgress)
    is_cut_off: bool = False


class _UsageHook(BaseCallbackHandler):
    """Ignores calls outside runs."""

    def __init__(self) -> None:
        # The end of a stream can come in any context, as when the garbage collector closes it.
        self._calls = weakref.WeakValueDictionary[uuid.UUID, _OpenCall]()

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        context = context_of_caller()
        if not (run := context.get(run_of_agent)):
            return
        execution = run._execution
        enclosing = context.run(list, execution.scopes.enclosing())
        if any(attempt.is_model_call for attempt in enclosing):  # another adapter counts the call
            return
        settings, parameters = details.get("metadata") or {}, details.get("invocation_params") or {}
        requested = requested_by(serialized, settings, parameters, messages[0])
        call = execution.model_calls.begin(enclosing[0].name if enclosing else None, requested)
        meter = CallMeter(call, requested, enclosing)
        calls_of_run = execution.integrations.setdefault(_UsageHook, {})
        self._calls[run_id] = calls_of_run[run_id] = _OpenCall(meter, HookedCall(), calls_of_run)

    def on_llm_start(self, serialized: Any, prompts: Any, **details: Any) -> None:
        """Is called for a model that completes a text, and has no messages."""
        self.on_chat_model_start(serialized, [[]], **details)

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if not (call := self._calls.get(run_id)):
            return
        _note_reply(call)
        if isinstance(chunk, ChatGenerationChunk):
            call.meter.add(chunk)
            try:
                call.progress.add(chunk)
            except StreamEndedEarly:  # the program gets the partial reply, as it would without runlog
                call.is_cut_off = True

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        if call := self._take(run_id):
            call.meter.finish(response, is_whole=not call.is_cut_off)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **details: Any) -> None:
        if call := self._take(run_id):
            call.meter.fail(error, details.get("response"))

    def _take(self, run_id: uuid.UUID) -> _OpenCall | None:
        """Forgets a call that has ended."""
        if call := self._calls.pop(run_id, None):
            del call.calls_of_run[run_id]
            _note_reply(call)
        return call


def _note_reply(call: _OpenCall) -> None:
    """Once the reply begins or the call ends, it is known whether a transport has sent the request."""
    if call.hooked.awaits_reply and call.hooked.is_left_to_transport:
        call.meter.call.end_as_free()
    call.hooked.awaits_reply = False


# Each context has this handler, because it is the default. LangChain adds it only to a call that has no handler of the
# same class. A call with the group of `invoke` has one, and the `UsageRecorder` in that group counts it.
_handler = HandlerGroup(_UsageHook())
register_configure_hook(ContextVar("runlog_usage_hook", default=_handler), inheritable=False, handle_class=HandlerGroup)
