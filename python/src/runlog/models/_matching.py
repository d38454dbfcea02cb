"""Finds the call of a model for which a library runs a tool. Most libraries give a tool only its arguments."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from .._call_ids import as_sent, logged_id
from .._errors import RunlogError
from .._steps._execution import Execution
from .._steps._scopes import escape
from .._values._annotations import to_json
from .._warnings import warn_once
from ._earlier_calls import EarlierCall, EarlierCalls
from ._request import digest
from ._scopes import Answer, Scopes
from ._wire import Call

HEAD_START = 3.0
"""How many seconds the tools of an answer have to begin, before the library gets another one with an equal call."""

durable_names: set[str] = set()
"""The names of all durable tools. Nothing waits for the calls of other tools."""

_ID = "tool_call_id"  # a parameter in LangChain, and an attribute of the context in OpenAI Agents and Pydantic AI
_ID_ADVICE = f"Give the tool a parameter {_ID}, and pass the id of the call"


class Use:
    """One call of a tool's function."""

    def __init__(self, name: str, arguments: dict[str, Any], *, has_order: bool) -> None:
        """With `has_order`, the uses of a tool come in the same order on each host. In threads they do not."""
        self.name, self.has_order = name, has_order
        self.call_id: str | None = None
        self.arguments: dict[str, Any] = {}
        for parameter, value in arguments.items():
            if isinstance(id := value if parameter == _ID else getattr(value, _ID, None), str):
                self.call_id = id
            elif parameter not in ("self", "cls"):
                with suppress(TypeError, ValueError):  # then it does not come from a model
                    self.arguments[parameter] = to_json(value)

    @property
    def own_step(self) -> str:
        """The name of its step if no model has asked for it, without escapes."""
        return f"call:{self.name}:{digest(json.dumps(self.arguments, sort_keys=True))}"


class Match(NamedTuple):
    """A call that a use can belong to."""

    answer: Answer
    call_id: str
    distance: tuple[bool, bool, int, int]
    """Whether the id differs, whether the name does, and how much the arguments do."""


async def let_equal_calls_begin(scopes: Scopes, calls: Iterable[Call]) -> None:
    """The tools of parallel agents could not tell equal calls apart. So the earlier one must begin first."""
    own = [(call.name, _leaves(call.arguments)) for call in calls if call.name in durable_names]
    while own and any(
        scopes.is_free(answer.step_of(id)) and (call.name, _leaves(call.arguments)) in own
        for answer in scopes.current().answers
        if time.monotonic() < answer.given_at + HEAD_START
        for id, call in answer.calls.items()
    ):
        await asyncio.sleep(0.005)


async def take_call(execution: Execution, use: Use) -> tuple[str, str | None]:
    """Returns the escaped name of the step of a use, and the id of the call that gets its result.

    It raises if the call lacks its approval, because the run that gets one would have the effect again.
    """
    scopes = Scopes.of(execution)
    calls = [] if scopes.is_in_tool() else await EarlierCalls.of(execution).all()
    if use.call_id and not scopes.is_in_tool():
        await _refuse_if_answered(execution, logged_id(use.call_id), calls)
    if calls:
        scopes.note_begun()  # `run.tool` can have taken one
    free = [call for call in calls if scopes.is_free(call.step) and not execution.scopes.count_of(call.step)]
    named = next(
        (call for call in calls if use.call_id and logged_id(use.call_id) in (call.id, as_sent(call.id))), None
    )
    try:
        match = _own_call(scopes, use, needs_id=named is not None)
        is_own = match or (not named and use.call_id in execution.calls)  # the model can be in another step
        earlier = None if is_own else named or _likeliest([call for call in free if call.name == use.name], use)
    except RunlogError as error:
        raise execution.fail(error) from None
    if match:
        _refuse_if_asked(execution, match)
        scopes.take(step := match.answer.step_of(match.call_id))
        return step, None if match.answer.is_silent else match.call_id
    if not earlier or _has_begun_as_own_step(execution, use, earlier):
        return escape(use.own_step), None
    if earlier not in free:
        advice = "To try again, use the option retry"
        raise RunlogError("invalid_event", f"This run has called the tool of {earlier.id} already. {advice}.")
    if not earlier.has_begun and earlier.question not in (None, "approved"):
        raise _not_approved(earlier.id, earlier.question)
    scopes.take(earlier.step)
    scopes.call_ids.add(earlier.id)
    return earlier.step, earlier.id


def _own_call(scopes: Scopes, use: Use, *, needs_id: bool) -> Match | None:
    """Returns the open call with the most similar arguments. Among equal ones, it is the first of the newest answer.

    That is right if the library has dropped the other answers. It raises `ambiguous_call` if one of them is used later.
    """
    answers = [answer for scope in scopes.enclosing() for answer in scope.answers]
    given = _leaves(use.arguments)
    matches = [
        Match(answer, id, (not has_id, call.name != use.name, *_distance(_leaves(call.arguments), given)))
        for answer in answers
        for id, call in answer.calls.items()
        if (has_id := use.call_id is not None and use.call_id == answer.sent_ids[id])
        or (call.name == use.name and not needs_id)
    ]
    free = [match for match in matches if scopes.is_free(match.answer.step_of(match.call_id))]
    if not free:
        if not matches and answers and not needs_id:
            warn_once("the model has not called a tool %s. If it knows it by another name, set `name`", use.name)
        return None
    best = min(free, key=lambda match: match.distance)
    ties = (match for match in matches if match.answer is best.answer and match.distance == best.distance)
    is_guess = best.distance[2] > 0 and len({best.answer.calls[match.call_id].arguments for match in ties}) > 1
    if is_guess and not use.has_order:
        warn_once("the arguments of the tool %s fit several calls of the model. So the calls get no result", use.name)
        return None
    _check_other_answers(scopes, best, free, use.name)
    return best


async def _refuse_if_answered(execution: Execution, call_id: str, calls: list[EarlierCall]) -> None:
    """The run with the approval has had the effect of a call that has its result."""
    is_open = call_id in Scopes.of(execution).call_ids or any(call_id in (one.id, as_sent(one.id)) for one in calls)
    if not is_open and (state := await EarlierCalls.of(execution).unanswered_question_about(call_id)):
        raise _not_approved(call_id, state)


def _has_begun_as_own_step(execution: Execution, use: Use, call: EarlierCall) -> bool:
    """Commit 55acc7f4 has run the tool of an earlier call as such a step, which must keep its key."""
    journal, prefix, own = execution.journal, Scopes.of(execution).current().prefix, escape(use.own_step)
    name = f"{prefix}{own}#{execution.scopes.count_of(own) + 1}"
    has_tool_step = call.has_begun or f"{prefix}{call.step}#1" in journal.begun
    return not has_tool_step and (name in journal.begun or name in journal.earlier.others)


def _refuse_if_asked(execution: Execution, match: Match) -> None:
    """The run that asks about a call must leave its tool to the run with the answer."""
    known = match.answer.sent_ids[match.call_id] or match.call_id
    if any(note.get("interrupt", {}).get("toolCallId") == known for note in execution.notes):
        raise _not_approved(match.call_id, "pending")


def _not_approved(call_id: str, state: str | None) -> RunlogError:
    advice = "Call its tool only in the run that has the approval"
    return RunlogError("not_approved", f"The question about the call {call_id} is {state}. {advice}.")


def _likeliest(calls: list[EarlierCall], use: Use) -> EarlierCall | None:
    """A use needs all arguments of an earlier call, because a program can also call a tool by itself."""
    given = _leaves(use.arguments)
    distances = {call: _distance(_leaves(call.arguments), given) for call in calls}
    fitting = [call for call in calls if distances[call][0] == 0]
    group = (
        [call for call in fitting if call.question == "approved"]
        or [call for call in fitting if not call.question and (call.is_due or call.has_begun)]
        or [
            call for call in fitting if call.question not in (None, "closed") and (_leaves(call.arguments) or not given)
        ]
    )
    if not group and any(call.question == "approved" for call in calls):
        warn_once("a tool has other arguments than its approved call, so that call gets no result. %s", _ID_ADVICE)
    best = [call for call in group if distances[call] == min(distances[other] for other in group)]
    if len({call.has_begun for call in best}) > 1:
        reason = f"Two calls of {use.name} have the same arguments, and an earlier run has begun one. {_ID_ADVICE}."
        raise RunlogError("ambiguous_call", reason)
    return best[0] if best else None


def _check_other_answers(scopes: Scopes, best: Match, free: list[Match], name: str) -> None:
    if best.call_id in best.answer.doubtful:
        raise RunlogError(
            "ambiguous_call",
            f"Two answers of models have called {name} with the same arguments, and the tools cannot tell the calls "
            "apart. Put each agent into its own step with run.step.",
        )
    siblings = next(scope.answers for scope in scopes.enclosing() if best.answer in scope.answers)
    for match in free:
        if match.distance == best.distance and match.answer is not best.answer and match.answer in siblings:
            match.answer.doubtful.add(match.call_id)
            warn_once(
                "two answers of models have called %s with the same arguments, and the tool has taken the newer call. "
                "If agents work in parallel, put each into its own step",
                name,
            )


def _distance(wanted: Counter[tuple[str, str]], given: Counter[tuple[str, str]]) -> tuple[int, int]:
    """Libraries add defaults, and put arguments into objects. So what the tool lacks counts first."""
    return (wanted - given).total(), (given - wanted).total()


def _leaves(arguments: Any) -> Counter[tuple[str, str]]:
    return Counter(_leaves_in(arguments, ""))


def _leaves_in(value: Any, name: str) -> Iterator[tuple[str, str]]:
    """Yields each plain value with its nearest name. Libraries convert between 5, 5.0 and "5", and parse JSON."""
    if isinstance(value, str):
        with suppress(ValueError, RecursionError):
            value = json.loads(value)
    if isinstance(value, dict):
        for member, inner in value.items():
            yield from _leaves_in(inner, member)
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from _leaves_in(inner, f"{name}[{index}]")
    elif value is not None:
        yield name, str(int(value) if isinstance(value, float) and value.is_integer() else value)
