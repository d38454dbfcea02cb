"""A run, as its agent sees it."""

from collections.abc import Awaitable, Callable
from typing import Any

from ._execution import Execution, escape
from ._step import Step


class Run:
    """The argument of an agent.

    After a takeover, the agent is called again from its start. So code outside steps must have no effects, and must
    take the same decisions from the same results.
    """

    run_id: str
    thread_id: str
    epoch: int
    """Goes up by one with each host of the run."""
    taken_over: bool
    """Whether the run had another host before."""
    input: dict[str, Any]
    """What the run was created with."""
    messages: list[dict[str, Any]]
    """The conversation up to the question, as AG-UI messages."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        hold = execution.hold
        self.run_id, self.thread_id, self.epoch = hold.run_id, hold.thread_id, hold.epoch
        self.taken_over = hold.epoch > 1
        self.input = (execution.journal.started or {}).get("input") or {}
        self.messages = execution.branch["messages"]

    async def step(self, name: str, fn: Callable[[Step], Any], *, repeat: bool = True) -> Any:
        """Calls `fn` and stores its result, which must be JSON. If the result is stored already, it only returns it.

        A step is found by its name, and by how often the run has used that name. A new host gets stored results in the
        order of the log. If `fn` raises, this raises StepFailed. With `repeat=False`, a step that was cut off does not
        run again, and this raises StepInterrupted.
        """
        return await self._execution.perform(escape(name), fn, repeat, None)

    async def tool(self, call_id: str, fn: Callable[[Step], Any], *, repeat: bool = True) -> Any:
        """Performs a step whose result is also the result of a tool call.

        With `repeat=False`, a call that was cut off returns the text `{"status":"interrupted","reason":"host_lost"}`.
        """
        return await self._execution.perform(f"tool:{escape(call_id)}", fn, repeat, call_id)

    async def changed(self, name: str) -> bool:
        """Returns whether this run takes the new path at a place where the agent's steps have changed.

        It is False if a host with the old code has passed this place. All later hosts get the same answer.
        """
        return await self._execution.changed(escape(name))

    def interrupt(
        self, id: str, *, reason: str = "input_required", message: str | None = None, tool_call_id: str | None = None
    ) -> None:
        """Asks a person. When the agent returns, the run ends as `waiting`. The next run's `input` has the answer.

        `tool_call_id` names the call that the person is asked to approve.
        """
        details = {name: value for name, value in (("message", message), ("toolCallId", tool_call_id)) if value}
        self._execution.note({"interrupt": {"id": id, "reason": reason, **details}})


Agent = Callable[[Run], Awaitable[Any]]
