"""A race that cancels its losers, and loses no message."""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any, TypeVar

from .._events import step_record
from .._records._order import Order
from .._runtime._agent_tasks import cancel_again, this_task
from .._runtime._races import unwatch
from ._execution import Execution
from ._scopes import Scopes

T = TypeVar("T")


async def race(execution: Execution, branches: Sequence[Awaitable[T]]) -> tuple[int, T]:
    """Returns the index and the result of the winner, when the others have ended."""
    deliveries, name = execution.deliveries, _name_for_winner(execution.scopes)
    racers = [asyncio.ensure_future(branch) for branch in branches]
    for racer in racers:
        unwatch(racer)
    stored = execution.journal.finished.get(name)
    candidates = [racers[stored["value"]]] if stored else racers

    cancel = await _wait(candidates, asyncio.FIRST_COMPLETED)
    first = [racer for racer in candidates if racer.done()]
    for racer in racers:
        _cancel(racer, deliveries.get(racer))
    while not all(racer.done() for racer in racers):
        cancel = await _wait(racers, asyncio.ALL_COMPLETED) or cancel

    returned = [racer for racer in racers if not racer.cancelled() and not racer.exception()]
    if with_messages := [racer for racer in returned if racer in deliveries]:
        deliveries[this_task()] = deliveries[with_messages[0]]  # for a race around this one
        if cancel:
            cancel_again(cancel)
    elif cancel:
        raise cancel
    index = racers.index((with_messages or first)[0])
    if name and not stored and racers[index] in returned:
        execution.writer.stream(step_record({"begin": name}))
        execution.writer.stream(step_record(record := {"step": name, "value": index}))
        execution.journal.note_inner_outcome(record)
    return index, racers[index].result()


def _name_for_winner(scopes: Scopes) -> str:
    """A scope without an order cannot repeat a race, so it stores the winner as a step. Others need no name."""
    if isinstance(order := scopes.order(), Order):
        return ""
    order.forget(name := scopes.next_name("%race"))
    scopes.leave_to_framework(name)
    return name


async def _wait(racers: Sequence[asyncio.Future[Any]], until: str) -> asyncio.CancelledError | None:
    try:
        await asyncio.wait(racers, return_when=until)
    except asyncio.CancelledError as cancel:
        return cancel
    return None


def _cancel(racer: asyncio.Future[Any], delivery: asyncio.Future[None] | None) -> None:
    if delivery and not delivery.done():
        delivery.add_done_callback(lambda _: racer.cancel())
    else:
        racer.cancel()
