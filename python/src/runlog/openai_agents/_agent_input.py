"""Chooses the agent that replies first in a call of `invoke`, and builds its input.

The input is the conversation from the log, unless the host passes the option `input`. Either way, it lacks untrusted
instructions, and has placeholders for the attachments that the model's provider has rejected.
"""

from typing import Any

from agents import Agent, RunConfig, RunState

from .._api_types import JsonObject
from .._attachments._prompt_attachment_hashes import attachments_of
from .._changed_messages import messages_of
from .._cluster._history import read_branch
from .._events import has_summary
from .._prompt_sanitizing import ATTACHMENT_PLACEHOLDER, without_untrusted
from .._run import Run
from .._steps._tool_errors import read_tool_errors, with_tool_errors
from .._tool_call_ids import find_call
from ._agent_discovery import team_of
from ._messages_to_input import input_items
from ._private_api import current_agent
from ._rejected_attachments import rejected_in
from ._reply_layout import own_metadata
from ._stored_reply_items import stored_items
from ._stream_reply_collection import name_of_model


class AgentInput:
    """The `first_agent` and the `input` for `Runner.run`. `prepare` sets them."""

    def __init__(self, run: Run[Any], agent: Agent[Any], config: RunConfig, *, allow_untrusted: bool) -> None:
        self.messages = messages_of(run) if allow_untrusted else without_untrusted(messages_of(run))
        """The part of the conversation that a model may get."""
        self.first_agent = agent
        self.input: Any = None
        self._run = run
        self._root_agent = agent
        self._config = config
        self._allow_untrusted = allow_untrusted
        self._model_name = ""

    async def prepare(self, options: dict[str, Any], *, with_last_agent: bool) -> None:
        """Chooses the first agent and builds its input. It takes `input` out of the options.

        With `with_last_agent`, the first agent is the one to which the last handoff of the conversation has led.
        """
        errors = await read_tool_errors(self._run._execution, self.messages)
        self.messages = with_tool_errors(self.messages, errors)
        if with_last_agent:
            self.first_agent = self._agent_named(await self._read_last_handoff(), otherwise=self._root_agent)
        self._model_name = name_of_model(self._config.model or self.first_agent.model)
        if "input" in options:
            self.input = await self._with_placeholders(options.pop("input"))
        else:
            self.input = await self._history()
        # Filter the option `input`, too: the host can have made it from the unfiltered `run.messages`.
        if isinstance(self.input, list) and not self._allow_untrusted:
            self.input = without_untrusted(self.input)

    async def use_history(self, later_messages: list[JsonObject], *, instead_of: RunState[Any]) -> None:
        """Starts from the conversation instead of the SDK's RunState that was stored when a run paused for approvals.

        That state is outdated if the model has replied since. `later_messages` are the messages after it. The state's
        agent replies first, unless these messages have a handoff.
        """
        self.first_agent = self._agent_named(_last_handoff(later_messages), otherwise=current_agent(instead_of))
        self.input = await self._history()

    def messages_after(self, call_id: str) -> list[JsonObject]:
        """Returns the messages after the one with a tool call. The id is that of the thread's transcript."""
        call = find_call(self.messages, call_id)
        positions = [at for at, message in enumerate(self.messages) if call in (message.get("toolCalls") or ())]
        return self.messages[positions[-1] + 1 :] if positions else []

    async def _history(self) -> list[Any]:
        """Returns the conversation as the SDK's input items."""
        keeps_reasoning_ids = self._config.reasoning_item_id_policy != "omit"
        rejected = await rejected_in(self._run, self._model_name)
        messages = rejected.with_placeholders(self.messages)
        # Replies can refer to items of the SDK that only the step records of their runs contain.
        stored = await stored_items(self._run._execution, self.messages)
        return input_items(messages, stored, reasoning_ids=keeps_reasoning_ids)

    async def _with_placeholders(self, input: Any) -> Any:
        """Replaces the rejected attachments in the host's own input, which it can have made from `run.messages`."""
        if not isinstance(input, list) or not any(map(attachments_of, input)):
            return input
        rejected = await rejected_in(self._run, self._model_name)
        return rejected.with_placeholders(input, ATTACHMENT_PLACEHOLDER | {"type": "input_text"})

    async def _read_last_handoff(self) -> str | None:
        """Like `_last_handoff` for the conversation, but it also finds a handoff that a summary covers."""
        name = _last_handoff(self.messages)
        if name or not has_summary(self.messages):
            return name
        nodes, held_run = self._run._execution.nodes, self._run._execution.held_run
        whole_branch = await read_branch(
            nodes, held_run.first_run_id, retry_timeout=held_run.retry_timeout, token=held_run.claim_token
        )
        return _last_handoff(whole_branch["messages"])

    def _agent_named(self, name: str | None, *, otherwise: Agent[Any]) -> Agent[Any]:
        """Searches the root agent, and all agents that it reaches through handoffs."""
        for agent in team_of(self._root_agent, as_tools=False):
            if agent.name == name:
                return agent
        return otherwise


def _last_handoff(messages: list[JsonObject]) -> str | None:
    """Returns the name of the agent to which the last handoff has led."""
    names = (own_metadata(message).get("handoff") for message in reversed(messages) if message["role"] == "tool")
    return next(filter(None, names), None)
