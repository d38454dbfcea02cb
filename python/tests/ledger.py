"""A file in which the agents of all processes of a test record what they do."""

import asyncio
import os
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

_held: dict[str, threading.Event] = {}


def note(entry: str) -> None:
    with open(os.environ["LEDGER"], "a") as file:
        file.write(entry + "\n")


def entries(prefix: str = "") -> list[str]:
    return [entry for entry in Path(os.environ["LEDGER"]).read_text().splitlines() if entry.startswith(prefix)]


@contextmanager
def holding(points: Iterable[str]) -> Iterator[threading.Event]:
    """Makes the agents of this process stay at some points until the event is set."""
    _held.update(dict.fromkeys(points, go_on := threading.Event()))
    try:
        yield go_on
    finally:
        go_on.set()
        _held.clear()


async def reach(point: str) -> None:
    """Records a point. A process whose HANG_AT names that point stays there until it is killed."""
    note(point)
    if point == os.environ.get("HANG_AT"):
        await asyncio.Event().wait()
    while point in _held and not _held[point].is_set():
        await asyncio.sleep(0.005)


def reach_blocking(point: str) -> None:
    note(point)
    if point == os.environ.get("HANG_AT"):
        threading.Event().wait()
    if go_on := _held.get(point):
        go_on.wait()
