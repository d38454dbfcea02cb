"""Tells the steps in which attempt of their node they run. A node has several with a `retry_policy`."""

import uuid
from collections.abc import Mapping
from contextvars import ContextVar
from types import MappingProxyType
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler

from .._records._journal import Journal
from .._steps._framework import PartAttempt
from ._namespaces import node_namespace

# By namespace. A task that a failed attempt has left behind keeps that attempt in its context.
_attempts: ContextVar[Mapping[str, PartAttempt]] = ContextVar("runlog_node_attempts", default=MappingProxyType({}))


def attempts_of_caller() -> Mapping[str, PartAttempt]:
    """Returns the attempts in which the caller runs, by the namespace of their node. It can have further ones."""
    return _attempts.get()


class NodeAttempts(BaseCallbackHandler):
    """Begins an attempt whenever a node starts. It runs inline, so the node's code inherits its context."""

    run_inline = True

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._latest: dict[str, PartAttempt] = {}  # by namespace, for the nodes that have not returned
        self._running: dict[uuid.UUID, str] = {}  # the namespaces, by LangChain's run id

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if not (namespace := node_namespace(details)):
            return
        attempt = PartAttempt()
        if previous := self._latest.get(namespace):
            if previous.error is None:  # this is a chain inside the node, and has the node's name
                return
            previous.is_superseded = True
            outcomes = self._journal.finished.copy()  # this can run in another thread
            attempt.finished_before = [step for step, outcome in outcomes.items() if "error" not in outcome]
        self._running[run_id] = namespace
        self._latest[namespace] = attempt
        # LangGraph runs a single node in the context of its caller, so the nodes before it would pile up there.
        unreturned = {node: one for node, one in _attempts.get().items() if node in self._latest}
        _attempts.set(unreturned | {namespace: attempt})

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        if namespace := self._running.pop(run_id, None):
            del self._latest[namespace]

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        if namespace := self._running.pop(run_id, None):
            self._latest[namespace].error = error
