"""Checks whether code inside a step calls a model with the transport of the run, or of a step further out.

An agent that runs inside a tool often inherits the client of the outer agent. Its request then belongs to the run, and
not to the tool. So its reply is in the chat. And a new host, which skips the finished tool, does not repeat the
request, so the run diverges. Any other step has the second problem, too.

Only the caller's context shows this mistake, and behind a shared queue that context can be wrong. So the request never
moves to another owner. The run fails only if a tool's reply would reach the chat through the transport of the run,
which the manual also keeps out of limiters. In the other cases, the host warns.
"""

from contextvars import Context
from typing import Any

from .._errors import RunlogError
from .._run import Run, run_of_agent
from .._runtime._thread_origins import context_of_caller
from .._runtime._threads import running_loop
from .._step import current_attempt
from .._warnings import warn_once
from ._request_recognition import may_call_model
from ._scope_state import TOOL_STEP_PREFIXES
from ._transport import error_response

_LEAK = (
    "A tool has called a model with transport_for(run), so the reply would be in the chat. Give that model "
    "transport_for(runlog.current_step()). If the call is a job of the run in a shared queue, wrap it in "
    "bind_to_run(job, run)"
)


def check_owner(owner_context: Context, request: Any, *, is_silent: bool) -> Any:
    """Returns the error response if it has failed the run, or else None.

    Call this in the context that sends the request. `owner_context` is the one to which the transport is bound.
    """
    run, owner = owner_context.get(run_of_agent), owner_context.get(current_attempt)
    sender = context_of_caller().get(current_attempt)
    # The worker of a queue can keep the context of a step after its end.
    if not run or not sender or sender.returned or sender.writer.held_run is not run._execution.held_run:
        return None
    is_inside_owner = not owner or sender.name.startswith(f"{owner.name}/")
    if not is_inside_owner or not may_call_model(request):
        return None
    is_in_tool = any(step.startswith(TOOL_STEP_PREFIXES) for step in sender.name.split("/"))
    if is_in_tool and not owner and not is_silent:
        return error_response(request, _fail(run, RunlogError("wrong_client", _LEAK)))
    warn_once(
        "a model was called inside the step %s, but its transport belongs to %srun %s. So the reply can be in the "
        "chat, and a takeover can fail with steps_diverged. Give that model transport_for(runlog.current_step()). "
        "The option silent only keeps the reply out of the chat",
        sender.name,
        f"the step {owner.name} in " if owner else "",
        run.run_id,
    )
    return None


def _fail(run: Run[Any], error: RunlogError) -> RunlogError:
    """Fails the run and the caller's steps, from any thread."""
    execution, context = run._execution, context_of_caller().copy()
    if running_loop() is execution.held_run.loop:
        context.run(execution.fail, error)
    else:  # the loop gets this callback before the result of the caller's step
        execution.held_run.loop.call_soon_threadsafe(execution.fail, error, context=context)
    return error
