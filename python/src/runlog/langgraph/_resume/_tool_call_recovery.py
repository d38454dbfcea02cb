"""Continues the tool calls that failed runs have begun, or gives the graph their old results.

For example, a person approves the call `pay`. The tool begins, the run fails, and the person decides again:

    the new decision   the graph                                          and this module
    is the same        goes on, and reaches the unfinished call           continues its step and idempotency key
    edits the call     is rolled back to the interrupt, and reaches it    returns the old result, or continues the step
    denies the call    is rolled back, and a node rejects the call        puts the old result into that rejection

A rollback cannot undo a tool. So the graph's state keeps the calls that had begun before it, as *effects*.

`provider_id` is the id of a call in the graph's messages, and `call_id` is its id in the log.

The journal has its own view of the failed runs: `earlier_steps.tool` finds the step that one of them has begun for a
call. That step's `result` is its TOOL_CALL_RESULT event, if readers still lack it.
"""

from typing import Any

from ..._events import TOOL_FAILED, object_in
from ..._tool_call_ids import logged_id
from .._input._conversation_tool_results import has_result, newest_message_of
from .._message_lookup import field_of, messages_in, own_result, results_in
from .._state._checkpointer import Saver
from .._state._runtime_context import RuntimeContexts
from .._tools._tool_call import DurableCall
from .._transcript._live_events import LiveEvents
from .._transcript._messages_to_ag_ui import result_for_readers
from ._decision_consent import denies_call
from ._rolled_back_tool_results import overwrite, result_of
from ._tool_calls_since_interrupt import StartedCalls
from ._tool_rerun_rules import StartedCall


class ToolCallRecovery:
    """The calls of failed runs, in one invocation."""

    def __init__(
        self, saver: Saver, live_events: LiveEvents, contexts: RuntimeContexts, calls: StartedCalls | None
    ) -> None:
        """`calls` is None unless the invocation resumes interrupts."""
        self._saver, self._contexts = saver, contexts
        self._started = calls.open if calls else {}
        self.made_since_interrupt = calls.made_since_interrupt if calls else set()
        self._reader_updates = live_events.updates
        self._store, self._execution = saver.store, saver.store.execution
        self._old_results_of_edited_calls: dict[str | None, Any] = {}  # their content, by message id

    def continue_step(self, name: str, call_id: str) -> None:
        """Makes the step `name` continue an earlier call, with its idempotency key, attempts and inner steps."""
        journal = self._execution.journal
        earlier_step = journal.earlier_steps.tool(call_id)
        if earlier_step:
            # Otherwise this run would publish the old result at its end, even if the new attempt only pauses.
            earlier_step.result = None
        if started := self._started.pop(call_id, None):
            journal.continue_tool(name, started.as_step(call_id))
        elif earlier_step and earlier_step.run_id not in self._store.run_ids:
            # That run is not part of the graph's state, so only the journal knows the call.
            journal.continue_earlier_tool(call_id, name)

    def forget(self, call_id: str) -> None:
        """Records that a call has got its result. The next call with this id is a new one."""
        self._started.pop(call_id, None)

    def take_old_result(self, call: DurableCall) -> Any:
        """Returns the old result of an effect whose tool must not run again. For any other call, it returns None."""
        provider_id = call.request.tool_call["id"] or ""
        call_id = logged_id(provider_id)
        if not (effect := self._store.state.effects.get(call_id)):
            return None
        # The last interrupts with which this call has paused. `call.repeat` is false if its tool must not run twice.
        interrupt_ids = self._store.state.tool_interrupts.get(call.key, ())
        decisions = self._store.decisions()
        started = StartedCall(**effect)
        may_run = started.may_run_again(call.key, interrupt_ids, decisions, repeat=call.repeat)
        has_result_in_this_run = self._execution.has_result_by_call_id.get(call_id)
        if may_run and not has_result_in_this_run:
            return None
        if denies_call(started.answers or {}, call.key):  # the old result follows the old decision
            self._reader_updates.results.mark_as_denied(call_id)
        result = self._use_old_result(provider_id)
        if call.edit:
            self._old_results_of_edited_calls |= {message.id: message.content for message in results_in(result)}
        return result

    def remove_edit_notices(self, outputs: Any) -> None:
        """Removes the notice that HumanInTheLoopMiddleware puts before the result of an edited call.

        The notice says that the edited call has run. But the call had run before the edit came.
        """
        if not self._old_results_of_edited_calls:
            return
        for message in results_in(outputs):
            content = self._old_results_of_edited_calls.pop(message.id, None)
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
            provider_id = field_of(message, "tool_call_id")
            if not provider_id or logged_id(provider_id) not in self._store.state.effects:
                continue
            if self._reader_updates.knows(message):
                continue  # an old message or a tool's own result, and not a rejection that this node has made
            if result := own_result(self._use_old_result(provider_id), provider_id):
                overwrite(message, result)

    def _use_old_result(self, provider_id: str) -> Any:
        """Returns the result of an effect, and repeats what its tool has written into the runtime context."""
        call_id = logged_id(provider_id)
        effect = self._store.state.effects[call_id]
        conversation = self._execution.recent_messages
        self.forget(call_id)
        self._contexts.apply_to_root(effect["context"])
        # Without a `result`, the tool has not returned, and `result_of` makes an error message.
        stored = self._saver.load(effect["result"]) if effect["result"] else None
        result = result_of(provider_id, effect, stored, conversation)
        if stored is None and effect["error"]:
            # The model gets the exception, and readers what the failed run has given them for it.
            published = newest_message_of(call_id, conversation)
            has_failed = "failed" in object_in(published, "metadata")
            self._execution.errors_for_readers[call_id] = published["content"] if has_failed else TOOL_FAILED
        if self._has_unpublished_result(call_id):
            return result
        for message in results_in(result):
            content = self._reader_updates.results.error_for(message) or result_for_readers(message.content)
            # Readers must not get a result twice: if the model has reused the id, it would replace another call's.
            if has_result(conversation, message.tool_call_id, content):
                self._reader_updates.results.mark_as_published(message)
        return result

    def _has_unpublished_result(self, call_id: str) -> bool:
        """Reports whether only this host's copy of the conversation has a failed run's result, and readers lack it."""
        earlier_step = self._execution.journal.earlier_steps.tool(call_id)
        return bool(earlier_step and earlier_step.result)
