"""Makes a subgraph that continues use the stored writes of its finished nodes, as the outermost graph does.

LangGraph gives each subgraph `checkpoint_id=None`, and takes that key for time travel. So it runs all nodes after the
last checkpoint again, and readers would get their messages twice. LangGraph has no hook for this. So this module
extends the constructor of its loop. It changes only graphs that have the checkpointer of a run.
"""

import functools
from typing import Any

from langgraph.pregel._loop import PregelLoop

from ._saver import Saver


def _extend_constructor() -> None:
    construct = PregelLoop.__init__

    @functools.wraps(construct)
    def construct_and_correct(loop: PregelLoop, *arguments: Any, **options: Any) -> None:
        construct(loop, *arguments, **options)
        if isinstance(loop.checkpointer, Saver) and loop.is_nested:
            is_resuming = loop.config["configurable"].get("__pregel_resuming")
            if is_resuming and not loop.checkpoint_config["configurable"].get("checkpoint_id"):
                loop.is_replaying = False

    PregelLoop.__init__ = construct_and_correct  # type: ignore[method-assign, assignment]


_extend_constructor()
