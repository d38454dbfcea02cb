"""The report of a trial of a crash test: the statuses, results, transcripts and effects of its runs.

A trial is one execution of the agent, including its child runs and the runs that resume its interrupts. Ids are new in
each trial, so the report masks them. Two reports can then be compared.

An *effect* is a side effect that the tested code reports, as with `effect("charge", key)`.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from .._api_types import JsonObject
from .._errors import describe
from ._effects import Effects
from ._id_masking import IdMasker
from ._trial import Trial


@dataclass(frozen=True)
class RunReport:
    """One run."""

    label: str
    """Names the run in each trial. It is empty for the first one."""
    status: str
    code: str | None
    result: Any
    transcript: list[JsonObject]
    interrupts: list[JsonObject]
    error: str
    """For messages only. It is not compared."""
    has_parallel_steps: bool
    """Whether steps have run in parallel. The messages then have no fixed order."""


@dataclass(frozen=True)
class Report:
    """One trial."""

    runs: list[RunReport]
    last: RunReport
    """The first run, or the one that has resumed its last interrupt."""
    effects: Effects
    keys: dict[str, list[str]]
    """The idempotency keys of each effect, with placeholders for ids."""
    has_interrupted_steps: bool
    """Whether the crash has cut off a step with `repeat=False`."""


async def report_of(trial: Trial) -> Report:
    """Reads the runs of a trial that has ended."""
    reporter = _RunReporter(trial, await _read_transcripts(trial), await _read_open_interrupts(trial))
    run_reports = []
    main_thread_reports = []
    for run in trial.runs:
        run_report = await reporter.report(run)
        run_reports.append(run_report)
        if run["threadId"] == trial.thread_id:
            main_thread_reports.append(run_report)
    return Report(
        runs=sorted(run_reports, key=_sort_key),
        last=main_thread_reports[-1],
        effects=trial.effects,
        keys=_masked_keys(trial.effects, reporter.ids),
        has_interrupted_steps=any(host.interrupted_steps for host in trial.hosts),
    )


async def _read_transcripts(trial: Trial) -> dict[str, list[JsonObject]]:
    """Returns the messages of each run, by its id."""
    transcripts: dict[str, list[JsonObject]] = {}
    for run in trial.runs:
        transcripts[run["runId"]] = (await trial.log.transcript(run["runId"]))["messages"]
    return transcripts


async def _read_open_interrupts(trial: Trial) -> list[JsonObject]:
    interrupts: list[JsonObject] = []
    for thread_id in {run["threadId"] for run in trial.runs if run["status"] == "waiting"}:
        interrupts += (await trial.log.thread(thread_id))["interrupts"]
    return interrupts


def _masked_keys(effects: Effects, ids: IdMasker) -> dict[str, list[str]]:
    names = dict.fromkeys(effect.name for effect in effects.all)
    return {name: sorted(ids.mask(effects.keys_of(name))) for name in names}


def _sort_key(report: RunReport) -> tuple[str, str, str, list[str]]:
    """Gives the runs the same order in each trial, also children with the same name."""
    return report.label, report.status, repr(report.result), sorted(map(repr, report.transcript))


class _RunReporter:
    """Makes the reports of the runs of one trial."""

    def __init__(self, trial: Trial, transcripts: dict[str, list[JsonObject]], interrupts: list[JsonObject]) -> None:
        self._trial, self._transcripts, self._interrupts = trial, transcripts, interrupts
        self._messages = [message for transcript in transcripts.values() for message in transcript]
        self._function_by_call_id: JsonObject = {}
        for message in self._messages:
            for call in message.get("toolCalls") or ():
                self._function_by_call_id[call["id"]] = call["function"]
        self.ids = IdMasker(self._all_ids())

    async def report(self, run: JsonObject) -> RunReport:
        """Takes an entry of the list of runs."""
        # A probe observes one run on one host. The last one has seen how the agent has ended.
        probes = [probe for probe in self._trial.probes if probe.held_run.run_id == run["runId"]]
        error = await self._read_error(run)
        exception = probes[-1].error if probes else None
        result = probes[-1].result if probes and run["status"] == "completed" else None
        return RunReport(
            label=self._label_of(run),
            status=run["status"],
            code=error.get("code"),
            result=self.ids.mask(result),
            transcript=self.ids.mask(self._comparable_transcript(run, error)),
            interrupts=self.ids.mask(self._comparable_interrupts(run)),
            error=describe(exception) if exception and error else error.get("message", ""),
            has_parallel_steps=any(probe.has_parallel_steps for probe in probes),
        )

    def _all_ids(self) -> Iterator[str]:
        yield from self._function_by_call_id
        for run in self._trial.runs:
            yield from (run["runId"], run["threadId"])
        yield from (message["id"] for message in self._messages)
        yield from (entry["interruptId"] for entry in self._interrupts)
        for probe in self._trial.probes:
            yield from probe.idempotency_keys

    async def _read_error(self, run: JsonObject) -> JsonObject:
        """Returns the error of a failed run, which the list of runs lacks."""
        if run["status"] != "failed":
            return {}
        details = await self._trial.log.run(run["runId"])
        return dict(details.get("error") or {}) if details else {}

    def _label_of(self, run: JsonObject) -> str:
        """Returns a name for a run that is the same in each trial. It is empty for the first run."""
        run_ids_of_thread = [entry["runId"] for entry in self._trial.runs if entry["threadId"] == run["threadId"]]
        decision_count = run_ids_of_thread.index(run["runId"])
        after_decision = f" after decision {decision_count}" if decision_count else ""
        if run["threadId"] == self._trial.thread_id:
            return f"the run{after_decision}" if decision_count else ""
        child = f"the child {run['agent']}" if run.get("agent") else "the child"
        return f"{child} with the input {self._describe_input(run_ids_of_thread[0])}{after_decision}"

    def _describe_input(self, run_id: str) -> str:
        input = self._trial.inputs.get(run_id, {})
        fields = {name: value for name, value in input.items() if name not in ("runId", "threadId")}
        return json.dumps(self.ids.mask(fields), sort_keys=True, ensure_ascii=False)

    def _comparable_transcript(self, run: JsonObject, error: JsonObject) -> list[JsonObject]:
        if run["status"] == "cancelled" or error.get("code") == "run_timeout":
            return []  # timing decides how far the run has come
        return [self._comparable_message(message) for message in self._transcripts[run["runId"]]]

    def _comparable_message(self, message: JsonObject) -> JsonObject:
        """Returns what a reader sees of a message. Frameworks put ids and times into its metadata."""
        metadata = message.get("metadata") or {}
        visible = {name: message.get(name) for name in ("role", "name", "content", "error")}
        visible |= {name: metadata.get(name) for name in ("failed", "interrupted", "denied")}
        visible["calls"] = [call["function"] for call in message.get("toolCalls") or ()]
        # For a tool result: the name and the arguments of its call.
        visible["answers"] = self._function_by_call_id.get(message.get("toolCallId", ""))
        return {name: value for name, value in visible.items() if value}

    def _comparable_interrupts(self, run: JsonObject) -> list[JsonObject]:
        interrupts = [entry["interrupt"] for entry in self._interrupts if entry["runId"] == run["runId"]]
        return [
            {
                "reason": interrupt.get("reason"),
                "message": interrupt.get("message"),
                "call": self._function_by_call_id.get(interrupt.get("toolCallId", "")),
            }
            for interrupt in interrupts
        ]
