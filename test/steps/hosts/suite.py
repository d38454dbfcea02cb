"""How the Python host talks to the test, from any thread. ../processes.js describes the messages."""

import asyncio
import contextlib
import itertools
import json
import sys
import threading
from concurrent.futures import Future, InvalidStateError
from typing import Any

Json = dict[str, Any]

_questions: dict[int, Future[str]] = {}
_ids = itertools.count(1)
_output = threading.Lock()


def tell(job: int, kind: str, **details: Any) -> None:
    """Sends a message to the test."""
    with _output:
        sys.stdout.write(json.dumps({"job": job, "kind": kind, **details}) + "\n")
        sys.stdout.flush()


def _question(job: int, kind: str, details: Json) -> tuple[int, Future[str]]:
    number = next(_ids)
    answered = _questions[number] = Future()
    tell(job, kind, id=number, **details)
    return number, answered


async def ask(job: int, kind: str, **details: Any) -> str:
    """Sends a message, and returns the response of the test."""
    number, answered = _question(job, kind, details)
    try:
        return await asyncio.wrap_future(answered)
    except asyncio.CancelledError:
        tell(job, "stopped", id=number, **details)
        raise


async def ask_deaf(job: int, kind: str, **details: Any) -> str:
    """Asks, and swallows each cancel meanwhile."""
    answered = asyncio.wrap_future(_question(job, kind, details)[1])
    while not answered.done():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait([answered])
    return answered.result()


def ask_blocking(job: int, kind: str, **details: Any) -> str:
    """Asks, and blocks its thread meanwhile."""
    return _question(job, kind, details)[1].result()


def answer(message: Json) -> None:
    """Hands a response to its request, unless that was cancelled."""
    with contextlib.suppress(InvalidStateError):
        _questions.pop(message["id"]).set_result(message["word"])
