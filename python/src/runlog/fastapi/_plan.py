"""Compares the list that a frontend has posted with the thread, and plans the run. Say the thread has u1 a1 u2 a2:

    posted             the user has                     the run follows, and brings
    u1 a1 u2 a2 u3     written a new message            a2, u3
    u3                 the same, without a history      a2, u3
    u1 a1 u2'          reworded u2                      a1, u2'
    u1 a1 u2           asked for another reply          a1, u2
    u1 a1 u3           gone back to the first turn      a1, u3
    u1 a1              missed the second turn           no run starts
    u1 a1 u2 a2…       missed the end of a2             no run starts

So the agent gets the conversation that the browser shows. Its earlier messages come from the thread.
"""

from dataclasses import dataclass
from typing import Any

from .._api_types import JsonObject
from .._cluster._api_paths import run_path
from .._events import object_in
from .._tool_call_ids import without_suffix
from ._decisions import decisions_to_send
from ._posted_input import PostedInput
from ._shown_thread import Branch, ShownThread, text_of


@dataclass(frozen=True)
class Plan:
    """The arguments of `Client.ask`."""

    input: JsonObject
    options: dict[str, Any]


async def plan_run(thread: ShownThread, posted: PostedInput, *, is_trusted: bool) -> Plan | None:
    """Returns the run for a request, or None if the frontend only has to load the chat."""
    if not posted.messages and not posted.resume:
        return None
    if thread.is_new:  # the chat can have begun before the app used runlog
        return _plan(posted, [*_old_chat(posted.earlier), *posted.sending], posted.resume, on_busy="enqueue")

    resume = decisions_to_send(thread, posted, is_trusted=is_trusted)
    # The decided calls must stay in the conversation, so a decision replaces no turn.
    has_decision = any(entry["status"] != "cancelled" for entry in resume)
    branch, end = (thread.newest, None) if has_decision else await _shown_part(thread, posted)
    kept = branch.messages[:end]
    known = {message["id"] for message in kept}
    known |= {message["id"] for run in thread.page.get("queued", ()) for message in run.get("messages", ())}
    added = await _new_results(thread, branch, kept, posted)
    added += [message for message in posted.sending if message["id"] not in known]
    if branch is thread.newest and len(kept) == len(branch.messages):
        if not added and not resume and not posted.sending and _has_missed_messages(branch, posted):
            return None
        return _plan(posted, added, resume, on_busy="reject" if resume else "enqueue")

    # A branch can begin only after a whole run. The new run brings the other kept messages again.
    run_ids = branch.run_ids
    if len(kept) < len(branch.messages):
        run_ids = run_ids[: run_ids.index(branch.message_run_ids[len(kept)])]
    missing = [message for message, run_id in zip(kept, branch.message_run_ids, strict=False) if run_id not in run_ids]
    cancelled = {entry["interruptId"] for entry in resume}
    cancelled |= {entry["interruptId"] for entry in thread.open_interrupts if entry["runId"] not in run_ids}
    resume = [{"interruptId": id, "status": "cancelled"} for id in sorted(cancelled)]
    start = {"parent_run_id": run_ids[-1]} if run_ids else {"new_branch": True, "independent": False}
    return _plan(posted, missing + added, resume, on_busy="interrupt", **start)


def _plan(posted: PostedInput, messages: list[JsonObject], resume: list[JsonObject], **options: Any) -> Plan:
    return Plan(posted.fields | {"messages": messages} | ({"resume": resume} if resume else {}), options)


async def _shown_part(thread: ShownThread, posted: PostedInput) -> tuple[Branch, int | None]:
    """Returns the branch that the browser shows, and the end of the messages that stay before those that it sends."""
    branch, end = thread.newest, None
    if not posted.sending:
        return branch, _start_of_removed_reply(branch, posted)
    # A tab that writes while another one gets a reply must not stop that reply.
    if thread.page.get("activeRun") and all(branch.index_of(message) is None for message in posted.sending):
        return branch, None
    # The last reply tells the versions of a turn apart. A reply that the log has withdrawn is in none of them.
    for role in ("assistant", "user") if any(one["role"] == "user" for one in posted.earlier) else ():
        last = next((one for one in reversed(posted.earlier) if one["role"] == role), None)
        if last and (found := await thread.branch_with(last)):
            branch, end = found, _end_of_turn(found, found.index_of(last) or 0)
            break
    for message in posted.sending:
        if (at := branch.index_of(message)) is None:
            continue
        if message is posted.sending[-1] or text_of(message) != text_of(branch.messages[at]):
            return branch, at
        end = _end_of_turn(branch, at)  # the browser has only missed its reply, as after a lost connection
    return branch, end


def _start_of_removed_reply(branch: Branch, posted: PostedInput) -> int | None:
    """A list that ends with a tool's result asks for another reply to it. Later calls stay, or they would repeat."""
    if not posted.messages or posted.messages[-1]["role"] != "tool":
        return None
    if (at := branch.index_of(posted.messages[-1])) is None:
        return None
    later = branch.messages[at + 1 :]
    return at + 1 if all(one["role"] not in ("user", "tool") and not one.get("toolCalls") for one in later) else None


def _has_missed_messages(branch: Branch, posted: PostedInput) -> bool:
    last = next((one for one in reversed(branch.messages) if one["role"] in ("user", "assistant", "tool")), None)
    if last is None:
        return False
    shown = {without_suffix(one["id"]): one for one in posted.messages}.get(without_suffix(last["id"]))
    return shown is None or (last["role"] == "assistant" and text_of(shown) != text_of(last))


def _end_of_turn(branch: Branch, at: int) -> int | None:
    later = range(at + 1, len(branch.messages))
    return next((index for index in later if branch.messages[index]["role"] == "user"), None)


async def _new_results(
    thread: ShownThread, branch: Branch, kept: list[JsonObject], posted: PostedInput
) -> list[JsonObject]:
    """Returns the results for the calls that the agent has left to the frontend. It may answer no other call."""
    open_ids = {call["id"] for message in kept for call in message.get("toolCalls") or ()}
    open_ids -= {message.get("toolCallId") for message in kept}
    results = {
        one["toolCallId"]: one for one in posted.earlier if one["role"] == "tool" and one["toolCallId"] in open_ids
    }
    if not results:
        return []
    tools = await thread.nodes.read(run_path(branch.run_ids[-1], "/tools"), scope="branch", brief=True)
    interrupts = thread.page["interrupts"]
    asked = {(one["runId"], without_suffix(object_in(one, "interrupt").get("toolCallId") or "")) for one in interrupts}

    def is_of_frontend(call: JsonObject) -> bool:
        # A run that ends with interrupts marks no call as pending.
        has_asked = any(run_id == call["runId"] for run_id, _ in asked)
        needs_decision = (call["runId"], without_suffix(call["toolCallId"])) in asked
        return not needs_decision and (call["status"] == "pending" or has_asked)

    ids = [call["toolCallId"] for call in tools["toolCalls"] if call["toolCallId"] in results and is_of_frontend(call)]
    # A result is marked as denied or failed only by a host.
    return [{name: value for name, value in results[id].items() if name != "metadata"} for id in ids]


def _old_chat(messages: list[JsonObject]) -> list[JsonObject]:
    """Keeps only the calls with a result, and the results with a call. A host could run a call without one."""
    call_ids = {call["id"] for message in messages for call in message.get("toolCalls") or ()}
    result_ids = {message["toolCallId"] for message in messages if message["role"] == "tool"}
    kept = []
    for message in messages:
        if "toolCalls" in message:
            message = message | {"toolCalls": [call for call in message["toolCalls"] if call["id"] in result_ids]}
        is_empty_reply = message["role"] == "assistant" and not message.get("content") and not message.get("toolCalls")
        if not is_empty_reply and (message["role"] != "tool" or message["toolCallId"] in call_ids):
            kept.append(message)
    return kept
