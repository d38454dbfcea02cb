"""Reads the checkpoints in a graph's state, and converts them to LangGraph's form.

A *namespace* names a graph: it is empty for the outermost graph, and the path of the calling nodes for a subgraph. A
*superstep* is a round of parallel nodes, after which LangGraph saves a checkpoint.
"""

from collections.abc import Callable, Iterator
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointMetadata, CheckpointTuple, PendingWrite

from .._private_api import RESUME
from ._record_format import StoredValue
from ._state_store import StateStore


class StoredCheckpoints:
    """A read-only view of the checkpoints that this run and the runs before it in its branch have stored."""

    def __init__(self, store: StateStore, load: Callable[[StoredValue], Any]) -> None:
        self._store, self._load = store, load

    def get(self, thread: str, namespace: str, id: str) -> CheckpointTuple:
        """Returns a checkpoint with its pending writes."""
        saved = self._store.state.checkpoints[thread, namespace][id]
        checkpoint, metadata = self._load(saved.body)
        checkpoint["channel_values"] = {channel: self._load(value) for channel, value in saved.values.items()}
        writes = self._store.state.writes.get((thread, namespace, id), {})
        return CheckpointTuple(
            config=config_of(thread, namespace, id),
            checkpoint=checkpoint,
            metadata=metadata,
            parent_config=config_of(thread, namespace, saved.parent_id) if saved.parent_id else None,
            pending_writes=[(task_id, channel, self._load(value)) for (task_id, _), (channel, value) in writes.items()],
        )

    def select(self, configurable: dict[str, Any], before: str | None) -> Iterator[tuple[str, str, str]]:
        """Yields the thread, the namespace and the id of each matching checkpoint, the newest of each graph first.

        It serves the checkpointer's method `alist`. In `configurable`, the fields `thread_id`,
        `checkpoint_ns` and `checkpoint_id` are optional filters. `before` is the id at which the list is cut off.
        """
        for (thread, namespace), checkpoints in [*self._store.state.checkpoints.items()]:
            if str(configurable.get("thread_id", thread)) != thread:
                continue
            if configurable.get("checkpoint_ns") not in (None, namespace):
                continue
            ids = [*checkpoints]
            if before:  # LangGraph's checkpoint ids sort by time, which helps if `before` is unknown here
                ids = ids[: ids.index(before)] if before in checkpoints else [id for id in ids if id < before]
            yield from (
                (thread, namespace, id) for id in reversed(ids) if configurable.get("checkpoint_id") in (None, id)
            )

    def unfinished(self) -> Iterator[tuple[str, CheckpointTuple]]:
        """Yields the newest checkpoint of the outer graph, and those of the subgraphs that have begun since then."""
        thread = self._store.execution.held_run.thread_id
        for namespace, id in self._store.state.unfinished(thread, self._load):
            yield namespace, self.get(thread, namespace, id)

    def is_new_call(self, config: RunnableConfig, newest: CheckpointMetadata) -> bool:
        """Reports whether a subgraph is called anew, and does not resume the call of its newest checkpoint.

        That is so if an outer graph has made a superstep since that checkpoint. `update_state` does not count as one.
        """
        thread, _ = thread_and_namespace(config)
        # Both map the namespace of an outer graph to its checkpoint: for this call, and for the stored call.
        parents_now = config["configurable"].get("checkpoint_map", {})
        parents_before = newest.get("parents", {})
        for namespace, id in parents_now.items():
            if parents_before.get(namespace, id) != id:
                outer = self._store.state.checkpoints[thread, namespace].get(id)
                if not outer:
                    return True
                _, outer_metadata = self._load(outer.body)
                # The source is "input" for a new input, "loop" after a superstep, and "update" after `update_state`.
                if outer_metadata["source"] in ("input", "loop"):
                    return True
        return False

    def without_new_decisions(self, checkpoint_id: str, writes: list[PendingWrite]) -> Iterator[PendingWrite]:
        """Yields the pending writes, with only the resume values that each node had used at its last interrupt.

        A resume value is a person's decision, which `interrupt()` returns. LangGraph stores those of a node as a write
        to the channel RESUME. Suppose that a node gets a new decision, and then fails. LangGraph keeps that decision,
        but the node also gets it from the run again. So it would use one decision for two interrupts.
        """
        resume_values = self._store.state.node_resume_values
        for task_id, channel, value in writes:
            if channel != RESUME or (checkpoint_id, task_id) not in resume_values:
                yield task_id, channel, value
            elif stored := resume_values[checkpoint_id, task_id]:  # it is empty if the node had used none
                yield task_id, channel, self._load(stored)

    def first_step_of_run(self, namespace: str) -> int | None:
        """Returns the superstep of a graph's last input in this run, or else of its oldest checkpoint in this run."""
        step = None
        for metadata in self._metadata_of_run(namespace):
            step = int(metadata["step"])
            if metadata.get("source") == "input":
                break
        return step

    def _metadata_of_run(self, namespace: str) -> Iterator[CheckpointMetadata]:
        """Yields the metadata of the checkpoints that this run has stored for a graph, the newest first."""
        held_run = self._store.execution.held_run
        # A change is a list of stored operations on the graph's state. See `_record_format.py`.
        for change in reversed(self._store.history.changes):
            if change.run_id != held_run.run_id:
                continue
            for operation in reversed(change.operations):
                match operation:
                    case ["checkpoint", held_run.thread_id, graph, _id, _parent_id, body, _values] if (
                        graph == namespace
                    ):
                        _, metadata = self._load(body)
                        yield metadata


def thread_and_namespace(config: RunnableConfig) -> tuple[str, str]:
    """Returns the graph to which a config refers."""
    return str(config["configurable"]["thread_id"]), config["configurable"].get("checkpoint_ns", "")


def config_of(thread: str, namespace: str, id: str) -> RunnableConfig:
    """Returns the config that refers to a checkpoint."""
    return {"configurable": {"thread_id": thread, "checkpoint_ns": namespace, "checkpoint_id": id}}
