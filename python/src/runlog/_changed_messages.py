"""Keeps an agent's change of `run.messages` from being ignored.

`history_for` and `invoke` build a prompt from the log. If an agent masks a card number in `run.messages`, the model
would get that number all the same.
"""

from typing import Any

from ._api_types import JsonObject
from ._run import Run


def check_unchanged(run: Run[Any], caller: str, remedy: str) -> None:
    """Raises if the agent has changed or removed one of its messages. It may add messages, and reorder them."""
    if not _has_read_messages(run):
        return
    # Both lists share their texts, so this compares no characters. Each `in` goes on after the last match.
    remaining = iter(run.messages)
    if not all(message in remaining or message in run.messages for message in run._execution.messages):
        raise TypeError(
            f"{caller} does not apply changes to run.messages, and a message was changed or removed. {remedy}"
        )


def messages_of(run: Run[Any]) -> list[JsonObject]:
    """Returns the conversation with the agent's changes, without the copy that `run.messages` would make."""
    return run.messages if _has_read_messages(run) else run._execution.recent_messages


def _has_read_messages(run: Run[Any]) -> bool:
    return "messages" in vars(run)
