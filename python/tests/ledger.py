"""A file in which the agents of all processes of a test note what they do."""

import asyncio
import os
import threading
from pathlib import Path


def note(entry: str) -> None:
    with open(os.environ["LEDGER"], "a") as file:
        file.write(entry + "\n")


def entries(prefix: str = "") -> list[str]:
    return [entry for entry in Path(os.environ["LEDGER"]).read_text().splitlines() if entry.startswith(prefix)]


async def reach(point: str) -> None:
    """Notes a point. A process that was told to hang there stays until it is killed."""
    note(point)
    if point == os.environ.get("HANG_AT"):
        await asyncio.Event().wait()


def reach_blocking(point: str) -> None:
    note(point)
    if point == os.environ.get("HANG_AT"):
        threading.Event().wait()
