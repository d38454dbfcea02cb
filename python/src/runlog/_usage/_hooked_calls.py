"""Lets a transport take a model call away from the hook of a framework, so that the call counts once.

The hook sees the call first. But only the transport sees each request, and can tell a stored reply from a billed one.
"""

from contextvars import ContextVar


class HookedCall:
    """A call that a hook has seen. The code that begins it then sends its request, itself or in a new task."""

    def __init__(self) -> None:
        self.awaits_reply = True
        """Whether nothing of the reply has come. After that, the caller's requests belong to other calls."""
        self.is_left_to_transport = False
        """Whether the hook must end the call as free."""
        hooked_calls.set((*(call for call in hooked_calls.get() if call.awaits_reply), self))


hooked_calls: ContextVar[tuple[HookedCall, ...]] = ContextVar("runlog_hooked_calls", default=())
"""The latest calls of the running code. There are several if it has given one model several prompts."""


def take_hooked_calls() -> None:
    """A transport calls this if it counts the caller's request, or replays the reply."""
    for call in hooked_calls.get():
        call.is_left_to_transport |= call.awaits_reply
