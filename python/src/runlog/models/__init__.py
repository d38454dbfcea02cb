"""Makes any library durable that calls a model through httpx or httpx2.

Give the library `transport_for(run)`, mark its tools with `durable_tool`, and begin each run with `history_for`.
"""

from ._durable_tool import durable_tool, tool_key
from ._failures import ModelError
from ._history import history_for
from ._run_binding import bind_to_run, transport_for
from ._tools._skipped_call_check import leave_calls_open

__all__ = ["ModelError", "bind_to_run", "durable_tool", "history_for", "leave_calls_open", "tool_key", "transport_for"]
