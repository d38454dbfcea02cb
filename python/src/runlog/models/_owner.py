"""Notices a request that a library sends in the context of another run.

A task that works off a queue has the context of the run that has started it. The answers for all other runs would go
into the conversation of that run's user. Unless the job is bound, only the content of a request can show that.
"""

import asyncio
import json
import threading
import weakref
from typing import Any

from .._errors import RunlogError
from .._run import Run, working_runs
from .._runtime._progress import bound_run
from .._warnings import warn_once
from ._request import ModelRequest
from ._wire import objects_in, texts_of

_SHORTEST_QUOTE = 20  # a shorter question can be part of any prompt by chance
_PATIENCE = 2.0  # for another run to send its question by itself. It cannot while it waits for the request that is held
_PAUSE = 0.02
_ADVICE = "If runs share a queue, wrap each job in bind_to_run"

_lock = threading.Lock()
_turns: weakref.WeakKeyDictionary[Run[Any], set[int]] = weakref.WeakKeyDictionary()
"""For each run that has given its own question to a model: the numbers of results that have followed it."""
_prompts: weakref.WeakKeyDictionary[Run[Any], set[int]] = weakref.WeakKeyDictionary()
"""For each run, the hashes of its other prompts. A user of another run can ask the same by chance."""


def warn_outside_runs() -> None:
    """Reports a call that an agent may have given to a worker."""
    if working_runs:
        warn_once("a model or a tool outside all runs is no step, although an agent works in this process. %s", _ADVICE)


async def check_owner(run: Run[Any], request: ModelRequest) -> None:
    """Raises if a run that has asked its own question now seems to send what another run waits for."""
    if isinstance(run._execution.progress.refusal(None), RunlogError):  # a worker can outlive its run
        await asyncio.sleep(_PAUSE)  # a loop that catches the error must not block the host
        raise RunlogError("run_ended", f"this request is in the context of a run that has ended. {_ADVICE}")
    turn, prompt = request.turn, "".join(request.turn.question)
    has_own_question = _quotes(prompt, run)
    with _lock:
        if has_own_question and turn.results not in _turns.get(run, ()):
            _turns.setdefault(run, set()).add(turn.results)
            return
        known = _prompts.setdefault(run, set())
    if bound_run.get() is not run and run in _turns and hash(prompt) not in known:
        await _let_others_ask(run, request, prompt)
    if not has_own_question:
        known.add(hash(prompt))


async def _let_others_ask(run: Run[Any], request: ModelRequest, prompt: str) -> None:
    turn = request.turn
    waiting = (other for other in working_runs.copy() if turn.results not in _turns.get(other, ()))
    suspects = [other for other in waiting if not _are_family(run, other) and _quotes(prompt, other)]
    if _quotes(prompt, run):
        suspects = [other for other in suspects if _has_answer_of(other, request, own=run)]
    for _ in range(round(_PATIENCE / _PAUSE)):
        if all(turn.results in _turns.get(other, ()) for other in suspects):
            return
        await asyncio.sleep(_PAUSE)
    detail = "a queue that runs share seems to have sent this request in the context of another run"
    raise RunlogError("bad_request", f"{detail}. {_ADVICE}")


def _quotes(prompt: str, run: Run[Any]) -> bool:
    question = _last_text_of(run, "user")
    return question in prompt if len(question) >= _SHORTEST_QUOTE else bool(question) and prompt == question


def _has_answer_of(other: Run[Any], request: ModelRequest, own: Run[Any]) -> bool:
    """Two users can both say "yes". Then the answer before that shows the conversation."""
    answer = json.dumps(_last_text_of(other, "assistant"), ensure_ascii=False)  # whole: instructions can quote it
    is_quoted = len(answer) >= _SHORTEST_QUOTE and answer in request.text
    return is_quoted and answer not in json.dumps(own.messages, ensure_ascii=False, default=str)


def _last_text_of(run: Run[Any], role: str) -> str:
    last = next((one for one in reversed(objects_in(run.messages)) if one.get("role") == role), {})
    return "".join(texts_of(last.get("content")))


def _are_family(a: Run[Any], b: Run[Any]) -> bool:
    """A caller and its child pass texts to each other."""
    return a.caller_run_id == b.run_id or b.caller_run_id == a.run_id
