"""The client of runlog, the replicated log for runs of AI agents.

If the process that runs an agent dies, another process continues the run. Finished steps do not run again.
"""

import importlib
from typing import TYPE_CHECKING

from ._answers import Grant, History, Interrupt, Message, RunInfo, ThreadInfo, ToolCall, UsageGap, UsageSoFar
from ._approvals import Approval
from ._around_option import Scope
from ._ask import Limit, Priority
from ._check import Checked, Diverged, Reordered
from ._client import Client
from ._context._rows import stored_elsewhere
from ._errors import Cause, PublicError, RunlogError, StepFailed, StepInterrupted
from ._handler import WakeAnswer, WakeHandler
from ._hosting import Outcome
from ._private_list import PrivateList
from ._retry import Retry
from ._run import Run, current_run
from ._step import Step, current_step
from ._summary import Summarize
from ._typed import RunId, TypedAgent
from ._usage._reported_calls import ReportedCall

__all__ = [
    "Approval",
    "Cause",
    "Checked",
    "Client",
    "Diverged",
    "Grant",
    "History",
    "Interrupt",
    "Limit",
    "Message",
    "Outcome",
    "Priority",
    "PrivateList",
    "PublicError",
    "Reordered",
    "ReportedCall",
    "Retry",
    "Run",
    "RunId",
    "RunInfo",
    "RunlogError",
    "Scope",
    "Step",
    "StepFailed",
    "StepInterrupted",
    "Summarize",
    "ThreadInfo",
    "ToolCall",
    "TypedAgent",
    "UsageGap",
    "UsageSoFar",
    "WakeAnswer",
    "WakeHandler",
    "current_run",
    "current_step",
    "stored_elsewhere",
]

if not TYPE_CHECKING:  # type checkers would accept every name

    def __getattr__(name: str) -> object:
        """Imports an integration, and so its framework, at the first use."""
        if name in ("adk", "fastapi", "langgraph", "models", "openai_agents", "pydantic_ai"):
            return importlib.import_module(f"{__name__}.{name}")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
