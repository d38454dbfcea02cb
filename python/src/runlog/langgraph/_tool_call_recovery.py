"""Continues the tool calls that failed runs have begun, or gives the graph their outcome.

A run fails after an approval, and a person decides again. If the decision has changed, the graph is rolled back to the
interrupt, and reaches the same tool calls again. A call that had begun before the rollback is an *effect*. If it may
run again, it continues its old step, with the same idempotency key. Otherwise the graph gets its old outcome.

A tool call has three names here: `graph_id` is the provider's id in the graph's messages, `call_id` is its id in the
log, and `call_key` identifies it in the graph's stored state. `repeat` is false for a tool that must not run twice.
"""

from typing import Any

from .._tool_call_ids import logged_id
from ._checkpointer import Saver
from ._conversation_tool_results import has_result
from ._decision_consent import forbids_effect
from ._live_events import LiveEvents
from ._message_lookup import field_of, messages_in, results_in
from ._messages_to_ag_ui import text_of
from ._rolled_back_tool_results import overwrite, result_of
from ._runtime_context import RuntimeContexts
from ._tool_rerun_rules import StartedCall


class EarlierCalls:
    """The calls of failed runs, in one invocation.

    Three collections know of such calls, and one call can be in several:

    - `state.effects` has the calls that had begun before a rollback, with their outcomes. `outcome` and
      `replace_rejections` give these outcomes to the graph.
    - `_started` has the calls that have begun since the interrupt and have no result in the graph, with or without a
      rollback. `continue_as` continues their steps.
    - `journal.earlier_steps` has the steps of the failed runs as the cluster reports them. `continue_as` falls back to
      it for a run that is not part of the graph's state. Such a step has a `result` only if the failed run has stored
      one that the log's conversation lacks. This host adds it to its own copy of the conversation, and publishes it.
    """

    def __init__(
        self, saver: Saver, live_events: LiveEvents, contexts: RuntimeContexts, started: dict[str, StartedCall]
    ) -> None:
        """`started` has the calls for which the graph has no result, by their ids."""
        self._saver, self._live_events, self._contexts, self._started = saver, live_events, contexts, started
        self._store, self._execution = saver.store, saver.store.execution
        self._before_edits: dict[str | None, Any] = {}  # for edited calls: the old result's content, by message id

    def outcome(self, graph_id: str, call_key: str, *, repeat: bool, is_edited: bool) -> Any:
        """Returns the old result of a call that was rolled back and must not run again. Otherwise it returns None.

        `is_edited` says that the new decision has changed the call.
        """
        call_id = logged_id(graph_id)
        if not (effect := self._store.state.effects.get(call_id)):
            return None
        interrupt_ids = self._store.state.tool_interrupts.get(call_key, ())
        may_run = StartedCall(**effect).may_run_again(call_key, interrupt_ids, self._store.decisions(), repeat=repeat)
        has_result_in_this_run = self._execution.has_result_by_call_id.get(call_id)
        if may_run and not has_result_in_this_run:
            return None
        result = self._use_old_result(graph_id)
        if is_edited:  # keep the plain content for `remove_edit_notices`
            self._before_edits |= {message.id: message.content for message in results_in(result)}
        return result

    def remove_edit_notices(self, outputs: Any) -> None:
        """Removes the notice that HumanInTheLoopMiddleware puts before the result of an edited call.

        The notice says that the edited call has run. But the call had run before the edit came.
        """
        if not self._before_edits:
            return
        for message in results_in(outputs):
            content = self._before_edits.pop(message.id, None)
            if content is None:
                continue
            notice_length = len(message.content) - len(content)
            if message.content[notice_length:] == content:
                message.content = content

    def replace_rejections(self, outputs: Any) -> None:
        """Puts the real result into the message with which a node rejects a call, if the tool has already run."""
        if not self._store.state.effects:
            return
        for message in messages_in(outputs):
            graph_id = field_of(message, "tool_call_id")
            if not graph_id or logged_id(graph_id) not in self._store.state.effects:
                continue
            if self._live_events.knows(message):
                continue  # an old message or a tool's own result, and not a rejection that this node has made
            for result in results_in(self._use_old_result(graph_id)):
                if result.tool_call_id == graph_id:
                    overwrite(message, result)

    def continue_as(self, name: str, call_id: str) -> None:
        """Makes the step `name` continue an earlier call, with its idempotency key, attempts and inner steps."""
        journal = self._execution.journal
        # The failed runs in `earlier_steps` are those that have resumed the same interrupts as this run.
        if step := journal.earlier_steps.tool(call_id):
            # The tool runs again, so drop its old result. Otherwise this run would publish that result at its end,
            # even if the new attempt only pauses.
            step.result = None
        if started := self._started.pop(call_id, None):
            journal.continue_tool(name, started.as_step(call_id))
        elif step and step.run_id not in self._store.run_ids:
            # That run is not part of the graph's state, so only the journal knows the call.
            journal.continue_earlier_tool(call_id, name)

    def forget(self, call_id: str) -> None:
        """Records that a call has got its result. The next call with this id is a new one."""
        self._started.pop(call_id, None)

    def is_denied(self, call_key: str, *, repeat: bool) -> bool:
        """Reports whether a tool has raised interrupts, and this run's decisions on them are all clear denials.

        The tool can then be assumed to have done nothing.
        """
        decisions = self._store.decisions()
        given = [decisions[id] for id in self._store.state.tool_interrupts.get(call_key, ()) if id in decisions]
        return bool(given) and all(forbids_effect(decision, repeat=repeat) for decision in given)

    def _use_old_result(self, graph_id: str) -> Any:
        """Returns the result of a call that was rolled back, and restores its changes of the context."""
        call_id = logged_id(graph_id)
        effect = self._store.state.effects[call_id]
        conversation = self._execution.branch["messages"]
        self.forget(call_id)
        self._contexts.apply_to_root(effect["context"])
        stored = self._saver.load(effect["result"]) if effect["result"] else None
        result = result_of(graph_id, effect, stored, conversation)
        step = self._execution.journal.earlier_steps.tool(call_id)
        for message in results_in(result):
            # Readers have a result that is in the log's conversation. Mark it, so that it is not published again: if
            # the model has reused the id, the copy would replace another call's result.
            # The exception is `step.result`. This host has added it to its own `conversation`, and the log lacks it.
            is_unpublished = step and step.result
            if not is_unpublished and has_result(conversation, message.tool_call_id, text_of(message.content)):
                self._live_events.published_result_ids.add(message.id)
        return result
