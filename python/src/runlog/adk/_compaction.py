"""ADK's summary of old events as a step."""

from typing import Any

from google.adk import Event
from google.adk.agents import LlmAgent
from google.adk.apps.app import EventsCompactionConfig
from google.adk.apps.base_events_summarizer import BaseEventsSummarizer
from google.adk.apps.llm_event_summarizer import LlmEventSummarizer

import runlog

from ._model_step import report_usage
from ._turn import Turn, with_own_errors


def durable_compaction(config: EventsCompactionConfig, root: object, turn: Turn) -> EventsCompactionConfig:
    """`root` is the copy of the root agent, whose model counts its own tokens."""
    if config.summarizer:
        summarizer = _Summarizer(turn, config.summarizer, counts_itself=False)
    elif isinstance(root, LlmAgent):
        summarizer = _Summarizer(turn, LlmEventSummarizer(root.canonical_model), counts_itself=True)
    else:
        raise TypeError("The root agent has no model, so events_compaction_config needs a summarizer")
    return config.model_copy(update={"summarizer": summarizer})


class _Summarizer(BaseEventsSummarizer):
    def __init__(self, turn: Turn, inner: BaseEventsSummarizer, *, counts_itself: bool) -> None:
        self._turn, self._inner, self._counts_itself = turn, inner, counts_itself

    async def maybe_summarize_events(self, *, events: list[Event]) -> Event | None:
        times = [event.timestamp for event in events]

        async def work(step: runlog.Step) -> dict[str, Any]:
            summary = await self._summarize(step, events)
            return {"summary": summary and summary.model_dump_json(exclude_none=True), "times": times}

        stored = await with_own_errors(self._turn.run.step("compaction", work))
        summary = Event.model_validate_json(stored["summary"]) if stored["summary"] else None
        if summary and (span := summary.actions.compaction):
            # A summary names its events by their times, and a new host has made this turn's events later.
            own_times = dict(zip(stored["times"], times, strict=False))
            span.start_timestamp = own_times.get(span.start_timestamp, span.start_timestamp)
            span.end_timestamp = own_times.get(span.end_timestamp, span.end_timestamp)
            summary.timestamp = Event().timestamp
        return summary

    async def _summarize(self, step: runlog.Step, events: list[Event]) -> Event | None:
        if self._counts_itself:
            return await self._inner.maybe_summarize_events(events=events)
        with step.model_call(None, None) as call:
            summary = await self._inner.maybe_summarize_events(events=events)
            report_usage(call, summary or Event(), is_google=False)
        return summary
