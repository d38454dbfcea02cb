"""Implements `Run.usage`: the tokens that a run and its ended children have used so far."""

import math

from .._answers import UsageSoFar
from .._cluster._api_paths import run_path
from ._execution import Execution


async def spent_so_far(execution: Execution) -> UsageSoFar:
    """Stores the usage records that still wait for an append, and adds up the cluster's two sums."""
    await execution.writer.flush()
    usage = await execution.nodes.read(run_path(execution.held_run.run_id, "/usage"), retry_timeout=math.inf)
    sums = (usage["own"], usage["endedChildren"])
    input, output, cached = (
        sum(one.get(kind, 0) for one in sums) for kind in ("inputTokens", "outputTokens", "cachedInputTokens")
    )
    gaps = [gap for one in sums for gap in one.get("gaps", ())]
    return {
        "inputTokens": input,
        "outputTokens": output,
        "cachedInputTokens": cached,
        "totalTokens": input + output,
        "complete": all(one["complete"] for one in sums),
        "gaps": [gap for index, gap in enumerate(gaps) if gap not in gaps[:index]],
    }
