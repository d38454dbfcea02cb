"""Gives a model the original errors of tools, for which the conversation has only `TOOL_FAILED`.

An exception can quote a password. So its text is only in the step record that directly follows the tool's result: in
the field `error`, or else in `toolError`. A node finds these records.
"""

from collections.abc import Iterable
from typing import Any

from .._cluster._api_paths import run_path
from .._errors import RunlogError
from .._events import TOOL_FAILED
from ._execution import Execution


async def read_tool_errors(execution: Execution, messages: Iterable[Any]) -> dict[str, str]:
    """Returns the originals by the ids of their calls. It asks a node only if one of the messages hides an error."""
    if not any(map(_hides_error, messages)):
        return {}
    held_run = execution.held_run
    try:
        response = await execution.nodes.read(
            run_path(held_run.run_id, "/tool-errors"), retry_timeout=held_run.retry_timeout
        )
    except RunlogError as error:
        if error.code != "forbidden":
            raise
        return {}
    errors: dict[str, str] = response["errors"]
    return errors


def with_tool_errors(messages: Iterable[Any], errors: dict[str, str]) -> list[Any]:
    """Returns messages with the originals. Only a model may get them."""
    return [
        message | {"content": errors.get(message["toolCallId"], TOOL_FAILED)} if _hides_error(message) else message
        for message in messages
    ]


def _hides_error(message: Any) -> bool:
    return isinstance(message, dict) and "toolCallId" in message and message.get("content") == TOOL_FAILED
