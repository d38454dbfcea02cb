"""Implements `Run.usage`: the tokens that a run and its ended children have used so far."""

import math

from .._answers import UsageSoFar
from .._cluster._api_paths import run_path
from .._records._terminal_event import usage_field
from ._execution import Execution


async def spent_so_far(execution: Execution) -> UsageSoFar:
    """Adds this host's counts for the run to the cluster's counts for the children.

    The cluster's counts for the run itself can be behind, because a LangGraph graph stores its tokens later.
    """
    cluster_counts = await execution.nodes.read(run_path(execution.held_run.run_id, "/usage"), retry_timeout=math.inf)
    own_counts = usage_field(execution.journal.usage, execution.notes).get("usage", [])  # one entry for each model
    counts = [*own_counts, cluster_counts["endedChildren"]]
    input, output, cached = (
        sum(one.get(kind, 0) for one in counts) for kind in ("inputTokens", "outputTokens", "cachedInputTokens")
    )
    return {"inputTokens": input, "outputTokens": output, "cachedInputTokens": cached, "totalTokens": input + output}
