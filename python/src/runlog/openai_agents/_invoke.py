"""The public function `invoke`, which runs an agent of the OpenAI Agents SDK in a run, or resumes it after approvals.

It copies the agent so that its models, tools, handoffs and guardrails are steps. It then calls `Runner.run` with the
conversation from the log, or with the RunState that an interrupted run has stored. "Steering" means inserting user
messages that arrive while the agent runs. `live_events` publishes what guardrails have held back from readers.
"""

import asyncio
import inspect
from collections.abc import Collection
from datetime import timedelta
from typing import Any, Literal

from agents import Agent, FunctionTool, RunConfig, RunContextWrapper, Runner, RunResult, RunState
from agents.run import CallModelData
from pydantic_core import to_jsonable_python

from .._attachments._prompt_parts import attachments_of
from .._context._restore_across_runs import LastingContexts
from .._durations import timeout_of
from .._events import needs_metadata
from .._option_names import check_names, flag_of
from .._prompt_sanitizing import ATTACHMENT_PLACEHOLDER, without_untrusted
from .._run import Run
from .._runtime._deferred_cancels import uninterrupted
from .._runtime._user_functions import await_if_needed
from .._step import current_step
from .._steps._execution import Execution
from ._agent_discovery import team_of
from ._approvals import Approvals
from ._delayed_events import LiveEvents
from ._durable_agents import DurableCopies, config_of, original_of
from ._durable_model import DurableModel
from ._history import after_call, input_items, last_handoff, read_last_handoff, with_numbered_calls
from ._invoke_state import Caller, Invocation, current_caller
from ._model_stream import name_of_model
from ._nested_agents import watch_runner
from ._private_api import current_agent
from ._rejected_attachments import rejected_in
from ._reply_layout import stored_items
from ._steering import SteeringMessages
from ._unsupported_features import check_run, checked_names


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
    `allow_untrusted_instructions`, the model also gets the system and developer messages of tickets that may not write.
    After `tool_timeout`, a call of a tool fails, and the model gets that as its result. `options` go to `Runner.run`.

    With `start_with_last_context`, `context` first gets what tools have changed in the earlier runs of the branch, also
    in stopped and failed ones. All its other fields keep their values, and are not stored.

    With `store_instructions`, credentials with `write` can read the instructions, the names of the tools and the
    settings of each model call. Equal ones are stored once in a run.

    If the result has `interruptions`, the run ends as `waiting`. In the run with the decisions, `invoke` continues
    there. With `approvals_need`, only a credential that may write to the thread can give these decisions.

    If the agent has something that cannot be made durable, this raises ValueError before the first model call.
    """
    # Check the options.
    _check_options(options)
    agent = original_of(agent)
    config = config_of(options.pop("run_config", None))
    interrupt_metadata = needs_metadata(approvals_need)
    timeout = timeout_of(tool_timeout, "tool_timeout")
    given = options.get("context")
    context = given.context if isinstance(given, RunContextWrapper) else given
    stores = flag_of(store_instructions, "store_instructions")
    if flag_of(start_with_last_context, "start_with_last_context") and context is None:
        raise ValueError("start_with_last_context needs a context, such as context={}")
    caller = Caller(run._execution, await checked_names(no_repeat, agent, context), timeout, stores)
    check_run(agent, config, options, caller.no_repeat)

    # Make the durable copies of the agents.
    live_events = LiveEvents(run._execution)
    outer = current_step()
    invocation = Invocation(caller, config, agent, live_events=live_events)
    copies = DurableCopies(invocation, lambda model: DurableModel(model, invocation, live_events, outer))
    copies.agent(agent)  # checks it, and the agents to which it hands off
    # `load` applies the context changes of earlier runs.
    context_lasts = start_with_last_context and await run._execution.singleton(LastingContexts).load(context)

    # Choose the agent that replies first, and build its input.
    messages = run.messages if allow_untrusted_instructions else without_untrusted(run.messages)
    first = (
        _agent_named(agent, await read_last_handoff(run._execution, messages), agent)
        if start_with_last_agent
        else agent
    )
    model = name_of_model(config.model or first.model)

    async def history() -> list[Any]:
        with_ids = config.reasoning_item_id_policy != "omit"
        accepted = (await rejected_in(run, model)).with_placeholders(messages)
        return input_items(accepted, await stored_items(run._execution, messages), reasoning_ids=with_ids)

    input = await _with_placeholders(run, options.pop("input"), model) if "input" in options else await history()
    if isinstance(input, list) and not allow_untrusted_instructions:  # the host can pass `run.messages` on
        input = without_untrusted(input)

    # If this run brings the decisions for an earlier run's approvals, continue where that run has paused.
    steering = SteeringMessages(invocation, run.messages, steer=steer)
    steering.guardrails = [*first.input_guardrails, *(config.input_guardrails or ())]
    approvals = Approvals(run, agent, context, steering)
    if state := await approvals.resume(context_lasts=context_lasts):
        later = after_call(messages, approvals.call_id)
        has_later_reply = any(message["role"] == "assistant" for message in later)
        # `must_go_back` is true if an approved call has not run yet, and so needs the stored state.
        if has_later_reply and not approvals.must_go_back():
            # The model has replied since the interrupt, so the stored state is out of date. Start from the history.
            first = _agent_named(agent, last_handoff(later), current_agent(state))
            input = await history()
            steering.inserted = []
        else:
            # Continue the stored state. The messages after the interrupt go into the next model call.
            # `adopt` makes the state refer to the durable copies instead of the user's agents and tools.
            copies.adopt(state)
            live_events.await_results(
                approvals.open_calls | {call.call_id for call in invocation.calls}, approvals.denied
            )
            input = state
            steering.waiting = later
            steering.record_results(messages)
            options.pop("context", None)  # the state has it, together with the decisions

    # Run the agent. The input of a stored state has passed its guardrails in the earlier run.
    guardrails = [] if isinstance(input, RunState) else [*first.input_guardrails, *(config.input_guardrails or ())]
    live_events.await_input_guardrails(len(guardrails))
    options["run_config"] = _preparing_input(copies.config(), live_events, steering)
    result = await _run(run._execution, copies.agent(first), input, options, live_events)
    # This makes the run fail at its end if an approved call has not run by then.
    await approvals.require_calls()
    if result.interruptions:
        await approvals.raise_interrupts(result, interrupt_metadata)
    # If the host's agent returns `result`, which is not JSON, the run's result is the final output.
    run._execution.substitute_result(result, lambda: to_jsonable_python(result.final_output, fallback=str))
    return result


async def _with_placeholders(run: Run[Any], input: Any, model: str) -> Any:
    """Replaces the attachments that a provider has rejected. The host can have made its input from `run.messages`."""
    if not isinstance(input, list) or not any(map(attachments_of, input)):
        return input
    rejected = await rejected_in(run, model)
    return rejected.with_placeholders(input, ATTACHMENT_PLACEHOLDER | {"type": "input_text"})


def _check_options(options: dict[str, Any]) -> None:
    """Rejects unknown options early. `Runner.run` would do so only after the approvals have been stored."""
    of_runner = inspect.signature(Runner.run).parameters
    if not any(one.kind is one.VAR_KEYWORD for one in of_runner.values()):
        own = [name for name, one in inspect.signature(invoke).parameters.items() if one.kind is one.KEYWORD_ONLY]
        check_names("invoke", options, [*own, *of_runner])


async def _run(
    execution: Execution, agent: Agent[Any], input: Any, options: dict[str, Any], live_events: LiveEvents
) -> RunResult:
    """Calls `Runner.run`, and then publishes the remaining replies and results, however it has ended."""
    watch_runner()
    token = current_caller.set(None)  # if a tool calls `invoke`, this is still no inner agent
    try:
        result = await Runner.run(agent, input, **options)
    except asyncio.CancelledError:
        # If steps may still begin, the run has not stopped. So the cancel comes from a timeout around `invoke`.
        may_begin_steps = not execution.open_steps.rejection(execution.scopes.attempt())
        if may_begin_steps:
            # Store the timeouts of the running tools, even if another cancel arrives meanwhile.
            await uninterrupted(live_events.time_out())
        raise
    except Exception:
        await live_events.fail()
        raise
    finally:
        current_caller.reset(token)
    await live_events.finish(result)
    return result


def _preparing_input(config: RunConfig, live_events: LiveEvents, steering: SteeringMessages) -> RunConfig:
    """Installs a filter that runs before each model call, ahead of the user's own filter.

    It publishes the pending tool results, and inserts new user messages into the input.
    """
    given = config.call_model_input_filter

    async def prepare(data: CallModelData[Any]) -> Any:
        live_events.record_model_call()
        await live_events.publish_results(data.model_data.input)
        data.model_data.input = with_numbered_calls(await steering.insert_into(data.model_data.input, data.context))
        return await await_if_needed(given(data) if given else data.model_data)

    config.call_model_input_filter = prepare
    return config


def _agent_named(agent: Agent[Any], name: str | None, otherwise: Agent[Any]) -> Agent[Any]:
    return next((one for one in team_of(agent, as_tools=False) if one.name == name), otherwise)
