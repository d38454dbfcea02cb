"""Notices a request that a library sends in the context of another run.

A task that works off a queue has the context of the run that has started it. The answers for all other runs would go
into the conversation of that run's user. Only the content of a request can show that.
"""

import threading
import weakref
from typing import Any

from .._errors import RunlogError
from .._run import Run, working_runs
from ._wire import Turn, objects_in, texts_of

_SHORTEST_QUOTE = 20  # a shorter question can be part of any prompt by chance

_lock = threading.Lock()
_turns: weakref.WeakKeyDictionary[Run[Any], set[int]] = weakref.WeakKeyDictionary()
"""For each run that has given its own question to a model: the numbers of results that have followed it."""


def check_owner(run: Run[Any], turn: Turn) -> None:
    """Raises if a run that has asked its own question now seems to send what another run has yet to send."""
    prompt = "".join(turn.question)
    with _lock:
        if _quotes(prompt, run):
            _turns.setdefault(run, set()).add(turn.results)
        elif run in _turns and any(
            turn.results not in _turns.get(other, ()) and not _are_family(run, other) and _quotes(prompt, other)
            for other in working_runs.copy()
        ):
            raise RunlogError(
                "bad_request",
                "a queue that runs share has sent this request in the context of another run. Create the queue inside "
                "the agent, or limit the requests with an asyncio.Semaphore.",
            )


def _quotes(prompt: str, run: Run[Any]) -> bool:
    asked = next((one for one in reversed(objects_in(run.messages)) if one.get("role") == "user"), {})
    question = "".join(texts_of(asked.get("content")))
    return question in prompt if len(question) >= _SHORTEST_QUOTE else bool(question) and prompt == question


def _are_family(a: Run[Any], b: Run[Any]) -> bool:
    """A caller and its child pass texts to each other."""
    return a.caller_run_id == b.run_id or b.caller_run_id == a.run_id
