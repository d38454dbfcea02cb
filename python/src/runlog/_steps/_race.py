"""Implements `Run.race`: waits for the first of several branches, without losing a user's message.

For example, an agent races a model call against the inbox, which removes messages from the thread's queue. The model
finishes first. What happens next depends on the inbox:

- It still waits. The race *dismisses* it: the inbox step is cancelled, and later messages stay in the queue.
- It has begun to take a message. The race waits for it, and the inbox wins, or else nobody would get that message. This
  holds even if the race itself is cancelled meanwhile.
"""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any

from .._runtime._deferred_cancels import catch_cancel
from .._runtime._lost_race_detection import unwatch
from .._runtime._own_tasks import start_task
from .._runtime._task_factory import cancel_again, this_task
from .._runtime._task_paths import current_task_path, path_for_task
from ._execution import Execution
from ._race_inboxes import OpenInbox, Racer, racers_around
from ._race_records import StoredWinner, WinnerStep, store_losses

# The iterations of the event loop that a branch gets to return its messages through `gather` or an inner race.
# A replay pauses for more iterations than this between two stored results, so the next result cannot overtake the
# branch.
_ITERATIONS_TO_RETURN = 10


async def race(execution: Execution, branches: Sequence[Awaitable[Any]]) -> tuple[int, Any]:
    """Returns the index and the result of the winner, when the inboxes of the others have ended."""
    winner_step = WinnerStep(execution)
    stored_winner = await winner_step.read()  # only a race in a framework has one
    return await _Race(execution, branches, winner_step).run(stored_winner)


class _Race:
    """One call of `Run.race`. A "racer" is the task or the future of a branch."""

    def __init__(self, execution: Execution, branches: Sequence[Awaitable[Any]], winner_step: WinnerStep) -> None:
        self._execution = execution
        self._inboxes = execution.scopes.inboxes()
        self._winner_step = winner_step
        self._racers = [branch if asyncio.isfuture(branch) else _start(execution, branch) for branch in branches]
        # A branch that the program has passed as a coroutine belongs to the race, which may cancel it. One that it has
        # passed as a task or a future still belongs to the program, which may await it after the race.
        self._owned_racers = [racer for racer in self._racers if racer not in branches]
        self._delayed_cancel: asyncio.CancelledError | None = None  # a cancel of the race itself
        for racer in self._racers:
            unwatch(racer)  # an inbox in this branch need not guess whether it has lost, because the race tells it

    async def run(self, stored_winner: StoredWinner | None) -> tuple[int, Any]:
        candidates = [self._replay_winner(stored_winner)] if stored_winner else self._racers
        await self._wait_for_first(candidates)

        finished = [racer for racer in candidates if racer.done()]
        unfinished = [racer for racer in candidates if not racer.done()]
        dismissed_inboxes = await self._end_inboxes_of(unfinished)

        # A branch that has returned messages wins. The branches in `unfinished` can have ended during the wait above.
        with_messages = [*filter(self._has_returned_messages, unfinished + finished)]
        self._deliver_cancel(must_return=bool(with_messages))
        winner = (with_messages or finished)[0]
        index = self._racers.index(winner)

        if _has_returned(winner):
            if not stored_winner:
                self._winner_step.store(StoredWinner(index, self._branches_around(dismissed_inboxes)))
            # Record which open steps have lost, for a retry of the run.
            store_losses(self._execution, {*self._racers} - {winner}, self._owned_racers)
        return index, winner.result()

    def _replay_winner(self, stored: StoredWinner) -> Racer:
        """Returns the winner that an earlier host has stored, and dismisses the inboxes of the others."""
        winner = self._racers[stored.branch]
        dismissed_before = [self._racers[index] for index in stored.dismissed_branches]
        # The program's tasks keep their inboxes, unless the earlier host has dismissed them.
        self._inboxes.dismiss({*self._owned_racers, *dismissed_before} - {winner})
        return winner

    async def _wait_for_first(self, candidates: list[Racer]) -> None:
        await self._delaying_cancel(asyncio.wait(candidates, return_when=asyncio.FIRST_COMPLETED))
        if self._execution.held_run.has_stopped:  # the host cancels the branches
            raise self._delayed_cancel or asyncio.CancelledError

    async def _end_inboxes_of(self, unfinished: list[Racer]) -> list[OpenInbox]:
        """Dismisses the inboxes of some branches, and returns them when they have ended."""
        dismissed = self._inboxes.dismiss(unfinished)
        await self._let_messages_return(dismissed, unfinished)
        # The inbox steps that a branch in `losers` begins later are dismissed, too. But the program may go on with its
        # own tasks, so their later inbox steps must work.
        racers_of_program = set(self._racers) - set(self._owned_racers)
        self._inboxes.losers -= racers_of_program
        return dismissed

    async def _let_messages_return(self, dismissed: list[OpenInbox], unfinished: list[Racer]) -> None:
        """Lets the branches return the messages that their inboxes have begun to take."""
        inboxes, order = self._execution.scopes.inboxes(), self._execution.scopes.order()
        # During an undecided race, the replay order delays the results of other steps. So none of them overtakes the
        # branch with the messages.
        order.undecided_races += 1
        for inbox in dismissed:
            while not inbox.ended.is_set():
                await self._delaying_cancel(inbox.ended.wait())
        for _ in range(_ITERATIONS_TO_RETURN):
            if any(racer in inboxes.with_messages and not racer.done() for racer in unfinished):
                await self._delaying_cancel(asyncio.sleep(0))
        order.undecided_races -= 1

    async def _delaying_cancel(self, wait: Awaitable[Any]) -> None:
        """Awaits `wait`. A cancel of this task ends that wait, but is kept for `_deliver_cancel` instead of raised."""
        self._delayed_cancel = await catch_cancel(wait) or self._delayed_cancel

    def _deliver_cancel(self, *, must_return: bool) -> None:
        """Raises a delayed cancel. If the race must return messages first, the task gets it at its next `await`."""
        if not self._delayed_cancel:
            return
        for racer in self._owned_racers:
            racer.cancel()
        if not must_return:
            raise self._delayed_cancel
        cancel_again(self._delayed_cancel)

    def _has_returned_messages(self, racer: Racer) -> bool:
        return racer in self._inboxes.with_messages and _has_returned(racer)

    def _branches_around(self, inboxes: list[OpenInbox]) -> list[int]:
        """Returns the indexes of the branches that contain at least one of these inbox steps."""
        tasks = {task for inbox in inboxes for task in inbox.tasks_around}
        return [index for index, racer in enumerate(self._racers) if racer in tasks]


def _start(execution: Execution, branch: Awaitable[Any]) -> Racer:
    """Starts a task for a branch that is not a task yet."""

    path = path_for_task(execution.held_run, branch)  # the task factory only sees `run`

    async def run(caller: Racer) -> Any:
        if path:
            current_task_path.set(path)
        # Each step that the branch calls reads this context variable, and so learns in which branches it runs.
        racers_around.set((*racers_around.get(), caller, this_task()))
        try:
            return await branch
        finally:
            if path:
                path.end()

    racer = start_task(run(this_task()))
    execution.race_tasks.add(racer)  # the host cancels these tasks when it is done with the run
    racer.add_done_callback(execution.race_tasks.remove)
    racer.add_done_callback(_has_returned)  # nobody else retrieves the exception of a loser
    return racer


def _has_returned(racer: Racer) -> bool:
    return racer.done() and not racer.cancelled() and not racer.exception()
