"""All that a reader can get of a thread, for the tests that look for a secret in it."""

from stage import Stage

SECRET = "hunter2secret"
TOOL_FAILED = "The tool failed."
WITHHELD = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}'


async def places_with_secret(stage: Stage) -> list[str]:
    """Returns the reads that show `SECRET`, among the events, projections, exports, search and prompts of a thread."""
    http, thread = stage.cluster.http, f"/v1/threads/{stage.thread_id}"
    run_ids = [run["runId"] for run in (await stage.log.thread(stage.thread_id))["runs"]]
    reads = [(thread + path, {}) for path in ("", "/transcript", "/markdown", "/envelope")]
    for run_id in run_ids:
        reads += [(f"/v1/runs/{run_id}{path}", {}) for path in ("", "/transcript", "/markdown", "/tools", "/state")]
    reads += [(f"{thread}/prompt", {"head": run_ids[-1], "format": format}) for format in ("openai", "anthropic")]
    texts = {
        f"{path} {query}": http.get(path, params=query | {"consistency": "linearizable"}).raise_for_status().text
        for path, query in reads
    }
    texts |= {f"events of {run_id}": str(await stage.events(run_id)) for run_id in run_ids}
    texts["search"] = SECRET * len(stage.cluster.get("/v1/search", q=SECRET, threadId=stage.thread_id)["hits"])
    return [place for place, text in texts.items() if SECRET in text]


async def results(stage: Stage) -> list[str]:
    """Checks that no reader gets `SECRET`, and returns the results in the transcript."""
    assert await places_with_secret(stage) == []
    return await stage.contents("tool")
