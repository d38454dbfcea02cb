"""The state that a host has for one run, from the lease to the end.

The phases of that work share it: `_run_startup.py`, then the agent, and then `_run_ending.py` or
`_stopped_run_cleanup.py`.
"""

from dataclasses import dataclass, field

from ._around_option import Around
from ._cluster._append_batching import AppendBatcher
from ._cluster._conversation_cache import ConversationCache
from ._cluster._nodes import Nodes
from ._cluster._tenant import Tenant
from ._lease._held_run import HeldRun
from ._lease._leases import Leases
from ._lease._run_writer import RunWriter
from ._records._journal import Journal
from ._steps._execution import Execution
from ._steps._test_clock import TestClockFollower


@dataclass(frozen=True)
class Host:
    """What the runs of one call of `serve` or `record` share."""

    nodes: Nodes
    appends: AppendBatcher
    leases: Leases
    test_clock: TestClockFollower
    max_takeovers: int
    publishes_result: bool
    """Whether RUN_FINISHED gets what the agent returns."""
    tenant: Tenant
    around: Around | None = None
    """The client's option `around`: a hook that encloses each agent and each attempt of a step."""
    global_hooks: bool = True
    """The client's option that lets it set a task factory, and change `Thread` and `ThreadPoolExecutor`."""
    summarizes: bool = False
    """Whether `serve` has the option `summarize`. The agent then reads its conversation itself, after its summaries."""
    conversations: ConversationCache = field(default_factory=ConversationCache)


class HostedRun:
    """One run on one host. The run can stop or fail during its startup, before it has a journal or an execution."""

    def __init__(self, host: Host, held_run: HeldRun) -> None:
        self.host, self.held_run = host, held_run
        # A run without a claim comes from `record`. It retries an append until its lease and its takeover time are
        # over, with a margin of 10 seconds.
        retry_timeout = held_run.retry_timeout if held_run.claim else host.leases.lease + host.leases.takeover + 10
        self.writer = RunWriter(host.appends, held_run, retry_timeout)
        self.journal: Journal | None = None
        """What earlier hosts have stored."""
        self.execution: Execution | None = None
        """The state of the steps. It is set just before the agent begins."""
