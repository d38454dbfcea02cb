"""Finds the run for which a library calls a model or a tool, and reaches its event loop from any thread.

The run comes from the caller's context variables. A call is "bound" if `transport_for` or `bind_to_run` has set them
explicitly. An unbound call only inherits them, and so can get the wrong run: the worker of a shared queue has the
variables of the run that has started it, whichever run a job comes from.
"""

from collections.abc import Coroutine
from typing import Any, NoReturn

from .._errors import RunlogError
from .._run import Run, run_of_agent
from .._runtime._open_steps import bound_to
from .._runtime._task_factory import working_runs
from .._runtime._thread_origins import context_of_caller
from .._runtime._threads import running_loop, wait_in
from .._step import Attempt, current_attempt
from .._steps._execution import Execution
from .._steps._framework import current_framework
from .._warnings import warn_once
from ._unused_transport_warning import TransportUse

ADVICE = "Name the run or the step with transport_for and bind_to_run"


def run_of_caller() -> Run[Any] | None:
    """Returns the caller's run, or None outside agents. It raises `run_ended` if the caller's step has ended."""
    context = context_of_caller()
    attempt = context.get(current_attempt)
    if attempt and attempt.returned and context.get(bound_to) is attempt.step:
        raise RunlogError("run_ended", f"this call is bound to the step {attempt.name}, which has ended")
    return context.get(run_of_agent)


def run_for_tool(name: str) -> Run[Any] | None:
    """Returns the run in which the caller's tool becomes a step, or None if the tool is only called."""
    run = run_of_caller()
    # A program may call its tools outside runs, too. So this cannot be an error.
    if not run and working_runs:
        warn_once("the tool %s outside all runs is no step, although an agent works in this process. %s", name, ADVICE)
    return run


async def reject_unbound_tool(execution: Execution, name: str) -> NoReturn:
    """Fails the run. Libraries catch exceptions, and give those of tools to the model, so raising is not enough."""
    cause = f"The tool {name} is not bound to a run, so a shared queue could give its result to another user"
    remedy = f"Call bind_to_run({name}, run), or inside a step bind_to_run({name}, step)"
    raise execution.fail(RunlogError("tool_not_bound", f"{cause}. {remedy}"))


def run_for_model_request() -> Run[Any] | None:
    """Returns the run in which the caller's request to a model becomes a step, or None if it passes through."""
    run = run_of_caller()
    if not run:
        return None
    run._execution.singleton(TransportUse).has_request = True  # turns off the warning about an unused transport
    context = context_of_caller()
    # `enclosing` is a generator that reads context variables, so it must be consumed in the caller's context.
    enclosing_attempts = context.run(list, run._execution.scopes.enclosing())
    if current_framework in context or any(attempt.is_model_call for attempt in enclosing_attempts):
        return None  # a graph's state, an adapter or another transport stores the reply
    return run


def attempt_that_counts_request() -> Attempt | None:
    """For a request to a model that passes through: returns the caller's step, unless the call is counted already."""
    context = context_of_caller()
    run, attempt = context.get(run_of_agent), context.get(current_attempt)
    if not run or not attempt or attempt.open_framework_calls:
        return None
    enclosing_attempts = context.run(list, run._execution.scopes.enclosing())
    return None if any(enclosing.is_model_call for enclosing in enclosing_attempts) else attempt


def wait_for[T](run: Run[Any], work: Coroutine[Any, Any, T], what: str, advice: str) -> T:
    """Does some work in the host's event loop, and blocks the caller's thread until then."""
    execution = run._execution
    # An exception if no step may begin any more, because the run has stopped. Its event loop may then end, too.
    rejection = execution.open_steps.rejection(outer=None)
    if not rejection and running_loop() is execution.held_run.loop:
        # Libraries catch exceptions, and give those of tools to the model. This one must reach the programmer.
        detail = f"{what} is called in the event loop, where it cannot wait for a step. {advice}"
        rejection = execution.fail(RunlogError("blocking_call", f"{detail}, or call it through asyncio.to_thread"))
    if rejection:
        work.close()
        raise rejection
    return context_of_caller().run(wait_in, execution.held_run.loop, work)
