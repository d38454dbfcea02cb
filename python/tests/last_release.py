"""Hosts with the package of the last release, and today's libraries."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

from cluster import REPOSITORY
from stage import Stage


def released_level() -> int:
    """Returns the highest level that the last release supports."""
    return int(subprocess.check_output([REPOSITORY / "scripts/releases.sh"], text=True).split()[-1])


class LastRelease:
    """Starts host processes. Their agents must use only names that this release has."""

    def __init__(self, stage: Stage, folder: Path) -> None:
        subprocess.run([REPOSITORY / "scripts/old-source.sh", "last", folder, "python/src"], check=True)
        self._stage, self._path = stage, os.pathsep.join([str(folder / "python/src"), *sys.path])

    async def take(self, agent: Any, run_id: str) -> str:
        """Executes a run, and returns the status of its outcome."""
        host = self._stage.spawn(agent, run_id, PYTHONPATH=self._path)
        return (await asyncio.to_thread(host.communicate))[0].strip()

    async def kill_at(self, agent: Any, run_id: str, point: str) -> None:
        (await self._stage.hang(agent, run_id, point, PYTHONPATH=self._path)).kill()
