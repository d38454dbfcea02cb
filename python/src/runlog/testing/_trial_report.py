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

_SHORTEST_ID = 8  # a shorter id was chosen by a script, and could be a part of any text
_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+")


@dataclass(frozen=True)
class RunReport:
    """One run."""

    who: str
    """Names the run in each trial. It is empty for the first one."""
    status: str
    code: str | None
    result: Any
    transcript: list[JsonObject]
    questions: list[JsonObject]
    error: str
    """For messages only. It is not compared."""
    has_parallel_steps: bool
    """Then its messages have no fixed order."""


@dataclass(frozen=True)
class Report:
    """One trial."""

    runs: list[RunReport]
    last: RunReport
    """The first run, or the one that has resumed its last interrupt."""
    effects: Effects
    keys: dict[str, list[str]]
    """The keys of each effect, in a form that two trials can share."""
    is_interrupted: bool
    """Whether the crash has cut off a step with `repeat=False`."""


async def report_of(trial: Trial) -> Report:
    """Reads the runs of a trial that has ended."""
    messages = {run["runId"]: (await trial.log.transcript(run["runId"]))["messages"] for run in trial.runs}
    threads = {run["threadId"] for run in trial.runs if run["status"] == "waiting"}
    asked = [one for thread_id in threads for one in (await trial.log.thread(thread_id))["interrupts"]]
    said = [message for some in messages.values() for message in some]
    calls = {call["id"]: call["function"] for message in said for call in message.get("toolCalls") or ()}
    ids = [*calls, *messages, *(run["threadId"] for run in trial.runs), *(message["id"] for message in said)]
    ids += [*(one["interruptId"] for one in asked), *(key for probe in trial.probes for key in probe.keys)]
    pattern = _pattern_of(ids)

    reports = []
    for run in trial.runs:
        probes = [probe for probe in trial.probes if probe.held_run.run_id == run["runId"]]
        whole = await trial.log.run(run["runId"]) if run["status"] == "failed" else None  # a list lacks the error
        error: JsonObject = dict((whole and whole.get("error")) or {})
        thrown = probes[-1].error if probes else None
        was_stopped = run["status"] == "cancelled" or error.get("code") == "run_timeout"  # time decides how far it came
        questions = [_question(one["interrupt"], calls) for one in asked if one["runId"] == run["runId"]]
        report = RunReport(
            who=_name_of(trial, run, pattern),
            status=run["status"],
            code=error.get("code"),
            result=_plain(probes[-1].result, pattern) if probes and run["status"] == "completed" else None,
            transcript=[] if was_stopped else _plain([_shown(one, calls) for one in messages[run["runId"]]], pattern),
            questions=_plain(questions, pattern),
            error=describe(thrown) if thrown and error else error.get("message", ""),
            has_parallel_steps=any(probe.has_parallel_steps for probe in probes),
        )
        reports.append(report)
    *_, last = (one for one, run in zip(reports, trial.runs, strict=True) if run["threadId"] == trial.thread_id)
    reports.sort(key=lambda one: (one.who, one.status, repr(one.result), sorted(map(repr, one.transcript))))
    names = dict.fromkeys(one.name for one in trial.effects.all)
    keys = {name: sorted(_plain(trial.effects.keys_of(name), pattern)) for name in names}
    return Report(reports, last, trial.effects, keys, any(host.interrupted for host in trial.hosts))


def _name_of(trial: Trial, run: JsonObject, ids: re.Pattern[str]) -> str:
    thread = [one["runId"] for one in trial.runs if one["threadId"] == run["threadId"]]
    after = f" after decision {answers}" if (answers := thread.index(run["runId"])) else ""
    if run["threadId"] == trial.thread_id:
        return after and f"the run{after}"
    input = {name: one for name, one in trial.inputs.get(thread[0], {}).items() if name not in ("runId", "threadId")}
    child = f"the child {run['agent']}" if run.get("agent") else "the child"
    return f"{child} with the input {json.dumps(_plain(input, ids), sort_keys=True, ensure_ascii=False)}{after}"


def _question(interrupt: JsonObject, calls: JsonObject) -> JsonObject:
    call = calls.get(interrupt.get("toolCallId", ""))
    return {"reason": interrupt.get("reason"), "message": interrupt.get("message"), "call": call}


def _shown(message: JsonObject, calls: JsonObject) -> JsonObject:
    """Returns what a reader sees of a message. Frameworks put ids and times into its metadata."""
    shown = {name: message.get(name) for name in ("role", "name", "content", "error")}
    shown |= {name: (message.get("metadata") or {}).get(name) for name in ("failed", "interrupted", "denied")}
    shown["calls"] = [call["function"] for call in message.get("toolCalls") or ()]
    shown["answers"] = calls.get(message.get("toolCallId", ""))
    return {name: value for name, value in shown.items() if value}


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
