"""The state of a graph in memory: the result of applying the stored operations of a branch in order.

An operation is a list of a name and arguments. `GraphState.apply` lists them all. The terms of this file:

- A *branch* is the chain of runs that leads up to the current one.
- A *namespace* names a graph or a node. It is empty for the outermost graph, and `|` separates nested levels.
- A *task* is one execution of a node.
- A *call key* identifies a tool call across runs: `NODE_NAMESPACE CALL_ID CHECKSUM COUNT`. The checksum covers the
  tool's name and arguments, and the count tells equal calls of one node apart.
- A *rollback* returns the state to an interrupt, because a person has changed the decision after a failed run. An
  *effect* is a tool call that had begun before the rollback, and that the graph must still learn of.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from ._private_api import INTERRUPT, RESUME
from ._record_format import Operation, StoredValue

_TaskWrites = dict[tuple[str, int], tuple[str, StoredValue]]
"""The writes after one checkpoint. It maps the task id and the index of a write to its channel and value."""


@dataclass(frozen=True)
class SavedCheckpoint:
    """A checkpoint whose values are not decoded."""

    parent_id: str | None
    body: StoredValue
    """The pair `[checkpoint without its channel values, metadata]`."""
    values: dict[str, StoredValue]


class GraphState:
    """The checkpoints of a branch, and what `invoke` and `durable_tools` store beside them.

    The fields about tools are keyed by call key, unless they say otherwise.

    A tool call passes through these fields as follows:

    1. `tool_begin` adds it to `tools_in_progress`, but only if the user has listed the tool in `no_repeat`.
    2. If the tool raises an interrupt, `tool_pause` moves it to `tool_resume_values`, and the `ask` after that adds it
       to `tool_interrupts`. The tool begins again after the decision.
    3. `tool_result` moves it from `tools_in_progress` to `tool_results`. The entries of step 2 stay.
    """

    def __init__(self) -> None:
        self.checkpoints: defaultdict[tuple[str, str], dict[str, SavedCheckpoint]] = defaultdict(dict)
        """By thread and namespace, in the order of the log. Ids contain a time, but the clocks of hosts can differ."""
        self.writes: defaultdict[tuple[str, str, str], _TaskWrites] = defaultdict(dict)
        """By thread, namespace and checkpoint id."""
        self.invocations: defaultdict[str, dict[str, str | None]] = defaultdict(dict)
        """By run id and the name of a call of `invoke`: the checkpoint that was the newest when that call began."""
        self.deleted_threads: set[str] = set()
        self.given_messages: set[str] = set()
        """The ids of the conversation's messages that the graph has got as input."""
        self.raised_in: dict[str, str] = {}
        """For each interrupt, the last run that has raised it."""
        self.superseded_interrupts: set[str] = set()
        """The interrupts whose node has raised a later interrupt with another id."""
        self.paused_in: dict[tuple[str, str], str] = {}
        """By thread and namespace: the last run in which the graph has raised an interrupt."""
        self.tool_results: dict[str, StoredValue] = {}
        """The results of all finished tool calls."""
        self.results_of_step: list[tuple[str, StoredValue]] = []
        """The part of `tool_results` that the outermost graph's nodes have got since its newest checkpoint.

        Each comes with the namespace of its node. "Step" is LangGraph's word for one round of nodes here.
        """
        self.tool_resume_values: dict[str, StoredValue] = {}
        """For each call that has paused, the resume values that its earlier interrupts got."""
        self.tools_in_progress: set[str] = set()
        """The `no_repeat` calls that have begun, and have neither a result nor an interrupt."""
        self.tool_interrupts: dict[str, list[str]] = {}
        """For each call that has paused, the ids of its last interrupts."""
        self.node_resume_values: dict[tuple[str, str], StoredValue | None] = {}
        """By checkpoint and task: the resume values that a node had used when it last paused, or None if it had none.

        A resume value is a person's decision, which `interrupt()` returns. A node that has never paused has no entry.
        """
        self.effects: dict[str, JsonObject] = {}
        """The effects by tool call id, as the fields of a `StartedCall`. Each stays until the graph has its result."""
        self.taken_back_messages: dict[tuple[str, str], tuple[str, StoredValue]] = {}
        """The messages that a rollback has removed, until a checkpoint has them again. By namespace and channel.

        Each value has the id of the last message before the interrupt, and the removed messages.
        """
        self.republished_in: defaultdict[int, set[str]] = defaultdict(set)
        """By the index of a step record in the graph's history: the runs that have published its messages again.

        A run can continue the state of a failed run in another branch. Its readers do not see that branch, so it
        publishes the failed run's messages again.
        """
        self.context_changes: defaultdict[tuple[str, str, str], list[StoredValue]] = defaultdict(list)
        """The changes of runtime contexts: by run, invocation and the namespace of the graph with that context."""
        # An `ask` operation belongs to the `tool_pause` or the `writes` right before it.
        self._paused_call: str | None = None
        self._paused_task: str | None = None
        self._task_interrupts: dict[str, list[str]] = {}  # by task id: the ids of the last interrupts of that node

    def newest_checkpoint(self, thread_id: str, namespace: str = "") -> str | None:
        """Returns the id of the checkpoint that was stored last."""
        return next(reversed(self.checkpoints.get((thread_id, namespace), {})), None)

    def paused(self, thread_id: str) -> Iterator[tuple[str, str]]:
        """Yields the namespace and the newest checkpoint of each graph that waits for a decision."""
        for thread, namespace in self.checkpoints:
            if thread == thread_id and (newest := self.newest_checkpoint(thread, namespace)):
                writes = self.writes.get((thread, namespace, newest), {})
                if any(channel == INTERRUPT for channel, _ in writes.values()):
                    yield namespace, newest

    def paused_values(self, thread_id: str) -> Iterator[tuple[str, dict[str, StoredValue]]]:
        """Yields the namespace and the channel values of each graph that waits for a decision."""
        for namespace, newest in self.paused(thread_id):
            yield namespace, self.checkpoints[thread_id, namespace][newest].values

    def waits_for(self, thread_id: str, interrupt_id: str) -> bool:
        """Returns whether a node has raised this interrupt since the newest checkpoint of the outermost graph."""
        writes = self.writes.get((thread_id, "", self.newest_checkpoint(thread_id) or ""), {})
        return any(interrupt_id in self._task_interrupts.get(task_id, ()) for task_id, _ in writes)

    def written(self, thread_id: str, namespace: str, channel: str) -> Iterator[StoredValue]:
        """Yields all that the nodes of a graph have written to a channel."""
        for id in self.checkpoints[thread_id, namespace]:
            writes = self.writes.get((thread_id, namespace, id), {}).values()
            yield from (value for name, value in writes if name == channel)

    def apply(self, operation: Operation, run_id: str) -> None:
        """Applies an operation that a run has stored. Old logs have these names and shapes, so they cannot change."""
        # These two tell an `ask` who has raised its interrupts. They hold only for the very next operation.
        paused_call, self._paused_call = self._paused_call, None
        paused_task, self._paused_task = self._paused_task, None
        match operation:
            case ["checkpoint", thread, namespace, id, parent_id, body, values]:
                self._apply_checkpoint(thread, namespace, id, SavedCheckpoint(parent_id, body, values))
            case ["writes", thread, namespace, checkpoint_id, task_id, writes]:
                self._apply_writes(run_id, (thread, namespace, checkpoint_id), task_id, writes)
            case ["delete_thread", thread]:
                self._delete_thread(thread)
            case ["invoke", name, checkpoint_id, message_ids]:
                self.invocations[run_id][name] = checkpoint_id
                self.given_messages.update(message_ids)
            case ["ask", interrupt_ids]:  # a node or a tool has raised these interrupts
                self._apply_interrupts(run_id, interrupt_ids, paused_call, paused_task)
            case ["tool_begin", call]:
                self.tools_in_progress.add(call)
            case ["tool_pause", call, resume_values]:
                self.tools_in_progress.discard(call)
                self.tool_resume_values[call] = resume_values
                self._paused_call = call
            case ["tool_result", call, result]:
                self._apply_tool_result(call, result)
            case ["effects", effects]:
                self.effects = {**effects}
            case ["settle", call_id]:  # an effect's tool runs again, or the graph has got its result
                self.effects.pop(call_id, None)
            case ["untold", namespace, channel, last_id, messages]:  # a rollback has removed these messages
                self.taken_back_messages[namespace, channel] = last_id, messages
            case ["told", namespace, channel]:  # a checkpoint has those messages again
                self.taken_back_messages.pop((namespace, channel), None)
            case ["shown", index]:  # this run has published the messages of that step record again
                self.republished_in[index].add(run_id)
            case ["context", invocation, namespace, _call_id, change]:
                self.context_changes[run_id, invocation, namespace].append(change)
            case _:
                raise RunlogError("upgrade_pending", f"a newer version of this package wrote the graph in run {run_id}")

    def _apply_checkpoint(self, thread: str, namespace: str, id: str, checkpoint: SavedCheckpoint) -> None:
        self.checkpoints[thread, namespace][id] = checkpoint
        if not namespace:  # the outermost graph has finished a round of nodes
            self.results_of_step = []

    def _apply_tool_result(self, call_key: str, result: StoredValue) -> None:
        self.tools_in_progress.discard(call_key)
        self.tool_results[call_key] = result
        node_namespace = call_key.rsplit(" ", 3)[0]
        if "|" not in node_namespace:  # a node of the outermost graph
            self.results_of_step.append((node_namespace, result))

    def _apply_writes(self, run_id: str, checkpoint: tuple[str, str, str], task_id: str, writes: list[Any]) -> None:
        """Adds the writes of a node. Each is `[index, channel, value]`."""
        thread, namespace, checkpoint_id = checkpoint
        saved = self.writes[checkpoint]
        for index, channel, value in writes:
            # Errors, interrupts and resume values have a negative index. Only these replace an earlier write.
            if index < 0 or (task_id, index) not in saved:
                saved[task_id, index] = channel, value

        has_paused = any(channel == INTERRUPT for _, channel, _ in writes)
        if has_paused:
            self.paused_in[thread, namespace] = run_id
            self._paused_task = task_id
            resume_values = next((value for _, channel, value in writes if channel == RESUME), None)
            node = checkpoint_id, task_id
            self.node_resume_values[node] = resume_values or self.node_resume_values.get(node)

    def _apply_interrupts(
        self, run_id: str, interrupt_ids: list[str], paused_call: str | None, paused_task: str | None
    ) -> None:
        """Records the interrupts that the tool call `paused_call`, or the node `paused_task`, has raised.

        For example, a node raises `i1` in run `r1`. Run `r2` resumes it, and the same task then raises `i2`. Now
        `raised_in` is `{i1: r1, i2: r2}`, and `superseded_interrupts` is `{i1}`.
        """
        self.raised_in.update(dict.fromkeys(interrupt_ids, run_id))
        if paused_call:
            self.tool_interrupts[paused_call] = interrupt_ids
        if paused_task:
            self.superseded_interrupts.update(self._task_interrupts.get(paused_task, ()))
            self._task_interrupts[paused_task] = interrupt_ids
        self.superseded_interrupts.difference_update(interrupt_ids)  # an interrupt that is raised again is still open

    def _delete_thread(self, thread_id: str) -> None:
        self.deleted_threads.add(thread_id)
        for key in [key for key in self.checkpoints if key[0] == thread_id]:
            del self.checkpoints[key]
        for writes_key in [writes_key for writes_key in self.writes if writes_key[0] == thread_id]:
            del self.writes[writes_key]
