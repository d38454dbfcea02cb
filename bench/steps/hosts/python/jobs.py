"""What the jobs have in common on all systems."""

import hashlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TypedDict

STEPS = 50
GRAPH_NODES = 10
TEXT_BYTES = 256


class Outcome(TypedDict):
    """The result of one turn."""

    text: str
    """The last text of the turn."""
    messages: int
    """The length of the conversation after the turn."""


Turn = Callable[[str, str], Awaitable[Outcome]]
"""Runs one turn on a system. It gets the id of a thread and the user's message."""


def reply_to(text: str) -> str:
    """What each step, node, tool and model does. So the last text of a turn shows that all of them have run."""
    return hashlib.shake_128(text.encode()).hexdigest(TEXT_BYTES // 2)


@dataclass(frozen=True)
class Job:
    """The size of a job."""

    turns: int
    """The turns of a thread."""
    replies: int
    """How often a turn calls `reply_to`."""
    messages: int
    """The messages that a turn adds to the conversation."""

    def expected(self, turn: int, question: str) -> Outcome:
        """Returns the correct result of a turn. The first turn of a thread has the number 1."""
        text = question
        for _ in range(self.replies):
            text = reply_to(text)
        return {"text": text, "messages": turn * self.messages}


JOBS = {
    "steps": Job(turns=1, replies=STEPS, messages=0),
    "graph": Job(turns=5, replies=GRAPH_NODES, messages=1 + GRAPH_NODES),
    "create_agent": Job(turns=5, replies=2, messages=4),
    "openai_agents": Job(turns=5, replies=2, messages=4),
    "pydantic_ai": Job(turns=5, replies=2, messages=4),
}
