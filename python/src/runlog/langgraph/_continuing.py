"""Makes a graph go on at its checkpoint as if its host had not changed.

LangGraph would run the finished nodes of a subgraph and a finished `error_handler` again, and readers would get their
messages twice. It would also begin to count `recursion_limit` again. It has no hook for any of this. So this module
extends two private methods of its loop. It changes only graphs that have the checkpointer of a run.
"""

import functools
from collections.abc import Callable
from typing import Any

from langgraph.pregel._loop import PregelLoop
from langgraph.types import Command

from ._saver import Saver


def _begin(loop: Any, saver: Saver, begin: Callable[[], Any]) -> Any:
    settings, place = loop.config["configurable"], loop.checkpoint_config["configurable"]
    if settings.get("__pregel_resuming", loop.input is None or isinstance(loop.input, Command)):
        if loop.is_nested and not settings.get("checkpoint_id") and not _is_time_travel(settings):
            loop.is_replaying = False  # each subgraph gets `checkpoint_id=None`, and LangGraph only looks for the key
        if (first_step := saver.first_step(place["checkpoint_ns"])) is not None:
            loop.stop -= loop.step - first_step
    return begin()


def _is_time_travel(settings: dict[str, Any]) -> bool:
    return settings.get("checkpoint_ns") in settings.get("checkpoint_map", ())


def _add_error_handlers(loop: Any, _: Saver, add: Callable[[], None]) -> None:
    before = {*loop.tasks}
    add()
    loop._reapply_writes_to_succeeded_nodes({id: task for id, task in loop.tasks.items() if id not in before})


def _extend(name: str, around: Callable[[Any, Saver, Callable[[], Any]], Any]) -> None:
    method = getattr(PregelLoop, name)

    @functools.wraps(method)
    def extended(loop: PregelLoop, *arguments: Any, **options: Any) -> Any:
        call = functools.partial(method, loop, *arguments, **options)
        return around(loop, loop.checkpointer, call) if isinstance(loop.checkpointer, Saver) else call()

    setattr(PregelLoop, name, extended)


_extend("_first", _begin)
if hasattr(PregelLoop, "_resume_error_handlers_if_applicable"):  # since LangGraph 1.2
    _extend("_resume_error_handlers_if_applicable", _add_error_handlers)
