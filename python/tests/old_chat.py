"""Puts a chat that an old release has written into the cluster. `old_runs/README.md` lists these chats."""

import json
from typing import Any

from stage import TESTS, Stage


async def load_old_chat(stage: Stage, name: str) -> str:
    """Makes the chat the stage's thread, and returns the id of its last run. An open run has a host that has died.

    The records name their runs and their thread, so the ids cannot change. So a cluster can get each chat only once.
    """
    runs: list[list[dict[str, Any]]] = []
    for line in (TESTS / "old_runs" / f"{name}.ndjson").read_text("utf-8").splitlines():
        event = json.loads(line)
        if event["type"] == "RUN_STARTED":
            runs.append([])
        runs[-1].append(event)
    for started, *events in runs:
        stage.thread_id = started["threadId"]
        run_id = await stage.ask(started["input"], run_id=started["runId"])
        stage.cluster.post(f"/v1/runs/{run_id}/lease", {"holder": "old", "leaseMs": 1000, "retries": True})
        await stage.log.append(run_id, events, epoch=1)
    return run_id
