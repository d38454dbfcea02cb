"""A real Postgres server."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from cluster import REPOSITORY


class Postgres:
    """Listens only on a socket in its folder. Its user is `test`."""

    def __init__(self) -> None:
        self._programs = Path(subprocess.check_output(REPOSITORY / "scripts/postgres.sh", text=True).strip())
        self._user = "nobody" if os.geteuid() == 0 else None  # Postgres does not run as root
        self.folder = tempfile.mkdtemp()

    def __enter__(self) -> "Postgres":
        if self._user:
            shutil.chown(self.folder, self._user)
        self._run("initdb", "--username=test", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync")
        self._run("pg_ctl", "start", "--log=log", f"--options=-F -h '' -k {self.folder}")
        return self

    def __exit__(self, *_: object) -> None:
        self._run("pg_ctl", "stop", "--mode=immediate")
        shutil.rmtree(self.folder)

    def restart(self) -> None:
        self._run("pg_ctl", "restart", "--log=log", "--mode=fast")

    def _run(self, program: str, *arguments: str) -> None:
        command = [self._programs / program, "-D", self.folder, *arguments]
        subprocess.run(command, user=self._user, cwd=self.folder, check=True)
