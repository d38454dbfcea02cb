"""The state of a graph in memory: the result of applying the stored operations of a run and its earlier runs in order.

An operation is a list of a name and arguments. For example, a node calls the tool `pay`, which needs an approval:

    run r1    ["tool_pause", key, ...]     the tool raises an interrupt
              ["ask", ["i1"]]              the id of that interrupt
              ["writes", ...]              the node pauses, too
              ["ask", ["i1"]]              the id of the node's interrupt, which is the same
    run r2    ["tool_result", key, ...]    a person has approved, and the tool has run
              ["writes", ...]              the node has ended
              ["checkpoint", ...]

`key` is a *call key*, which identifies the tool call in both runs: `NAMESPACE CALL_ID CHECKSUM COUNT`. A *namespace* is
the path of a graph or a node. It is empty for the outermost graph, and `|` separates nested levels. A *task* is one
execution of a node. A *resume value* is a person's decision, which `interrupt()` returns. A *thread* is here the
`thread_id` in LangGraph's config.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._errors import RunlogError
from .._private_api import INTERRUPT, RESUME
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


class NodeToolResult(NamedTuple):
    """The result of a tool call, and the node that has made the call."""

    node_namespace: str
    result: StoredValue


class RolledBackMessages(NamedTuple):
    """The messages that a rollback has removed from a channel."""

    last_id: str
    """The id of the last message before the interrupt."""
    messages: StoredValue


class GraphState:
    """The checkpoints of a branch, and what the adapter stores beside them. `apply` makes all changes."""

    def __init__(self) -> None:
        # What LangGraph saves.
        self.checkpoints: defaultdict[tuple[str, str], dict[str, SavedCheckpoint]] = defaultdict(dict)
        """By thread and namespace, in the order of the log. Ids contain a time, but the clocks of hosts can differ."""
        self.writes: defaultdict[tuple[str, str, str], _TaskWrites] = defaultdict(dict)
        """By thread, namespace and checkpoint id."""
        self.deleted_threads: set[str] = set()

        # From the whole state with which this state begins, if there is one.
        self.earlier_runs: JsonObject = {}
        """The runs before it, from `describe_runs`."""
        self.earlier_hidden_digests: list[str] = []
        self.known_transcript: str | None = None
        """The field `known` of a transcript whose messages the graph no longer needs."""
        self.lacks_earlier_checkpoints = False

        # The calls of `invoke`.
        self.invocations: defaultdict[str, dict[str, str | None]] = defaultdict(dict)
        """By run id and the name of the call: the checkpoint that was the newest when it began."""
        self.given_messages: set[str] = set()
        """The ids of the conversation's messages that the graph has got as input."""
        self.context_changes: defaultdict[tuple[str, str, str], list[StoredValue]] = defaultdict(list)
        """What nodes have written into LangGraph's runtime context: by run, call of `invoke` and namespace."""

        # Interrupts.
        self.last_raising_run: dict[str, str] = {}
        """For each interrupt, the last run that has raised it."""
        self.superseded_interrupts: set[str] = set()
        """The interrupts whose node has raised a later interrupt with another id."""
        self.paused_in: dict[tuple[str, str], str] = {}
        """By thread and namespace: the last run in which the graph has raised an interrupt."""
        self.node_resume_values: dict[tuple[str, str], StoredValue | None] = {}
        """By checkpoint and task, for each node that has paused: the resume values that it had used by then, if any."""
        self.task_interrupts: dict[str, list[str]] = {}
        """By task id: the ids of the last interrupts of that node."""
        # An `ask` operation belongs to the `tool_pause` or the `writes` right before it.
        self._paused_call: str | None = None
        self._paused_task: str | None = None

        # Tool calls, by call key.
        self.tools_in_progress: set[str] = set()
        """The calls that have begun, and have neither a result nor an interrupt.

        Only for tools that must not repeat.
        """
        self.tool_resume_values: dict[str, StoredValue] = {}
        """For each call that has paused, the resume values that its earlier interrupts got."""
        self.tool_interrupts: dict[str, list[str]] = {}
        """For each call that has paused, the ids of its last interrupts."""
        self.tool_results: dict[str, StoredValue] = {}
        self.results_since_checkpoint: list[NodeToolResult] = []
        """The part of `tool_results` that the outermost graph's nodes have got since its newest checkpoint."""

        # Failed runs. Suppose that r2 fails after `pay` has begun, and the person then denies the call. A *rollback*
        # returns the state to the interrupt. But `pay` cannot be undone: it is an *effect*.
        self.effects: dict[str, JsonObject] = {}
        """By tool call id: what became of the call (the fields of a `StartedCall`), until the graph has its result."""
        self.rolled_back_messages: dict[tuple[str, str], RolledBackMessages] = {}
        """By namespace and channel, until a checkpoint has these messages again."""
        self.republished_in: defaultdict[int, set[str]] = defaultdict(set)
        """By the index of a failed run's step record: the runs that have published its messages again.

        Such a run continues the failed run's state in another branch, whose readers lack these messages.
        """

    def apply(self, operation: Operation, run_id: str) -> None:
        """Applies an operation that a run has stored. Old logs have these names and shapes, so they cannot change."""
        # These two hold only for the very next operation.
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
                self.rolled_back_messages[namespace, channel] = RolledBackMessages(last_id, messages)
            case ["told", namespace, channel]:  # a checkpoint has those messages again
                self.rolled_back_messages.pop((namespace, channel), None)
            case ["shown", index]:  # this run has published the messages of that step record again
                self.republished_in[index].add(run_id)
            case ["context", invocation, namespace, _call_id, change]:
                self.context_changes[run_id, invocation, namespace].append(change)
            case ["whole_state", operations, facts]:
                self._apply_whole_state(run_id, operations, facts)
            case _:
                raise RunlogError("upgrade_pending", f"a newer version of this package wrote the graph in run {run_id}")

    def _apply_whole_state(self, run_id: str, operations: list[Operation], facts: JsonObject) -> None:
        for operation in operations:
            self.apply(operation, run_id)
        self.lacks_earlier_checkpoints = True
        self.earlier_runs, self.earlier_hidden_digests = facts["runs"], facts["hidden"]
        self.known_transcript = facts["known"]
        self.deleted_threads, self.given_messages = {*facts["deletedThreads"]}, {*facts["given"]}
        self.last_raising_run, self.superseded_interrupts = {**facts["raisedIn"]}, {*facts["superseded"]}
        self.paused_in = {(thread, namespace): run_id for thread, namespace, run_id in facts["pausedIn"]}

    def _apply_checkpoint(self, thread: str, namespace: str, id: str, checkpoint: SavedCheckpoint) -> None:
        self.checkpoints[thread, namespace][id] = checkpoint
        if not namespace:  # the outermost graph has finished a round of nodes
            self.results_since_checkpoint = []

    def _apply_tool_result(self, call_key: str, result: StoredValue) -> None:
        self.tools_in_progress.discard(call_key)
        self.tool_results[call_key] = result
        node_namespace = call_key.rsplit(" ", 3)[0]
        is_in_outermost_graph = "|" not in node_namespace
        if is_in_outermost_graph:
            self.results_since_checkpoint.append(NodeToolResult(node_namespace, result))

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
        `last_raising_run` is `{i1: r1, i2: r2}`, and `superseded_interrupts` is `{i1}`.
        """
        self.last_raising_run.update(dict.fromkeys(interrupt_ids, run_id))
        if paused_call:
            self.tool_interrupts[paused_call] = interrupt_ids
        if paused_task:
            self.superseded_interrupts.update(self.task_interrupts.get(paused_task, ()))
            self.task_interrupts[paused_task] = interrupt_ids
        self.superseded_interrupts.difference_update(interrupt_ids)  # an interrupt that is raised again is still open

    def _delete_thread(self, thread_id: str) -> None:
        self.deleted_threads.add(thread_id)
        for key in [key for key in self.checkpoints if key[0] == thread_id]:
            del self.checkpoints[key]
        for writes_key in [writes_key for writes_key in self.writes if writes_key[0] == thread_id]:
            del self.writes[writes_key]

    def newest_checkpoint(self, thread_id: str, namespace: str = "") -> str | None:
        """Returns the id of the checkpoint that was stored last."""
        return next(reversed(self.checkpoints.get((thread_id, namespace), {})), None)

    def unfinished(self, thread_id: str, load: Callable[[StoredValue], Any]) -> Iterator[tuple[str, str]]:
        """Yields the namespace and the newest checkpoint of the outer graph, and of the subgraphs begun since then."""
        newest: dict[str, str] = {}
        for thread, namespace in sorted(self.checkpoints, key=lambda key: len(key[1])):  # outer graphs first
            id = self.newest_checkpoint(thread, namespace)
            if thread != thread_id or not id:
                continue
            _, metadata = load(self.checkpoints[thread, namespace][id].body)
            # `parents` maps the namespace of each outer graph to the checkpoint from which it has called this graph.
            parents = metadata.get("parents") or {}
            if parents.items() <= newest.items():  # it was called from the newest checkpoint of each outer graph
                newest[namespace] = id
                yield namespace, id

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
        return any(interrupt_id in self.task_interrupts.get(task_id, ()) for task_id, _ in writes)

    def written(self, thread_id: str, namespace: str, channel: str) -> Iterator[StoredValue]:
        """Yields all that the nodes of a graph have written to a channel."""
        for id in self.checkpoints[thread_id, namespace]:
            writes = self.writes.get((thread_id, namespace, id), {}).values()
            yield from (value for name, value in writes if name == channel)
