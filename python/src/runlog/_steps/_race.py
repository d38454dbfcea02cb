"""Implements `Run.race`: a race that cancels the inboxes of its losers, and loses no message.

An inbox removes messages from the queue. So if a branch has begun to take some, it wins, even if another branch has
finished first.
"""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any

from .._events import step_record
from .._records._replay_order import ReplayOrder
from .._records._scope_history import scope_of
from .._runtime._agent_tasks import cancel_again, this_task
from .._runtime._race_detection import unwatch
from .._runtime._user_functions import cancel_during
from ._execution import Execution
from ._race_inboxes import Listener, Racer, racers_around
from ._scope import Scopes

_TURNS = 10  # for messages to pass through gather or an inner race. `ReplayOrder` hands over no other result so soon


async def race(execution: Execution, branches: Sequence[Awaitable[Any]]) -> tuple[int, Any]:
    """Returns the index and the result of the winner, when the inboxes of the others have ended."""
    inboxes, name = execution.scopes.inboxes(), _name_for_winner(execution.scopes)
    racers = [branch if asyncio.isfuture(branch) else _start(execution, branch) for branch in branches]
    started_here = [racer for racer in racers if racer not in branches]
    for racer in racers:
        unwatch(racer)
    candidates = racers
    if stored := execution.journal.finished.get(name):
        candidates = [racers[stored["value"]]]
        inboxes.dismiss({*started_here, *(racers[at] for at in stored["dismissed"])} - {*candidates})

    cancel = await cancel_during(asyncio.wait(candidates, return_when=asyncio.FIRST_COMPLETED))
    if execution.held_run.has_stopped:  # the host cancels the branches
        raise cancel or asyncio.CancelledError
    finished = [racer for racer in candidates if racer.done()]
    unfinished = [racer for racer in candidates if not racer.done()]
    listeners = inboxes.dismiss(unfinished)
    cancel = await _deliver(execution.scopes, listeners, unfinished) or cancel
    # The program can still await the tasks that it has passed in, so their later inboxes must work.
    inboxes.losers -= set(racers) - set(started_here)

    with_messages = [
        racer for racer in (*unfinished, *finished) if racer in inboxes.with_messages and _has_returned(racer)
    ]
    if cancel:
        for racer in started_here:
            racer.cancel()
        if not with_messages:
            raise cancel
        cancel_again(cancel)
    winner = (with_messages or finished)[0]
    index = racers.index(winner)
    if name and not stored and _has_returned(winner):
        dismissed = [at for at, racer in enumerate(racers) if any(racer in one.owners for one in listeners)]
        execution.writer.stream(step_record({"begin": name}))
        record = {"step": name, "value": index, "dismissed": dismissed}
        execution.writer.stream(step_record(record))
        execution.journal.add_inner_outcome(record)
    if _has_returned(winner):
        _store_losses(execution, {*racers} - {winner}, started_here)
    return index, winner.result()


def _store_losses(execution: Execution, losers: set[Racer], started_here: list[Racer]) -> None:
    """Tells a retry which steps have lost.

    The program can still await its tasks, but not the `started_here` ones of a race.
    """
    order = execution.scopes.order()
    if not order.last_outcome or order.behind:
        return
    for step, callers in [*execution.callers.items()]:
        if scope_of(step) == scope_of(order.last_outcome) and (lost := losers.intersection(callers)):
            del execution.callers[step]
            awaitable = {"awaitable": True} if lost.isdisjoint(started_here) else {}
            execution.writer.stream(step_record({"lost": step, "to": order.last_outcome, **awaitable}))


def _start(execution: Execution, branch: Awaitable[Any]) -> Racer:
    async def run(caller: Racer) -> Any:
        racers_around.set((*racers_around.get(), caller, this_task()))
        return await branch

    racer = asyncio.create_task(run(this_task()))
    execution.racers.add(racer)
    racer.add_done_callback(execution.racers.remove)
    racer.add_done_callback(_has_returned)  # nobody else retrieves the exception of a loser
    return racer


async def _deliver(scopes: Scopes, listeners: list[Listener], unfinished: list[Racer]) -> asyncio.CancelledError | None:
    """Lets the branches return the messages that their inboxes have begun to take, also after a cancel."""
    inboxes, order, cancel = scopes.inboxes(), scopes.order(), None
    order.deciding += 1
    for listener in listeners:
        while not listener.ended.is_set():
            cancel = await cancel_during(listener.ended.wait()) or cancel
    for _ in range(_TURNS):
        if any(racer in inboxes.with_messages and not racer.done() for racer in unfinished):
            cancel = await cancel_during(asyncio.sleep(0)) or cancel
    order.deciding -= 1
    return cancel


def _name_for_winner(scopes: Scopes) -> str:
    """A scope without an order cannot repeat a race, so it stores the winner as a step. Others need no name."""
    order = scopes.order()
    if isinstance(order, ReplayOrder):
        return ""
    name = scopes.next_name("%race")
    order.forget(name)
    scopes.leave_to_framework(name)
    return name


def _has_returned(racer: Racer) -> bool:
    return racer.done() and not racer.cancelled() and not racer.exception()
