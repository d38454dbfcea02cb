"""The report of a trial of a crash test: the statuses, results, transcripts and effects of its runs.

Ids are new in each trial, so the report replaces them. Two reports can then be compared.
"""

import dataclasses
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from .._api_types import JsonObject
from .._errors import describe
from ._effects import Effects
from ._trial import Trial

_SHORTEST_ID = 8  # a shorter id comes from a scripted model. It is not replaced, because it could match ordinary text
_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+")  # the memory address in a default `repr`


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
    is_interrupted: bool
    """Whether the crash has cut off a step with `repeat=False`."""


async def report_of(trial: Trial) -> Report:
    """Reads the runs of a trial that has ended."""
    transcripts: dict[str, list[JsonObject]] = {}  # by run id
    for run in trial.runs:
        transcripts[run["runId"]] = (await trial.log.transcript(run["runId"]))["messages"]
    interrupts: list[JsonObject] = []
    for thread_id in {run["threadId"] for run in trial.runs if run["status"] == "waiting"}:
        interrupts += (await trial.log.thread(thread_id))["interrupts"]
    messages = [message for transcript in transcripts.values() for message in transcript]
    calls = {call["id"]: call["function"] for message in messages for call in message.get("toolCalls") or ()}
    ids = _pattern_of(
        [
            *calls.keys(),
            *transcripts.keys(),
            *(run["threadId"] for run in trial.runs),
            *(message["id"] for message in messages),
            *(listed["interruptId"] for listed in interrupts),
            *(key for probe in trial.probes for key in probe.keys),
        ]
    )

    reports = []
    for run in trial.runs:
        run_id = run["runId"]
        own_interrupts = [listed["interrupt"] for listed in interrupts if listed["runId"] == run_id]
        reports.append(await _report_of_run(trial, run, transcripts[run_id], own_interrupts, calls, ids))
    in_main_thread = [
        report for report, run in zip(reports, trial.runs, strict=True) if run["threadId"] == trial.thread_id
    ]
    last = in_main_thread[-1]
    reports.sort(key=_sort_key)

    effect_names = dict.fromkeys(effect.name for effect in trial.effects.all)
    keys = {name: sorted(_plain(trial.effects.keys_of(name), ids)) for name in effect_names}
    is_interrupted = any(host.interrupted for host in trial.hosts)
    return Report(reports, last, trial.effects, keys, is_interrupted)


async def _report_of_run(
    trial: Trial,
    run: JsonObject,
    messages: list[JsonObject],
    interrupts: list[JsonObject],
    calls: JsonObject,
    ids: re.Pattern[str],
) -> RunReport:
    """`calls` has the function of each tool call in the trial, by the call's id."""
    status = run["status"]
    probes = [probe for probe in trial.probes if probe.held_run.run_id == run["runId"]]
    error: JsonObject = {}
    if status == "failed":  # the list of runs lacks the error
        details = await trial.log.run(run["runId"])
        if details:
            error = dict(details.get("error") or {})
    raised = probes[-1].error if probes else None
    result = probes[-1].result if probes and status == "completed" else None
    if status == "cancelled" or error.get("code") == "run_timeout":
        messages = []  # timing decides how far the run has come
    return RunReport(
        label=_name_of(trial, run, ids),
        status=status,
        code=error.get("code"),
        result=_plain(result, ids),
        transcript=_plain([_comparable_message(message, calls) for message in messages], ids),
        interrupts=_plain([_comparable_interrupt(interrupt, calls) for interrupt in interrupts], ids),
        error=describe(raised) if raised and error else error.get("message", ""),
        has_parallel_steps=any(probe.has_parallel_steps for probe in probes),
    )


def _sort_key(report: RunReport) -> tuple[str, str, str, list[str]]:
    """Gives the runs the same order in each trial, also children with the same name."""
    return report.label, report.status, repr(report.result), sorted(map(repr, report.transcript))


def _name_of(trial: Trial, run: JsonObject, ids: re.Pattern[str]) -> str:
    """Returns a name for a run that is the same in each trial. It is empty for the first run."""
    thread = [one["runId"] for one in trial.runs if one["threadId"] == run["threadId"]]
    decisions = thread.index(run["runId"])
    after = f" after decision {decisions}" if decisions else ""
    if run["threadId"] == trial.thread_id:
        return f"the run{after}" if decisions else ""
    input = {name: one for name, one in trial.inputs.get(thread[0], {}).items() if name not in ("runId", "threadId")}
    child = f"the child {run['agent']}" if run.get("agent") else "the child"
    return f"{child} with the input {json.dumps(_plain(input, ids), sort_keys=True, ensure_ascii=False)}{after}"


def _comparable_interrupt(interrupt: JsonObject, calls: JsonObject) -> JsonObject:
    call = calls.get(interrupt.get("toolCallId", ""))
    return {"reason": interrupt.get("reason"), "message": interrupt.get("message"), "call": call}


def _comparable_message(message: JsonObject, calls: JsonObject) -> JsonObject:
    """Returns what a reader sees of a message. Frameworks put ids and times into its metadata."""
    visible = {name: message.get(name) for name in ("role", "name", "content", "error")}
    visible |= {name: (message.get("metadata") or {}).get(name) for name in ("failed", "interrupted", "denied")}
    visible["calls"] = [call["function"] for call in message.get("toolCalls") or ()]
    visible["answers"] = calls.get(message.get("toolCallId", ""))
    return {name: value for name, value in visible.items() if value}


def _pattern_of(ids: Iterable[str]) -> re.Pattern[str]:
    """Returns a pattern that matches each of the ids."""
    longest_first = sorted({id for id in ids if len(id) >= _SHORTEST_ID}, key=len, reverse=True)
    return re.compile("|".join(map(re.escape, longest_first)))


def _plain(value: Any, ids: re.Pattern[str]) -> Any:
    """Copies any value as JSON, with `<id>` instead of the ids that the pattern matches."""
    if value is None or isinstance(value, int):
        return value
    if isinstance(value, float):
        return value if value == value else "NaN"
    if isinstance(value, str):
        return ids.sub("<id>", value)
    if isinstance(value, Mapping):
        return {_plain(str(name), ids): _plain(one, ids) for name, one in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(one, ids) for one in value]
    if isinstance(value, set | frozenset):
        return sorted((_plain(one, ids) for one in value), key=repr)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: _plain(getattr(value, field.name), ids) for field in dataclasses.fields(value)}
    if hasattr(value, "model_dump"):  # LangChain gives each message a new id
        return _plain(value.model_dump(exclude={"id"} if type(value).__module__.startswith("langchain") else None), ids)
    return _plain(_ADDRESS.sub("", repr(value)), ids)
