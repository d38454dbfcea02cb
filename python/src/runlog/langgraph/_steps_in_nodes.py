"""Says how a step behaves that the code of a graph node calls, for example with `run.step` or `run.sleep`.

The step belongs to the node's *namespace*, which is LangGraph's path of the running node, such as `agent:ID|tools:ID`.
A node keeps its namespace when it runs again after an interrupt, and gets a new one when a loop enters it anew.
"""

from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import LLMResult
from langgraph.config import get_config
from langgraph.errors import GraphBubbleUp

from .._api_types import JsonObject, ThreadRecord
from .._cluster._step_record_reads import record_content
from .._records._steps_of_earlier_resumes import read_outcome
from .._steps._framework import Framework
from .._tool_call_ids import logged_id
from ._drain import DrainHandler
from ._resume._decision_consent import forbids_effect
from ._state._state_store import StateStore
from ._tools._enclosing_tool_calls import innermost_call
from ._tools._tool_call import checksum_of


class NodeSteps(BaseCallbackHandler):
    """Finds the steps that a node has finished before an interrupt. As a handler, it sees the calls of its models."""

    run_inline = True

    def __init__(self, store: StateStore) -> None:
        self._store = store
        self._checksums: dict[tuple[str, str], str] = {}  # by the namespace of the node, and the id of the call

    def on_llm_end(self, response: LLMResult, **_: Any) -> None:
        replies = (getattr(generation, "message", None) for choices in response.generations for generation in choices)
        for call in (call for reply in replies for call in getattr(reply, "tool_calls", ())):
            self._checksums[_current_namespace(self._store), logged_id(call["id"])] = checksum_of(call)

    def marks_for(self, call_id: str | None) -> JsonObject:
        """A step's name has only the id of a call, which a model that runs again can use for other arguments."""
        outer = innermost_call()
        checksum = self._checksums.get((_current_namespace(self._store), logged_id(call_id))) if call_id else None
        return {name: mark for name, mark in [("inCall", outer and outer.key), ("checksum", checksum)] if mark}

    async def take_outcome(self, name: str, call_id: str | None) -> JsonObject | None:
        store = self._store
        if not store.decisions() or not _current_namespace(store):
            return None
        if call_id and (effect := store.state.effects.pop(logged_id(call_id), None)):
            store.deferred_operations.append(["settle", logged_id(call_id)])
            for record in effect["records"]:  # after a rollback, the tool's node can have another namespace
                if record.get("step") == effect["name"]:
                    return {**record, "step": name}
        marks = self.marks_for(call_id)
        for stored in reversed(store.lineage.outcomes if store.lineage else ()):
            if _is_same_step(record_content(stored), name, marks) and await self._counts(stored):
                return await read_outcome(store.execution.nodes, stored, name)
        return None

    async def _counts(self, stored: ThreadRecord) -> bool:
        store, run_id = self._store, stored["runId"]
        if run_id not in store.run_ids or run_id in store.own_runs:
            return False
        if any(change.run_id == run_id for change in store.history.changes):
            return True
        # The run was rolled back. Its failures are tried again, and what it did after a denial has had no effect.
        decisions = await store.failed_resumes().decisions_of(run_id)
        was_denied = all(forbids_effect(decision, repeat=False) for decision in decisions.values())
        return not was_denied and "error" not in record_content(stored)


def _is_same_step(record: JsonObject, name: str, marks: JsonObject) -> bool:
    start = 1 if "inCall" in marks else 0  # the step of the outer call can have another number in each run
    return record["step"].split("/")[start:] == name.split("/")[start:] and marks.items() <= record.items()


def framework_for_nodes(store: StateStore, drain: DrainHandler, steps: NodeSteps) -> Framework:
    """Returns the value of `current_framework` while a graph runs."""
    return Framework(
        lambda: _current_namespace(store),
        pauses=(GraphBubbleUp,),
        # In a drain, the host need not wait for the caller's nodes if a new host can run them again.
        cut_off=lambda: drain.cut_off(_current_namespace(store)),
        encloses=lambda node: drain.encloses(node, _current_namespace(store)),
        # On the same condition, the host may release the run while the caller waits.
        can_release=lambda: drain.can_cut_off(_current_namespace(store)),
        before_pause=steps,
    )


def _current_namespace(store: StateStore) -> str:
    """Returns the namespace of the running node, which becomes the prefix of step names.

    Steps are numbered per node. A count for the whole graph would differ on a new host, which skips finished nodes.
    """
    try:
        return str(get_config()["configurable"]["checkpoint_ns"])
    except KeyError:  # a logging filter calls this between two nodes, and a chain has called the graph
        return ""
    except RuntimeError:  # in Python 3.10, LangGraph does not know in which async node it is
        return store.state.newest_checkpoint(store.execution.held_run.thread_id) or ""
