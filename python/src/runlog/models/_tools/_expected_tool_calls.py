"""The tool calls that a model has made in this run, and whose tools the library is expected to invoke soon.

A library may not tell a tool which call it serves. So the transport registers each call as an `ExpectedCall`, and a
durable tool looks its call up by name and arguments.
"""

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from ..._steps._scope import escape_step_name
from .._api_format import ToolCall
from ._tool_argument_similarity import leaves_of

HEAD_START = 3.0
"""For how many seconds a reply is held back while the tool of an equal call from another reply has not begun."""
_POLL_INTERVAL = 0.005

durable_tool_names: set[str] = set()
"""The names of all tools in this process that `durable_tool` has wrapped."""
TOOL_NAME = "_runlog_tool_name"
"""The attribute of a durable tool's function that has its name. `functools.wraps` copies it to further wrappers."""


@dataclass
class ExpectedCall:
    """A tool call that waits for the invocation of its tool."""

    id: str
    """The id in the log."""
    provider_id: str | None
    """The id that the library knows."""
    name: str
    arguments: str
    is_silent: bool
    """Whether its reply is kept out of the conversation."""
    reply: object = field(compare=False)
    """An object that only the tool calls of one reply share."""
    delivered_at: float = field(compare=False)
    """`time.monotonic()` when the library received it."""
    may_have_run: bool = field(compare=False, default=False)
    """Whether a tool has run that matched this call, but also others."""

    @property
    def step(self) -> str:
        """The name of the step of its tool."""
        return f"{'call' if self.is_silent else 'tool'}:{escape_step_name(self.id)}"


async def let_equal_calls_begin(
    new_calls: Iterable[ToolCall], calls_not_begun: Callable[[], Iterable[ExpectedCall]]
) -> None:
    """Delays a reply until the durable tools of equal calls from earlier replies have begun.

    Otherwise two parallel agents would have equal open calls, and a tool could take the call of the wrong agent.
    """
    durable_calls = [(call.name, leaves_of(call.arguments)) for call in new_calls if call.name in durable_tool_names]

    def needs_head_start(call: ExpectedCall) -> bool:
        is_recent = time.monotonic() < call.delivered_at + HEAD_START
        return is_recent and (call.name, leaves_of(call.arguments)) in durable_calls

    while durable_calls and any(map(needs_head_start, calls_not_begun())):
        await asyncio.sleep(_POLL_INTERVAL)
