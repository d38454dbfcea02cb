"""The OpenAI Agents SDK on runlog. Model calls, calls of tools, handoffs and guardrails are steps.

# Decisions

Each call has its own interrupt. A decision with `"always": true` also counts for later calls of the tool, until the
agent's final output. If one of several calls gets no decision, the run asks about it again. `editedArgs` that differ
from the call fail the run with `edit_not_supported`. If the model repeats the id of a finished call, version 0.30 of
the SDK can fail to resume an interrupt. Send a new message then.

# Limits

- Hooks get a copy of the agent. Readers do not see hosted tools, such as a web search.
- `raw_responses` of a custom model lack `request_id` and `raw_usage`.
- After a rename of an agent, the approval of its open interrupt fails with `approved_call_skipped`.
- A timeout around `invoke` also times out the running tools. If a model call has exceeded `ModelSettings.timeout`, a
  new host waits for that time again.
- What a guardrail has blocked or masked stays in a step record, which a credential with `write` can read. If an agent's
  guardrail masks its input or a model's reply in place, the chat keeps the original.
- On a new host, an output that has yet to pass a guardrail is withheld if it is not plain data, or needs more than 8
  MiB. At the guardrail of an agent with an `output_type`, the run fails with `context_lost` instead.

# Agents inside tools

- If `no_repeat` does not find one of their tools by name, pass the tool itself.
- Their computer, shell and patch tools are not steps. After a crash in one, the agent raises `StepInterrupted`.
- In your own thread, start them with `asyncio.to_thread`. With `loop.run_in_executor`, they have no steps.
"""

from ._invoke import invoke

__all__ = ["invoke"]
