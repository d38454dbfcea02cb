"""Finds the attachments in `run.messages` that a model provider has rejected in an earlier run.

They must be replaced by placeholders, or each later run of the thread would fail, too. The agent can have trimmed or
rearranged `run.messages`, so the evidence comes from the whole branch, and is then narrowed to these messages.
"""

from typing import Any

from .._attachments._placeholders import RejectedMessages
from .._attachments._prompt_parts import attachment_name, attachments_of
from .._rejected_attachments import read_rejected
from .._run import Run


async def rejected_in(run: Run[Any], model: str) -> RejectedMessages:
    """Returns the rejected attachments. A message that the agent has dropped still counts as evidence.

    The result lacks the content of dropped messages. Otherwise a similar message would get their placeholders.
    """
    current = {one.get("id"): one for one in run.messages}
    branch = [current.get(one["id"], one) for one in run._execution.branch["messages"]]
    # `files` has each attachment of the branch, with the `index` of its message, and a digest as its `name`.
    files = (await read_rejected(run._execution, branch, model)).files
    kept = {file for file in files if branch[file.index]["id"] in current}
    names_in_messages = {attachment_name(part) for one in run.messages for part in attachments_of(one)}
    moved = names_in_messages - {file.name for file in kept}  # the agent has put them into other messages
    return RejectedMessages(
        [current.get(one["id"], {"id": one["id"]}) for one in branch],
        [file for file in files if file in kept or file.name in moved],
    )
