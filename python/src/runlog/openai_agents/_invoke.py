"""The public function `invoke`, which runs an agent of the OpenAI Agents SDK in a run, or resumes it after approvals.

It copies the agent so that its models, tools, handoffs and guardrails are steps. The copy starts with the conversation
from the log, or continues the RunState that an interrupted run has stored. "Steering" means inserting user messages
that arrive while the agent runs.
"""

import inspect
from collections.abc import Collection
from datetime import timedelta
from typing import Any, Literal

from agents import Agent, FunctionTool, RunContextWrapper, Runner, RunResult
from pydantic_core import to_jsonable_python

from .._changed_messages import check_unchanged, messages_of
from .._context._restore_across_runs import LastingContexts
from .._durations import timeout_of
from .._events import needs_metadata
from .._option_names import check_names, flag_of
from .._run import Run
from ._agent_input import AgentInput
from ._approvals import Approvals
from ._durable_agents import config_of, original_of
from ._invoke_state import Caller
from ._no_repeat import checked_names
from ._steering import SteeringMessages
from ._top_level_runner import TopLevelRunner
from ._unsupported_features import check_run


async def invoke(
    run: Run[Any],
    agent: Agent[Any],
    *,
    no_repeat: Collection[str | FunctionTool] = (),
    start_with_last_agent: bool = False,
    start_with_last_context: bool = False,
    steer: bool = False,
    allow_untrusted_instructions: bool = False,
    approvals_need: Literal["write"] | None = None,
    tool_timeout: float | timedelta | None = None,
    store_instructions: bool = False,
    **options: Any,
) -> RunResult:
    """Runs an agent with the conversation of the run, and returns the result of `Runner.run`.

    `no_repeat` has the tools, or their names, that do not run again if a host dies during their call. They can belong
    to inner agents and MCP servers. With `start_with_last_agent`, the agent that the last handoff of the conversation
    has led to replies first. With `steer`, each model call also gets the user's messages from the inbox. With
    `allow_untrusted_instructions`, the model also gets system and developer messages that were sent with a ticket (a
    frontend's short-lived credential) without the permission `write`. After `tool_timeout`, a call of a tool fails, and
    the model gets that as its result. `options` go to `Runner.run`.

    With `start_with_last_context`, `context` first gets what tools have changed in the earlier runs of the branch, also
    in stopped and failed ones. All its other fields keep their values, and are not stored.

    With `store_instructions`, credentials with `write` can read the instructions, the names of the tools and the
    settings of each model call. Equal ones are stored once in a run.

    If the result has `interruptions`, the run ends as `waiting`. In the run with the decisions, `invoke` continues
    there. With `approvals_need`, only a credential that may write to the thread can give these decisions.

    If the agent has something that cannot be made durable, this raises ValueError before the first model call. Without
    the option `input`, it raises TypeError if your code has changed or removed one of `run.messages`.
    """
    _check_option_names(options)
    execution = run._execution
    agent = original_of(agent)
    config = config_of(options.pop("run_config", None))
    interrupt_metadata = needs_metadata(approvals_need)
    timeout = timeout_of(tool_timeout, "tool_timeout")
    context = _context_in(options)
    stores_instructions = flag_of(store_instructions, "store_instructions")
    if flag_of(start_with_last_context, "start_with_last_context") and context is None:
        raise ValueError("start_with_last_context needs a context, such as context={}")
    # `Caller` carries these options to the tools, handoffs and guardrails of the agent.
    caller = Caller(execution, await checked_names(no_repeat, agent, context), timeout, stores_instructions)
    check_run(agent, config, options, caller.no_repeat)

    await execution.read_messages()
    if "input" not in options:
        check_unchanged(run, "invoke", "Pass the changed conversation as input, or use call_model_input_filter")
    runner = TopLevelRunner(caller, config, agent)
    # `load` applies the context changes of earlier runs. It returns False if this run has begun without them.
    context_lasts = start_with_last_context and await execution.singleton(LastingContexts).load(context)
    agent_input = AgentInput(run, agent, config, allow_untrusted=allow_untrusted_instructions)
    await agent_input.prepare(options, with_last_agent=start_with_last_agent)
    runner.invocation.cut_off_warnings.begin_with(agent_input.messages)
    steering = SteeringMessages(runner.invocation, messages_of(run), steer=steer)
    steering.guardrails = runner.input_guardrails_of(agent_input.first_agent)

    approvals = Approvals(execution, agent, context, steering)
    # An earlier run may have paused for approvals, and stored the SDK's RunState. The chat can have gone on since then.
    if resumed := await approvals.resume(context_lasts=context_lasts):
        later_messages = agent_input.messages_after(resumed.decided_call_id)
        if approvals.is_state_outdated(later_messages):
            # The model has replied since the pause, which the state does not know. So start from the conversation.
            await agent_input.use_history(later_messages, instead_of=resumed.state)
            steering.inserted = []
        else:
            # Continue the state. Steering inserts the later messages into the next model call.
            runner.adopt(resumed.state, resumed.open_calls, resumed.denied_calls)
            agent_input.input = resumed.state
            steering.continue_with(later_messages, agent_input.messages)
            options.pop("context", None)  # the state has it, together with the decisions

    result = await runner.run(agent_input.first_agent, agent_input.input, options, steering)
    await approvals.require_approved_calls()
    if result.interruptions:
        await approvals.raise_interrupts(result, interrupt_metadata)
    # If the host's agent returns `result`, which is not JSON, the run's result is the final output.
    execution.substitute_result(result, lambda: _output_for_readers(result, runner.invocation.errors_for_readers))
    return result


def _output_for_readers(result: RunResult, errors_for_readers: dict[str, str]) -> Any:
    output = to_jsonable_python(result.final_output, fallback=str)
    return errors_for_readers.get(str(output), output)


def _check_option_names(options: dict[str, Any]) -> None:
    """Rejects unknown options early. `Runner.run` would do so only after the approvals have been stored."""
    runner_parameters = inspect.signature(Runner.run).parameters
    if any(parameter.kind is parameter.VAR_KEYWORD for parameter in runner_parameters.values()):
        return
    parameters = inspect.signature(invoke).parameters.values()
    own_names = [parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY]
    check_names("invoke", options, [*own_names, *runner_parameters])


def _context_in(options: dict[str, Any]) -> Any:
    """Returns the user's context object, or None."""
    given = options.get("context")
    return given.context if isinstance(given, RunContextWrapper) else given
