"""Prepares a run before its agent begins on this host.

The host reads the journal, which is what earlier hosts have stored, repairs what they have left unfinished, and reads
the conversation. A run that keeps losing its hosts without progress fails here.
"""

import functools

from ._api_types import JsonObject
from ._cluster._nodes import Nodes
from ._cluster._run_reads import find_run, read_first_input
from ._deferred_branch import DeferredBranch, may_defer
from ._errors import RunlogError
from ._hosted_run_state import Host, HostedRun
from ._lease._held_run import HeldRun
from ._lease._run_writer import RunWriter
from ._records._journal import Journal
from ._records._journal_reading import read_journal
from ._steps._earlier_tool_results import publish_results_at_start
from ._steps._execution import Execution


async def start_up(hosted: HostedRun) -> Execution:
    """Gives a run its journal and its execution, and returns the latter."""
    host, held_run = hosted.host, hosted.held_run
    await _wait_for_turn(held_run)
    journal = hosted.journal = await read_journal(host.nodes, held_run)
    await _repair_log(hosted.writer, held_run, journal)
    _check_takeovers(host, held_run, journal)
    await _read_missing_fields(host.nodes, held_run, journal)
    branch = await _read_conversation(host, held_run)

    execution = Execution(host.nodes, held_run, hosted.writer, journal, branch)
    execution.result_is_stored |= host.publishes_result  # otherwise only a child run stores its return value
    execution.fatal.on_divergence = functools.partial(_stop_diverged, held_run)
    await publish_results_at_start(execution)
    hosted.execution = execution
    return execution


async def _wait_for_turn(held_run: HeldRun) -> None:
    """Waits until the run may begin on this host.

    If this process had the same run with an older lease, that work must end first. A run of `serve` also
    needs one of the slots that the option `concurrency` allows.
    """
    if held_run.replaced:
        await held_run.replaced.dropped.wait()
        held_run.replaced = None
    if held_run.slots:
        await held_run.slots.granted(held_run)


async def _repair_log(writer: RunWriter, held_run: HeldRun, journal: Journal) -> None:
    """Adds a missing first event, and withdraws the messages and tool calls that an earlier host has left open."""
    if journal.started is None:
        await writer.commit([{"type": "RUN_STARTED", "threadId": held_run.thread_id, "runId": held_run.run_id}])
    for withdrawal in journal.withdrawals.values():
        writer.stream(withdrawal)


def _check_takeovers(host: Host, held_run: HeldRun, journal: Journal) -> None:
    """Raises `too_many_takeovers` if too many hosts in a row have made no progress with the run."""
    # For a claimed run, the cluster counts the hosts that have died.
    if not held_run.claim and journal.takeovers > host.max_takeovers:
        raise RunlogError("too_many_takeovers", f"{journal.takeovers} hosts in a row died without finishing a step")
    # A serverless handler has limited time for each invocation. A step that needs longer is cut off in each of them.
    times = journal.cut_offs
    if host.leases.is_invocation and times > host.max_takeovers:
        why = f"A step was cut off {times} times in a row. It takes longer than one invocation of the handler."
        raise RunlogError("too_many_takeovers", why, {"cutOffs": times})


async def _read_missing_fields(nodes: Nodes, held_run: HeldRun, journal: Journal) -> None:
    """Reads the facts about the run that have not come with its lease."""
    if held_run.is_retry and not held_run.claim:  # a retry works for the creator of the first run
        held_run.created_by = (await find_run(nodes, held_run.first_run_id) or {}).get("createdBy")
    if held_run.metadata is None:  # the response to the claim has left it out
        held_run.metadata = (await find_run(nodes, held_run.run_id) or {}).get("metadata") or {}
    # Two kinds of run need the input with which their work began:
    # - A run that resumes interrupts continues the work of an earlier run, and needs that run's input.
    # - A child from `run.defer`, the only run with a `callerStatus`, needs `first_unset`: the fields of a pydantic
    #   input that its sender has not set. Other runs usually have these in their metadata, but this child has none.
    if journal.resumes_interrupts or held_run.run.get("callerStatus"):
        journal.first_input, journal.first_unset = await read_first_input(nodes, held_run.run_id)


async def _read_conversation(host: Host, held_run: HeldRun) -> JsonObject:
    """Returns the conversation of the run. A short one has come with the claim."""
    if held_run.claim and held_run.claim.get("messages") is not None:
        branch: JsonObject = {name: held_run.claim[name] for name in ("messages", "runIds") if name in held_run.claim}
    elif host.summarizes:  # the agent reads its conversation itself
        branch = {"messages": []}
    elif may_defer(held_run):
        return DeferredBranch(host.nodes, host.conversations, held_run)
    else:
        branch = await host.conversations.read_branch(
            host.nodes, held_run.thread_id, held_run.first_run_id, token=held_run.claim_token
        )
    # A retry gets the conversation of its first run. The `runIds` of that branch lack the retry, so they are left
    # out. Code that needs them reads them itself.
    return {"messages": branch["messages"]} if held_run.is_retry else branch


def _stop_diverged(held_run: HeldRun, error: RunlogError) -> None:
    """Stops a claimed run whose agent has diverged from its records.

    Another host may have the right code. It must not find records of how this agent has handled the error. In a crash
    test, the host keeps the run.
    """
    if held_run.claim and not held_run.probe.is_crash_test:
        held_run.stop(error)
