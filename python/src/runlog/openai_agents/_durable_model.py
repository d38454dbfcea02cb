"""The model of the top-level agent. Each call is a step, and streams its reply to the run's readers.

Guardrails limit that. Readers get nothing until the input guardrails have passed. If the agent has output guardrails,
nothing is streamed, and the final reply is "held": it is stored in the step, but published only after they have passed.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

from agents import Model, ModelResponse

from .._api_types import JsonObject
from .._step import Step, current_attempt, current_step
from ._cut_off_warnings import which_calls_ask
from ._delayed_events import DelayedEvents
from ._invoke_state import Invocation
from ._model_proxy import ModelProxy
from ._model_step import ModelArguments, ModelStep
from ._reply_codec import json_of, response_of
from ._reply_layout import order_of_results
from ._reply_recorder import ReplyRecorder
from ._stream_reply_collection import ModelStream
from ._unique_call_ids import ensure_call_ids, open_ids_of_earlier_runs


class DurableModel(ModelProxy):
    """Streams a model's reply into the run and records it. A new host gets the recorded reply."""

    def __init__(self, model: Model, invocation: Invocation, delayed_events: DelayedEvents, outer: Step | None) -> None:
        """`outer` is the step in which `invoke` was called."""
        super().__init__(model, invocation)
        self._delayed_events, self._outer = delayed_events, outer

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if current_step() is not self._outer:  # user code calls this model inside its own step
            return await super().get_response(*arguments, **options)
        request = self.request_of(arguments, options)
        reply = await ModelStep(self._invocation, self.original, request, partial(self._call_model, request)).run()
        if reply.get("held"):
            self._delayed_events.held_replies.append(reply)
        if "asks" not in reply:
            for call in self._invocation.calls:
                self._invocation.cut_off_warnings.expect_old_call(call.call_id)
        return response_of(reply)

    async def _call_model(self, request: ModelArguments, stream: ModelStream) -> JsonObject:
        """Makes one attempt at a model call, and returns the value of its step."""
        attempt = current_attempt.get()
        assert attempt is not None
        execution, input_gate = self._invocation.execution, self._delayed_events.input_gate
        reply_events = ReplyRecorder(attempt, execution)
        has_output_guardrails = self._invocation.has_output_guardrails
        unpublished: list[Any] = []

        def publish(event: Any) -> None:
            unpublished.append(event)
            if input_gate.is_open and not has_output_guardrails:
                for waiting_event in unpublished:
                    reply_events.stream(waiting_event)
                unpublished.clear()

        is_retry = execution.journal.retry_counts[attempt.name] > 0
        try:
            reply = await self._read_reply(request, stream, publish, is_retry=is_retry)
        except asyncio.CancelledError:
            if execution.held_run.is_cancelled and input_gate.is_open:
                reply_events.stop(json_of(stream.finished_items))
            raise
        except Exception:
            # The SDK raises for a reply that a token limit or a filter has ended. Readers keep what they have read.
            attempt.keeps_text = stream.end is not None
            if not attempt.keeps_text:  # the run fails if nothing follows this call
                execution.add_note({"failedCall": attempt.name})
            raise
        ensure_call_ids(reply["output"], attempt.step.key, open_ids_of_earlier_runs(execution))
        # If the model got the last tool results in another order than their calls, later prompts must do the same.
        if order := order_of_results(request.named.get("input", [])):
            reply["results"] = order
        if asks := which_calls_ask(reply["output"], request.tools):
            reply["asks"] = asks
            self._invocation.cut_off_warnings.expect_new_calls(reply["output"], asks)

        await input_gate.wait()
        if has_output_guardrails and _is_final(reply):
            return reply | {"held": True}
        reply_events.finish(reply)
        return reply

    async def _read_reply(
        self, request: ModelArguments, stream: ModelStream, on_event: Callable[[Any], None], *, is_retry: bool
    ) -> JsonObject:
        """Calls the model. The first attempt streams.

        A retry does not, because the provider's client can repeat a plain request by itself, but not a broken stream.
        """

        async def streamed() -> JsonObject:
            return await stream.read(self.original.stream_response(*request.positional, **request.named), on_event)

        async def unstreamed() -> JsonObject:
            return await stream.read_whole(self.original.get_response(*request.positional, **request.named))

        preferred, fallback = (unstreamed, streamed) if is_retry else (streamed, unstreamed)
        try:
            return await preferred()
        except NotImplementedError:  # the model has only one of the two ways
            return await fallback()


def _is_final(reply: JsonObject) -> bool:
    """Returns whether a reply ends the agent's turn. Output guardrails check only such a reply."""
    has_calls = any(item["type"] == "function_call" for item in reply["output"])
    # A model can say with `end_turn=False` that the turn goes on, although it has called no tool.
    return not has_calls and reply.get("turn", {}).get("end_turn") is not False
