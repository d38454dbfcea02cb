"""Writes the usage records of one attempt at a call of a LangChain model."""

from typing import Any

from langchain_core.messages import BaseMessage
from langchain_core.outputs import ChatGenerationChunk, LLMResult

from .._api_types import JsonObject
from .._breaks import has_reached_no_model
from .._step import Attempt
from .._usage._counted_calls import CountedCall
from .._usage._entries import Requested
from .._usage._model_calls import ModelCall
from ._model_reports import ReplyUsage, is_from_cache


class CallMeter:
    """Takes what LangChain's callbacks get. Only the first end of the call counts."""

    def __init__(self, call: ModelCall, requested: Requested, enclosing: list[Attempt]) -> None:
        """`enclosing` has the steps around the call, the innermost first. They may report it with `step.usage`."""
        self.call = call
        self._counted = CountedCall(enclosing[0].name if enclosing else "", requested.model)
        for attempt in enclosing:
            attempt.counted_calls.append(self._counted)
        self._usage = ReplyUsage(requested)
        self._has_noted_tokens = False

    def add(self, chunk: ChatGenerationChunk) -> None:
        """Takes the next chunk of a stream."""
        self._note_model(chunk.message.response_metadata)
        self._note_tokens(chunk.message)
        if self._usage.add(chunk) and not self.call.has_early_counts:
            self.call.count_early(self._usage.reports())

    def finish(self, response: LLMResult, *, is_whole: bool = True) -> None:
        """Ends a call for which LangChain returns a reply."""
        reply = first_message(response)
        self._note_model(reply.response_metadata if reply else {})
        self._note_model(response.llm_output or {})
        if not self._has_noted_tokens:
            self._note_tokens(reply)
        if is_from_cache(reply):
            self.call.end_as_free()
        else:
            self.call.end(self._usage.reports(reply, response.llm_output), is_final=is_whole)

    def fail(self, error: BaseException, response: LLMResult | None) -> None:
        """Ends a call that has raised."""
        if not self._usage.has_streamed and has_reached_no_model(error):
            self.call.end_as_free()
        else:
            self.call.end(self._usage.reports(first_message(response)), is_final=False)

    def discard(self, reply: BaseMessage | None) -> None:
        """Ends an attempt that another one follows. Without a reply, its stream has broken."""
        self.call.end(self._usage.reports(reply), is_final=reply is not None)

    def _note_model(self, metadata: JsonObject) -> None:
        name = metadata.get("model_name")
        if isinstance(name, str) and name not in self._counted.replying_models:
            self._counted.replying_models += (name,)

    def _note_tokens(self, message: BaseMessage | None) -> None:
        if counts := getattr(message, "usage_metadata", None):
            self._has_noted_tokens = True
            self._counted.add(counts["input_tokens"], counts["output_tokens"])


def first_message(response: LLMResult | None) -> Any:
    """Returns the message of a model's first choice. Each choice has the tokens of the whole call."""
    for choices in response.generations if response else ():
        for choice in choices:
            return getattr(choice, "message", None)
    return None
