"""The state that the models, tools, handoffs and guardrails of one `Runner` call share, and how they run steps.

`invoke` calls the SDK's `Runner` with the agent "desk". That is the *top-level* `Invocation`, and `invoke` is its
`Caller`. A tool of "desk" calls `Runner` again, with the agent "translator". This *inner agent* gets an `Invocation` of
its own, whose `Caller` is the running tool. It finds that in `current_caller`.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from typing import Any

from agents import Agent, RunConfig

from .._api_types import JsonObject
from .._context._change_tracker import change_tracker_of
from .._errors import StepFailed
from .._runtime._threads import in_loop
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, run_step
from .._tool_call_ids import logged_id
from ._cut_off_warnings import CutOffWarnings
from ._delayed_events import DelayedEvents

_OWNER = "_runlog_invocation"


@dataclass
class Caller:
    """The code that calls the SDK's `Runner`: the function `invoke`, or a running tool, handoff or guardrail.

    It carries the options of `invoke`.
    """

    execution: Execution
    no_repeat: frozenset[str]
    tool_timeout: float | None
    stores_instructions: bool
    may_repeat: bool = True
    """Whether a new host can run it again. That is not so inside a tool of `no_repeat`."""
    ended: bool = False
    """Whether this code has ended. An agent in an asyncio task can outlive its caller, and then has no more steps."""


current_caller: ContextVar[Caller | None] = ContextVar("runlog_openai_caller", default=None)


@dataclass
class Invocation:
    """One call of `Runner`: for an agent, and for the agents to which it hands off."""

    caller: Caller
    config: RunConfig
    """As the user has given it."""
    agent: Agent[Any]
    """The agent that has the turn, as the user has given it."""
    prefix: str = ""
    """The beginning of the names of its steps."""
    delayed_events: DelayedEvents | None = None
    """The replies and results that readers cannot get yet. Readers do not see inner agents, so these have none."""
    calls: list[Any] = field(default_factory=list)
    """The function calls in the newest reply. The model's step sets them, and a handoff finds its call's id here."""
    outputs_without_types: dict[str, Any] = field(default_factory=dict)
    """The outputs of which this host has only the JSON or the text, by call id. No guardrail may pass them."""
    errors_for_readers: dict[str, str] = field(default_factory=dict)
    """What readers get for each output that was made of an exception. Such an output can become the final one."""

    def __post_init__(self) -> None:
        self.cut_off_warnings = CutOffWarnings(self.execution)

    @property
    def execution(self) -> Execution:
        """The execution of the runlog run to which the steps belong."""
        return self.caller.execution

    @property
    def is_top_level(self) -> bool:
        """Whether this is the agent of `invoke`, which readers see, and no inner agent."""
        return self.delayed_events is not None

    @property
    def has_output_guardrails(self) -> bool:
        """Whether a guardrail can reject the final output of the agent that has the turn."""
        return bool(self.agent.output_guardrails or self.config.output_guardrails)

    def mark_durable[F: Callable[..., Any]](self, function: F) -> F:
        """Marks a wrapper function as durable for this invocation, so that it is not wrapped a second time."""
        setattr(function, _OWNER, self)
        return function

    def is_durable(self, function: object) -> bool:
        """Returns whether `mark_durable` has marked a function, or the one that it wraps with `functools.wraps`."""
        return getattr(function, _OWNER, None) is self

    def id_of_step(self, call_id: str) -> str:
        """Returns the id of a tool call for its step's name.

        A top-level agent uses the id of the call's events, in which a long id is hashed. Inner agents have no events.
        """
        return logged_id(call_id) if self.is_top_level else call_id

    async def step(
        self,
        name: str,
        work: Callable[[Attempt], Coroutine[Any, Any, Any]],
        *,
        label: str = "",
        context: object = None,
        repeat: bool = True,
        call_id: str | None = None,
        timeout: float | None = None,
        on_replay: Callable[[JsonObject], None] = lambda _: None,
    ) -> Any:
        """Returns the stored value of a step, or runs the user's code in it. It keeps the changes of `context`.

        - `label` names that code in errors.
        - Without `repeat`, the code does not run again if a host dies in it.
        - `call_id` is the tool call that gets the step's result.
        - `on_replay` gets the step's record if an earlier host has stored it.

        The caller can have an event loop of its own: a tool in a thread may run an agent.
        """
        execution, loop = self.execution, asyncio.get_running_loop()
        tracker = change_tracker_of(execution, context)

        async def call(step: Step) -> Any:
            attempt = step._work
            inner_caller = replace(self.caller, may_repeat=self.caller.may_repeat and repeat, ended=False)
            token = current_caller.set(inner_caller)  # for the inner agents that `work` starts
            is_cancelled = False
            try:
                with tracker.watching(attempt, label):  # adds the changes of `context` to the step's record
                    return await in_loop(loop, work(attempt))
            except asyncio.CancelledError:
                is_cancelled = True
                raise
            finally:
                # After a cancel or a timeout, a tool in a thread goes on. Its inner agent must then keep using steps,
                # because a step is what stops that agent after the run has stopped.
                may_still_run = is_cancelled or attempt.is_given_up
                inner_caller.ended = not may_still_run
                current_caller.reset(token)

        def restore(record: JsonObject) -> None:
            """Applies the context changes of a step that an earlier host has stored."""
            tracker.restore(record)
            on_replay(record)

        options = StepOptions(repeat, call_id, timeout=timeout, detaches_on_cancel=True, on_replay=restore)
        try:
            return await in_loop(execution.held_run.loop, run_step(execution, self.prefix + name, call, options))
        except StepFailed as failure:
            raise for_the_sdk(failure) from None


def for_the_sdk(failure: StepFailed) -> Exception:
    """Returns the exception that a step's function has raised. The SDK and the code around it decide by its class.

    A failure with a `code`, such as `step_timeout`, comes from runlog itself, and is returned as it is.
    """
    return failure.__cause__ if isinstance(failure.__cause__, Exception) and not failure.code else failure
