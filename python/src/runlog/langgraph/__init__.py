"""LangGraph on runlog. Checkpoints are step records, so a new host continues at the last checkpoint.

`invoke` runs a graph with a checkpointer that writes to the run's log. Callback handlers turn the graph's messages into
events for *readers*, such as a frontend. `durable_tools` stores each tool's result before the tool's node has ended. So
a chat exists twice: as the graph's *state*, which the model gets, and as the *conversation*, which readers get.

# Subgraphs

- A subgraph shares the chat if it is itself a node and has the key `messages`. Readers get the messages of other
  subgraphs, and of agents inside tools, with a `subagentRunId`. There is no SUBAGENT_STARTED.
- In your own thread, pass an inner graph the node's `config`. Give it no `durability`, or readers can lack its
  messages.
- Inside a tool of `durable_tools`, a subgraph with `checkpointer=True` does not remember earlier calls.
- `no_repeat` needs `invoke` and the run's checkpoints. So it fails in an inner graph with its own `thread_id`.
- Parallel agents must not use the same id for their tool calls.
- After a Stop or a failure inside a subgraph, the next turn gets its messages, but not its other updates.
- If a node calls a subgraph with the user's messages, readers get its texts as replies, with the metadata
  `langgraph.worker`.
- As a child run, a graph returns its `structured_response`, or else its last text, or else its state.

# Interrupts

- The interrupt's `message` is the value of `interrupt()`, as text or JSON. For a subagent, `toolCallId` names the outer
  call. `useChat` gets an approval request only for a subagent, or with `interrupt_mode="per_call"`.
- In the resumed run, the node has a fresh `context`. Its finished steps, waits and children return their stored
  results. They also outlast an attempt of the node's `retry_policy`.
- The pause ends a run. So it starts a deferred child, unless `on` lacks `waiting`.
- In an async `ToolNode`, a `Command.PARENT` from a tool's inner graph drops the interrupts of the other calls.
- A user message without a decision starts the graph again. Open calls get the result `not_answered`, and their approval
  fails with `interrupt_outdated`.
- The first `invoke` of a run gets the decisions. If its graph lacks the node that asked, an approval fails with
  `approved_call_skipped`.
- A `run.tool` before `interrupt()` returns its stored result only if the call has the same id.
- If a reopened interrupt gets another decision, the steps after it in its node run again. One with `repeat=False` does
  so only if a denial becomes an approval. If a finished call is now denied, the state lacks its updates.

# Steps and tools

- A synchronous node has its own thread, so it calls `asyncio.run(run.tool(...))`.
- In each attempt of a `retry_policy`, a finished step returns its stored result. So check a result inside its step.
- The host releases a waiting run only if the node that waits has called no model or tool.
- Readers see the provider's own tools only if a Stop cuts off their reply.
- With `LANGGRAPH_STRICT_MSGPACK`, a tool's result can have only the classes that a checkpoint can have.
- With `ShellToolMiddleware`, a new host starts a new shell.

# Masks

Readers get a tool's result when the tool returns. With a wrapper around `durable_tools`, they get it when its node
ends. With `before_model`, `pre_model_hook`, or `after_agent` and `return_direct`, they get it after the last of these
hooks. If a hook jumps over a later one, the result is withheld.

If a reply quotes the exception of a model call, as that of `ModelRetryMiddleware` does, readers get "The model call
failed." After a Stop, a single streamed text outside subagents and tools counts as the reply, even if it was meant for
another key. The tag `nostream` prevents that. The transcript keeps a message that a hook blocks.

For a text of your own, give `ModelRetryMiddleware` an `on_failure`. A mask of a user's message changes the transcript,
but not the events. Most edits store a MESSAGES_SNAPSHOT. A frontend that reads none shows the edit after a reload.

# Checkpoints

A node's result is stored before the next node begins. After a crash, a node can have another task id, so take
idempotency keys from a step's `key`. If an earlier run is deleted, `invoke` raises `run_deleted`. A run with
`newBranch` then begins with an empty state. A new host lacks each `UntrackedValue`. If `messages` has a channel of your
own class, its `checkpoint()` must return the list.

From time to time, a turn stores the whole state. So the cost of a turn hardly depends on the age of the chat. Whole
states add at most about twice the bytes of the other records. These cases cost more:

- A node that calls `interrupt()` in a loop gets no whole state. Its turns read all records, and retention keeps all
  runs.
- `aget_state_history`, the id of an old checkpoint, and a turn after a purge read all records.
- With an encrypting serializer, each change stores the whole value of its channel. So the bytes grow quadratically.
- Above 128 KiB, a host may read only the newest messages. `run.messages` then blocks the event loop once, so prefer
  `await run.history()`.

# Files

Begin with `_invoke.py`, which checks the options, and then read `_invocation.py`. It shows the way of a turn: it makes
the input or resumes the interrupts, connects the checkpointer and the handlers, and streams the graph. Each folder has
one subject, and its `__init__.py` describes it:

    _state/              checkpoints and writes as step records, and the changes of the runtime context
    _input/              the input of a new turn, which is what the state lacks of the conversation
    _tools/              tool calls as steps
    _transcript/         the events that readers get, and their corrections
    _resume/             decisions on interrupts, and the rollback after a changed decision
    _checkpoint_import/  the option `from_checkpointer`

These files take part in running a graph:

    _graph_stream.py          consumes the graph's stream, and ends its tool calls
    _tool_node_wrapper.py     `durable_tools`, and the patch of ToolNode
    _steps_in_nodes.py        how `run.step` and the waits behave inside a node
    _node_attempts.py         counts the attempts of a node with a `retry_policy`
    _renamed_steps.py         stops a retried subgraph before it repeats a finished step
    _model_usage_records.py   a step and the tokens of each model call
    _calls_outside_invoke.py  the tokens of the agent's other calls of LangChain's models
    _call_meter.py            writes the usage records for both
    _model_reports.py         reads the tokens from what LangChain passes on
    _broken_stream_retry.py   repeats a model call whose stream has broken
    _stream_end_detection.py  notices that a model's stream has ended too early
    _drain.py                 stops a graph where a new host loses no work
    _removed_nodes.py         notices that a deploy has removed a node that the run needs

The other files share these helpers:

    _private_api.py             the private names of LangGraph and LangChain. Check it first after their upgrade
    _namespaces.py              LangGraph's paths of nodes and subgraphs
    _channel_messages.py        the messages in one key of the state
    _message_lookup.py          the messages, calls and results in any value
    _callback_handler_group.py  several callback handlers as one
    _event_loop_bridge.py       the run's event loop, for synchronous nodes and tools

# Which file restores a tool's result

`_tools/_tool_step_records.py` stores the result of a call of `durable_tools` under the *call key*, which
`_tools/_tool_call.py` makes. A new host and a later run then get a result in one of these ways:

    situation                                  file                                  the graph gets

    The turn goes on, after a takeover or an interrupt:
      the tool's node has ended                _state/_checkpointer.py               the node's stored writes
      the node runs again, the call has ended  _tools/_tool_steps.py                 the result under the call key
        and has written to the state           _tools/_tool_state_writes.py          these writes, too
      a call of `no_repeat` was cut off        _tools/_tool_steps.py                 the error "interrupted"
      a step came before the interrupt         _resume/_steps_before_interrupt.py    the outcome of the earlier run

    A run has failed after a decision, and another decision rolls the state back to the interrupt:
      the graph reaches the call again         _resume/_tool_call_recovery.py        the old result or error (1)
      a node now rejects the call              _resume/_tool_call_recovery.py        the same, inside the rejection
      the node calls `run.tool` again          _resume/_steps_before_interrupt.py    the outcome of the failed run
      the call came after the interrupt        _resume/_rolled_back_tool_results.py  the call with its result (2)

    A new turn begins, although the last one has not ended:
      the state has the call, but no result    _input/_conversation_tool_results.py  the conversation's result (3)
        and the tool has written to the state  _input/_finished_tool_writes.py       these writes, too
      the call is in an unfinished subgraph    _input/_unfinished_turn.py            the call with its result (4)
      a paused subgraph has an open call       _input/_missing_tool_results.py       a result in its own checkpoint

1. Unless `_resume/_tool_rerun_rules.py` lets the tool run again.
2. `_resume/_message_saving_before_rollback.py` has saved these messages.
3. Without one, the graph gets an error. `_input/_missing_tool_results.py` gives that error to readers, too. It also
   replaces a denial if the tool has begun since, and restores the blocks of a result with files.
4. Only if the subgraph shares the chat. The calls of a subgraph that a function or a tool calls stay out of the input.

After a takeover, `run.tool` finds its result like any other step. In all cases, `_transcript/_tool_result_events.py`
keeps readers from getting a graph's result twice.

# What readers do not get of a result

    _transcript/_tool_exceptions.py     notices that a tool or a wrapper has raised, so that readers get a fixed text
    _transcript/_rejected_calls.py      recognizes LangGraph's errors about the model's own call, which readers get
    _transcript/_result_hooks.py        finds the hooks that a result must pass before readers get it
    _transcript/_result_marks.py        remembers errors and held results for other hosts and later runs

`_transcript/_failure_replies.py` does the same for a reply that quotes the exception of a model call.
"""

from . import _calls_outside_invoke  # noqa: F401 (it registers its hook)
from ._invoke import checkpointer, invoke
from ._tool_node_wrapper import durable_tools

__all__ = ["checkpointer", "durable_tools", "invoke"]
