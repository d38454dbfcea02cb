"""Finds the rejected attachments in `run.messages`, which the agent can have trimmed."""

from typing import Any

from .._rejected_attachments import RejectedMessages, attachment_name, attachments_of, read_rejected
from .._run import Run


async def rejected_in(run: Run[Any], model: str) -> RejectedMessages:
    """Checks the whole branch, because a dropped message can show that a file was accepted or rejected.

    The result lacks the content of dropped messages. Otherwise a similar message would get their placeholders.
    """
    own = {one.get("id"): one for one in run.messages}
    branch = [own.get(one["id"], one) for one in run._execution.branch["messages"]]
    files = (await read_rejected(run._execution, branch, model)).files
    kept = {file for file in files if branch[file.index]["id"] in own}
    names_in_messages = {attachment_name(part) for one in run.messages for part in attachments_of(one)}
    moved = names_in_messages - {file.name for file in kept}  # the agent has put them into other messages
    return RejectedMessages(
        [own.get(one["id"], {"id": one["id"]}) for one in branch],
        [file for file in files if file in kept or file.name in moved],
    )
