"""Runs the example of the guide to tests."""

import os
import re
import subprocess
import sys
from pathlib import Path

from cluster import REPOSITORY


def test_the_example_passes_in_pytest(binary: str, tmp_path: Path) -> None:
    [example] = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/howto/test.md").read_text(), re.DOTALL)
    (tmp_path / "test_bakery.py").write_text(example)
    env = {**os.environ, "PYTHONPATH": str(REPOSITORY / "python/src"), "RUNLOG_BINARY": binary}
    env["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=env, capture_output=True, text=True)
    assert "1 passed" in done.stdout, done.stdout + done.stderr
