"""The public function `stop_chat`, which serves the Stop button of a frontend."""

from .._client import Client
from .._cluster._api_paths import run_path
from .._cluster._thread_runs import read_thread_page
from .._errors import RunlogError


async def stop_chat(log: Client, thread_id: str) -> None:
    """Cancels the open reply of a chat, and its queued messages. The text so far stays.

    A decision that began the reply stays made. After `Client.cancel`, its interrupt would open again, and a reload
    would ask about a tool that may have run.
    """
    thread = await read_thread_page(log._nodes, log._tenant.in_cluster(thread_id), limit=1)
    # The newest run comes first, so that none starts meanwhile.
    for run in reversed([thread.get("activeRun"), *thread.get("queued", ())]):
        if run:
            await _cancel(log, run["runId"])


async def _cancel(log: Client, run_id: str) -> None:
    try:
        await log._nodes.send("POST", run_path(run_id, "/cancel"), {"questions": True})
    except RunlogError as error:
        if error.code != "run_ended":
            raise
