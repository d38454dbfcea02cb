"""Warns if code inside a step calls a model with the transport of the run, or of a step further out.

An agent that runs inside a tool often inherits the client of the outer agent. Its request then belongs to the run, and
not to the tool. So its reply is in the chat. And a new host, which skips the finished tool, does not repeat the
request, so the run diverges. Any other step has the second problem, too.

Only the caller's context shows this mistake, and behind a shared queue that context can be wrong. So the request stays
with its owner.
"""

from contextvars import Context
from typing import Any

from .._run import run_of_agent
from .._runtime._thread_origins import context_of_caller
from .._step import current_attempt
from .._warnings import warn_once
from ._request_recognition import may_call_model


def warn_if_sent_from_inner_step(owner_context: Context, request: Any) -> None:
    """Call this in the context that sends the request. `owner_context` is the one to which the transport is bound."""
    run, owner = owner_context.get(run_of_agent), owner_context.get(current_attempt)
    sender = context_of_caller().get(current_attempt)
    # The worker of a queue can keep the context of a step after its end.
    if not run or not sender or sender.returned or sender.writer.held_run is not run._execution.held_run:
        return
    is_inside_owner = not owner or sender.name.startswith(f"{owner.name}/")
    if is_inside_owner and may_call_model(request):
        warn_once(
            "a model was called inside the step %s, but its transport belongs to %srun %s. So the reply can be in the "
            "chat, and a takeover can fail with steps_diverged. Give that model transport_for(runlog.current_step()). "
            "The option silent only keeps the reply out of the chat",
            sender.name,
            f"the step {owner.name} in " if owner else "",
            run.run_id,
        )
