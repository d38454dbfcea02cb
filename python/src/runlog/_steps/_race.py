"""Implements `Run.race`: waits for the first of several branches, without losing a message.

A branch (a "racer") can read the inbox, which removes messages from the thread's queue. If that branch then lost, the
agent would never get these messages. So the race cancels ("dismisses") the inbox steps of its losers. And a branch
that has already begun to take messages wins, even if another branch has finished first.

Normally the replay order gives a new host the same winner. A scope inside a framework has no replay order, so there
the race stores its winner as the step `%race`.

Terms:
- `order` is the replay order of the caller's scope, which is the agent or the function of one step. It hands the
  results of steps to the code one at a time, in the order of the log.
- `inboxes` (`_race_inboxes.py`) tracks the inbox steps of that scope. Each open one has a "listener". The listener's
  `owners` are the branches in which the step runs, at any depth, so a race can tell which inboxes belong to a loser.
- `catch_cancel(wait)` awaits `wait`. If this task is cancelled meanwhile, it returns the CancelledError instead of
  raising it, and otherwise None. The race needs that to deliver taken messages before it gives in to the cancel.
"""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any

from .._events import step_record
from .._records._replay_order import ReplayOrder
from .._records._scope_history import scope_of
from .._runtime._agent_tasks import cancel_again, this_task
from .._runtime._lost_race_detection import unwatch
from .._runtime._user_functions import catch_cancel
from ._execution import Execution
from ._race_inboxes import Listener, Racer, racers_around
from ._scope import Scopes

# The iterations of the event loop that a branch gets to return its messages through `gather` or an inner race.
# `ReplayOrder` waits longer than this before it hands over another result.
_TURNS = 10


async def race(execution: Execution, branches: Sequence[Awaitable[Any]]) -> tuple[int, Any]:
    """Returns the index and the result of the winner, when the inboxes of the others have ended."""
    inboxes = execution.scopes.inboxes()
    winner_step = _name_for_winner(execution.scopes)
    racers = [branch if asyncio.isfuture(branch) else _start(execution, branch) for branch in branches]
    started_here = [racer for racer in racers if racer not in branches]
    for racer in racers:
        unwatch(racer)  # this race knows its losers, so `_lost_race_detection` need not guess

    # If an earlier host has stored the winner, only that branch can win.
    candidates = racers
    if stored := execution.journal.finished.get(winner_step):
        stored_winner = racers[stored["value"]]
        dismissed_before = [racers[at] for at in stored["dismissed"]]
        candidates = [stored_winner]
        inboxes.dismiss({*started_here, *dismissed_before} - {stored_winner})

    # Wait for the first branch. If the race is cancelled meanwhile, `cancel` keeps that error for later.
    cancel = await catch_cancel(asyncio.wait(candidates, return_when=asyncio.FIRST_COMPLETED))
    if execution.held_run.has_stopped:  # the host cancels the branches
        raise cancel or asyncio.CancelledError

    # End the inboxes of the other branches. Those that are taking messages may still return them.
    finished = [racer for racer in candidates if racer.done()]
    unfinished = [racer for racer in candidates if not racer.done()]
    # `dismiss` also adds the branches to `inboxes.losers`, whose later inbox steps are cancelled at once.
    listeners = inboxes.dismiss(unfinished)
    cancel = await _deliver(execution.scopes, listeners, unfinished) or cancel
    # The program can still await the tasks that it has passed in, so their later inboxes must work.
    inboxes.losers -= set(racers) - set(started_here)

    # A branch whose inbox has returned messages wins. It even wins against a cancel of the race, which is then
    # delivered later.
    with_messages = [
        racer for racer in (*unfinished, *finished) if racer in inboxes.with_messages and _has_returned(racer)
    ]
    if cancel:
        for racer in started_here:
            racer.cancel()
        if not with_messages:
            raise cancel
        # Return the messages now. The task gets the cancel at its next `await`.
        cancel_again(cancel)
    winner = (with_messages or finished)[0]
    index = racers.index(winner)

    if _has_returned(winner):
        if winner_step and not stored:
            dismissed = [at for at, racer in enumerate(racers) if any(racer in one.owners for one in listeners)]
            _store_winner(execution, winner_step, index, dismissed)
        _store_losses(execution, {*racers} - {winner}, started_here)
    return index, winner.result()


def _store_winner(execution: Execution, step: str, index: int, dismissed: list[int]) -> None:
    """Stores the index of the winner, and the indexes of the branches whose inboxes were dismissed."""
    # `stream` appends in the background.
    execution.writer.stream(step_record({"begin": step}))
    record = {"step": step, "value": index, "dismissed": dismissed}
    execution.writer.stream(step_record(record))
    # If the step around this race runs again on this host, it must find the same winner.
    execution.journal.add_inner_outcome(record)


def _store_losses(execution: Execution, losers: set[Racer], started_here: list[Racer]) -> None:
    """Stores a `lost` record for each open step of a losing branch. A retry of the run needs these records.

    A step is `awaitable` if the program has passed in its task, because the program can still await that task.
    """
    order = execution.scopes.order()
    # `last_outcome` is the step whose result the code has got last, which has decided the race. While the order is
    # `has_unreplayed_steps`, this host only replays what an earlier host has done, so it stores nothing.
    if not order.last_outcome or order.has_unreplayed_steps:
        return
    # `callers` has, for each open step, the branches and tasks in which it runs.
    for step, callers in [*execution.tasks_around_step.items()]:
        if scope_of(step) == scope_of(order.last_outcome) and (lost := losers.intersection(callers)):
            del execution.tasks_around_step[step]
            awaitable = {"awaitable": True} if lost.isdisjoint(started_here) else {}
            execution.writer.stream(step_record({"lost": step, "to": order.last_outcome, **awaitable}))


def _start(execution: Execution, branch: Awaitable[Any]) -> Racer:
    """Starts a task for a branch that is not a task yet."""

    async def run(caller: Racer) -> Any:
        # Each step that the branch calls reads this context variable, and so learns in which branches it runs.
        racers_around.set((*racers_around.get(), caller, this_task()))
        return await branch

    racer = asyncio.create_task(run(this_task()))
    execution.race_tasks.add(racer)
    racer.add_done_callback(execution.race_tasks.remove)
    racer.add_done_callback(_has_returned)  # nobody else retrieves the exception of a loser
    return racer


async def _deliver(scopes: Scopes, listeners: list[Listener], unfinished: list[Racer]) -> asyncio.CancelledError | None:
    """Lets the branches return the messages that their inboxes have begun to take.

    A cancel does not end this wait. It is returned, so that the caller can raise it afterwards.
    """
    inboxes, order = scopes.inboxes(), scopes.order()
    cancel = None
    # While `undecided_races` is above 0, the order delays each new result of the scope by some iterations of the event
    # loop. So the branch with the messages returns before another result can overtake it.
    order.undecided_races += 1
    # `ended` is set when the listener's inbox step has returned or raised.
    for listener in listeners:
        while not listener.ended.is_set():
            cancel = await catch_cancel(listener.ended.wait()) or cancel
    for _ in range(_TURNS):
        if any(racer in inboxes.with_messages and not racer.done() for racer in unfinished):
            cancel = await catch_cancel(asyncio.sleep(0)) or cancel
    order.undecided_races -= 1
    return cancel


def _name_for_winner(scopes: Scopes) -> str:
    """Returns the name of the step that stores the winner, or "" in a scope whose replay order makes that needless."""
    order = scopes.order()
    if isinstance(order, ReplayOrder):
        return ""
    name = scopes.next_name("%race")
    # `_store_winner` writes this step directly, so no order may wait for its call. `forget` removes it from this
    # scope's order. `leave_to_framework` removes it from the agent's order, where it can be after an early crash in a
    # graph.
    order.forget(name)
    scopes.leave_to_framework(name)
    return name


def _has_returned(racer: Racer) -> bool:
    return racer.done() and not racer.cancelled() and not racer.exception()
