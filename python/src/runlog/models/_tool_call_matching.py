"""Finds the model's tool call for which a library runs a durable tool.

The tool's step is named after the tool call, and stores its result. But most libraries give a tool only its arguments,
and not the id of the tool call. So the arguments are compared with the open tool calls of this run, and then with
those of earlier runs. If none matches, the tool runs as a standalone step, which gives no tool call a result.

Terms:
- A "call" is a tool call in a model's reply. A "use" is one invocation of the tool's Python function.
- A call is "free" until a use "takes" it, by beginning its step.
- "Leaves" are the scalar values of some arguments with their names: `{"to": {"city": "Rome"}}` has `("city", "Rome")`.
  They stay the same when a library nests the arguments differently.
"""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from .._call_ids import logged_id, without_suffix
from .._errors import RunlogError
from .._steps._execution import Execution
from .._steps._scope import current_framework, escape
from .._values._typed_json import to_json
from .._warnings import warn_once
from ._calls_of_earlier_runs import EarlierCall, EarlierCalls
from ._request_recognition import digest
from ._scope_state import ExpectedCall, Scopes
from ._wire import Call, key_of

HEAD_START = 3.0
"""For how many seconds a reply is held back while the tool of an equal call from another reply has not begun."""

durable_names: set[str] = set()
"""The names of all durable tools. Nothing waits for the calls of other tools."""


class Choice(NamedTuple):
    """The step as which a tool runs."""

    step: str
    """The escaped name."""
    call_id: str | None
    """The call that gets the step's result."""


CALL_ID = "tool_call_id"  # a parameter in LangChain, and an attribute of the context in OpenAI Agents and Pydantic AI
_ID_ADVICE = f"Pass the id of the call as {CALL_ID}"


class _Distance(NamedTuple):
    """How the arguments of a use differ from those of a call: the number of leaves that the use lacks, and adds."""

    lacking: int
    extra: int


class _Rank(NamedTuple):
    """How badly a call fits a use. The lowest rank wins: the id counts most, then the name, then the arguments."""

    id_differs: bool
    name_differs: bool
    distance: _Distance


class ToolUse:
    """One call of a tool's function."""

    def __init__(self, name: str, arguments: dict[str, Any]) -> None:
        self.name = name
        self.call_id: str | None = None
        self.arguments: dict[str, Any] = {}
        for parameter, value in arguments.items():
            id = value if parameter == CALL_ID else getattr(value, CALL_ID, None)
            if isinstance(id, str):
                self.call_id = id
            elif parameter not in ("self", "cls"):
                with suppress(TypeError, ValueError):  # a value that is not JSON cannot come from a model
                    self.arguments[parameter] = to_json(value)
        self.leaves = _leaves(self.arguments)
        self.standalone_step = escape(f"call:{name}:{digest(json.dumps(self.arguments, sort_keys=True))}")
        """The name of its step if no call of a model matches."""

    def distance_to(self, call: ExpectedCall | EarlierCall) -> _Distance:
        """Compares the arguments. Libraries add default values, so lacking leaves weigh more than extra ones."""
        wanted = _leaves(call.arguments)
        return _Distance(lacking=(wanted - self.leaves).total(), extra=(self.leaves - wanted).total())


async def let_equal_calls_begin(scopes: Scopes, calls: Iterable[Call]) -> None:
    """Delays a reply until the tools of equal calls from earlier replies have begun.

    Otherwise two parallel agents would have equal free calls, and a use could take the call of the wrong agent.
    """
    new_calls = [(call.name, _leaves(call.arguments)) for call in calls if call.name in durable_names]

    def has_equal_open_call() -> bool:
        for call in scopes.current().calls:
            is_recent = time.monotonic() < call.given_at + HEAD_START
            if is_recent and scopes.is_free(call.step) and (call.name, _leaves(call.arguments)) in new_calls:
                return True
        return False

    while new_calls and has_equal_open_call():
        await asyncio.sleep(0.005)


async def match_call(execution: Execution, use: ToolUse) -> Choice:
    """Chooses the step and the call for a use of a tool.

    It raises `not_approved` if the call lacks its approval. Otherwise the tool would run now, and again in the run that
    gets the approval.
    """
    scopes = execution.singleton(Scopes)
    earlier = execution.singleton(EarlierCalls)
    # A tool has its own conversation, so a use inside another tool cannot belong to the thread's earlier calls.
    earlier_calls = [] if scopes.is_in_tool() else await earlier.all()
    # `logged_id` hashes an id that is too long for the log, and leaves any other as it is.
    id = logged_id(use.call_id or "")
    # The transcript adds a suffix to an id that the provider has reused. The library's id lacks that suffix.
    earlier_by_id = next((call for call in earlier_calls if id and id in (call.id, without_suffix(call.id))), None)

    # An id that is not open in any run can belong to a call that already has its result. If that call needed an
    # approval, another run got the approval and ran the tool. This run must not run the tool again.
    may_have_result = id and not earlier_by_id and id not in scopes.call_ids and not scopes.is_in_tool()
    if may_have_result and (state := await earlier.undecided_interrupt_about(id)):
        raise _not_approved(id, state)
    free_earlier_calls = _free_among(execution, earlier_calls)

    # The calls of this run come first. But if an earlier call has the use's id, only the same id can compete with it.
    if best := _calls_of_this_run(execution, use, needs_id=earlier_by_id is not None):
        return _take_from_this_run(execution, use, best)
    if earlier_by_id:
        return _take_earlier(execution, use, [earlier_by_id], free_earlier_calls)
    if _is_published(execution, use.call_id):
        # The id names a call of this run that is not available, for example because the tool has run for it already.
        # The use must not take an unrelated earlier call that only has the same arguments.
        return Choice(use.standalone_step, None)
    return _match_earlier_by_arguments(execution, use, free_earlier_calls)


def _free_among(execution: Execution, calls: list[EarlierCall]) -> list[EarlierCall]:
    """Returns the calls of earlier runs whose steps no use has taken, and that this host has not called otherwise."""
    scopes = execution.singleton(Scopes)
    if calls:
        scopes.record_begun_steps()  # `run.tool` can have taken a call in the meantime
    # `count_of` says how often this host has called a step with that name in the caller's scope.
    return [call for call in calls if scopes.is_free(call.step) and not execution.scopes.count_of(call.step)]


def _match_earlier_by_arguments(execution: Execution, use: ToolUse, free: list[EarlierCall]) -> Choice:
    """Takes the call of an earlier run that has the name and the arguments of a use, if there is one."""
    fitting = _likeliest([call for call in free if call.name == use.name], use)
    if not fitting:
        return Choice(use.standalone_step, None)
    # If only some of these calls have begun, a wrong guess would repeat the tool's effect or skip it.
    if len({call.has_begun for call in fitting}) > 1:
        reason = f"Two calls of {use.name} have the same arguments, and an earlier run has begun one. {_ID_ADVICE}."
        raise execution.fail(RunlogError("ambiguous_call", reason))
    return _take_earlier(execution, use, fitting, free)


def _take_earlier(execution: Execution, use: ToolUse, best: list[EarlierCall], free: list[EarlierCall]) -> Choice:
    """Takes the call of an earlier run, unless the match is ambiguous or the tool has already run without it."""
    call = best[0]
    scopes = execution.singleton(Scopes)
    journal = execution.journal
    # A call is new if its step has begun neither in an earlier run nor on an earlier host.
    is_new = not call.has_begun and f"{scopes.current().prefix}{call.step}#1" not in journal.attempt_counts
    # If an older version of this package ran the tool as a standalone step, keep that step and its idempotency key.
    standalone = _next_name(execution, use.standalone_step)
    steps_of_earlier_runs = journal.earlier_steps.function_steps  # those that belong to no tool call, by name
    if is_new and (standalone in journal.attempt_counts or standalone in steps_of_earlier_runs):
        return Choice(use.standalone_step, None)

    # A call that was found by its id can be taken already, or can lack its approval.
    if call not in free:
        advice = "To try again, use the option retry"
        raise RunlogError("invalid_event", f"This run has called the tool of {call.id} already. {advice}.")
    if not call.has_begun and call.interrupt_state not in (None, "approved"):
        raise _not_approved(call.id, call.interrupt_state)

    # Different calls fit equally well, so the result could go to the wrong one.
    if is_new and _differ(best):
        return Choice(use.standalone_step, None)
    # `unclear` has the calls whose decision is neither an approval nor a denial.
    if is_new and call.id in execution.singleton(EarlierCalls).unclear:
        advice = 'To reject such decisions, give run.interrupt the option expects="approval"'
        warn_once('a tool runs after a decision that is neither {"approved": True} nor a refusal. %s', advice)
    scopes.take(call.step)
    scopes.call_ids.add(call.id)
    return Choice(call.step, call.id)


def _calls_of_this_run(execution: Execution, use: ToolUse, *, needs_id: bool) -> list[ExpectedCall]:
    """Returns the free calls of this run that fit best. With `needs_id`, a call must have the id of the use."""
    scopes = execution.singleton(Scopes)
    id = use.call_id
    calls = [call for scope in scopes.enclosing() for call in scope.calls]
    if not needs_id and (other := _call_from_other_step(execution, use, calls)):
        calls.append(other)

    matches = [call for call in calls if (id and call.sent_id == id) or (call.name == use.name and not needs_id)]
    if calls and not matches and not needs_id:
        warn_once("the model has not called a tool %s. If it knows it by another name, set `name`", use.name)
    free = [call for call in matches if scopes.is_free(call.step)]
    ranks = [
        _Rank(
            id_differs=not id or call.sent_id != id, name_differs=call.name != use.name, distance=use.distance_to(call)
        )
        for call in free
    ]
    return [call for call, rank in zip(free, ranks, strict=True) if rank == min(ranks)]


def _call_from_other_step(execution: Execution, use: ToolUse, in_scope: list[ExpectedCall]) -> ExpectedCall | None:
    """Returns the call with a use's id if the conversation has it, but the enclosing scopes (`in_scope`) do not.

    That happens when a program calls the model in one step, and runs the tool outside that step.
    """
    # A tool has its own conversation, so it takes no such call. Neither does code in a scope of a framework's adapter.
    if execution.singleton(Scopes).is_in_tool() or current_framework.get().scope():
        return None
    id = use.call_id
    if not id or not _is_published(execution, id) or any(call.sent_id == id for call in in_scope):
        return None
    call = ExpectedCall(id, id, use.name, arguments="", is_silent=False, reply=None, given_at=0)
    # A call with a result is available only to replay the step that has stored this result.
    return call if not _has_result(execution, id) or _is_recorded(execution, call.step) else None


def _take_from_this_run(execution: Execution, use: ToolUse, best: list[ExpectedCall]) -> Choice:
    """Takes one of the best calls. If the match is ambiguous, the step gives no call its result."""
    # Prefer a call whose step an earlier host has begun, and then one that no ambiguous use may have served.
    call = min(best, key=lambda one: (not _is_recorded(execution, one.step), one.may_have_run))
    unsure = f"{use.standalone_step}:unsure"  # the step of an ambiguous use
    if _identifies_call(execution, use, best):
        preferred, alternative = call.step, unsure
    else:
        preferred, alternative = unsure, call.step
    # If an earlier host has begun one of the possible steps, this host must choose the same one.
    possible_steps = (preferred, alternative, use.standalone_step)
    step = next((one for one in possible_steps if _is_recorded(execution, one)), preferred)

    # `notes` has the interrupts that this run has raised. Only a later run can have the approval for one of them.
    if any(note.get("interrupt", {}).get("toolCallId") == (call.sent_id or call.id) for note in execution.notes):
        raise _not_approved(call.id, "pending")
    if step == unsure:
        warn_once("the arguments of the tool %s do not show its call. %s", use.name, _ID_ADVICE)
        call.may_have_run = True
    execution.singleton(Scopes).take(step)
    gives_result = step == call.step and not call.is_silent
    return Choice(step, call.id if gives_result else None)


def _identifies_call(execution: Execution, use: ToolUse, best: list[ExpectedCall]) -> bool:
    """Returns whether a use fits only one call. Taken calls compete, too, because a program can run a tool twice."""
    call = best[0]
    scopes = execution.singleton(Scopes)
    # An id that is known to belong to a call decides alone. Any other id may be the library's invention.
    if use.call_id and (use.call_id == call.sent_id or _is_published(execution, use.call_id)):
        return use.call_id == call.sent_id and len(best) == 1
    distance = use.distance_to(call)

    def fits_as_well(other: ExpectedCall) -> bool:
        # After an inexact match, any call competes that explains as many of the use's leaves.
        if distance.lacking or distance.extra:
            return use.distance_to(other).extra <= distance.extra
        return use.distance_to(other) == (0, 0)

    # The competitors are the calls of the same reply, and the free calls of other replies in the same scope.
    in_scope = next(scope.calls for scope in scopes.enclosing() if call in scope.calls)
    competitors = [
        one
        for one in in_scope
        if one.name == call.name and (one.reply is call.reply or scopes.is_free(one.step)) and fits_as_well(one)
    ]
    # The call is paired if its result was copied from a model request, and so has no step.
    is_paired = _has_result(execution, call.id) and not _is_recorded(execution, call.step)
    # Equal calls of one reply are interchangeable, so the use may take any of them.
    return not is_paired and not _differ(competitors) and all(one.reply is call.reply for one in competitors)


def _is_published(execution: Execution, call_id: str | None) -> bool:
    """Returns whether this run's part of the conversation has a call with this id."""
    return call_id in execution.has_result_by_call_id


def _has_result(execution: Execution, call_id: str) -> bool:
    """Returns whether this run has stored a result for a call."""
    return bool(execution.has_result_by_call_id.get(call_id))


def _differ(calls: Iterable[ExpectedCall | EarlierCall]) -> bool:
    """Returns whether the calls differ in their names or arguments."""
    return len({key_of(call.name, call.arguments) for call in calls}) > 1


def _next_name(execution: Execution, step: str) -> str:
    """Returns the full name that a step would get if it were called now, with its scope and its number."""
    return f"{execution.singleton(Scopes).current().prefix}{step}#{execution.scopes.count_of(step) + 1}"


def _is_recorded(execution: Execution, step: str) -> bool:
    """Returns whether the journal says that the next step with this name has begun."""
    return _next_name(execution, step) in execution.journal.attempt_counts


def _not_approved(call_id: str, state: str | None) -> RunlogError:
    advice = "Call its tool only in the run that has the approval"
    return RunlogError("not_approved", f"The question about the call {call_id} is {state}. {advice}.")


def _likeliest(calls: list[EarlierCall], use: ToolUse) -> list[EarlierCall]:
    """Returns the calls of earlier runs that match a use best.

    The use must have all arguments of the call, because a program can also run a tool without a model. Approved calls
    come first, then calls that need no approval, and last the calls with an unapproved interrupt.
    """
    distances = {call: use.distance_to(call) for call in calls}
    fitting = [call for call in calls if distances[call].lacking == 0]
    approved = [call for call in fitting if call.interrupt_state == "approved"]
    # A call without an interrupt counts only if this run is expected to execute it (`is_due`), or to continue it.
    without_interrupt = [call for call in fitting if not call.interrupt_state and (call.is_due or call.has_begun)]
    group = approved or without_interrupt
    if not group:
        with_interrupt = [call for call in fitting if call.interrupt_state not in (None, "closed")]
        # A call without arguments lacks nothing in any use. So it counts only if the use has no arguments either.
        group = [call for call in with_interrupt if _leaves(call.arguments) or not use.leaves]
    if not group and any(call.interrupt_state == "approved" for call in calls):
        warn_once("a tool has other arguments than its approved call, so that call gets no result. %s", _ID_ADVICE)
    return [call for call in group if distances[call] == min(distances[other] for other in group)]


def _leaves(arguments: Any) -> Counter[tuple[str, str]]:
    """Counts the plain values in some arguments, each with its name."""
    with suppress(ValueError):
        if isinstance(arguments, str) and arguments.startswith('"'):  # the free text of a custom tool
            arguments = {"input": json.loads(arguments)}
    return Counter(_leaves_in(arguments, ""))


def _leaves_in(value: Any, name: str) -> Iterator[tuple[str, str]]:
    """Yields each plain value with its nearest name. Libraries convert between 5, 5.0 and "5", and parse JSON."""
    if isinstance(value, str):
        with suppress(ValueError, RecursionError):
            value = json.loads(value)
    if isinstance(value, dict):
        for field, inner in value.items():
            yield from _leaves_in(inner, field)
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from _leaves_in(inner, f"{name}[{index}]")
    elif value is not None:
        yield name, str(int(value) if isinstance(value, float) and value.is_integer() else value)
