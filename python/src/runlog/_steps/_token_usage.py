"""The tokens that a run has used, for its own agent."""

import math

from .._answers import UsageSoFar
from .._cluster._levels import JOBS
from .._cluster._nodes import run_path
from .._records._terminal_event import usage_member
from ._execution import Execution


async def spent_so_far(execution: Execution) -> UsageSoFar:
    """Only the children's tokens come from the cluster, because a graph stores its own ones later."""
    await execution.levels.require(JOBS, "run.usage", patience=execution.hold.patience)
    family = await execution.nodes.read(run_path(execution.hold.run_id, "/usage"), patience=math.inf)
    counts = [*usage_member(execution.journal.usage, execution.notes).get("usage", []), family["endedChildren"]]
    input, output, cached = (
        sum(one.get(kind, 0) for one in counts) for kind in ("inputTokens", "outputTokens", "cachedInputTokens")
    )
    return {"inputTokens": input, "outputTokens": output, "cachedInputTokens": cached, "totalTokens": input + output}
