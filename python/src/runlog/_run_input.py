"""Builds `Run.input` and `Run.first_input` from the JSON in the log.

A run that resumes an interrupt has two inputs: its own, which has the decision, and that of the first run, which began
the work. For a TypedAgent, the run's own input inherits the fields that it lacks from the first one.

A typed input is also converted to its class, by `read_input`. The JSON of a pydantic model also has the fields that the
caller did not set, with their defaults. So a list of these "unset" fields is stored with the run, and `restore_input`
marks them as unset again, in place.
"""

import copy
from typing import Any

from ._api_types import JsonObject
from ._cluster._nodes import logger
from ._errors import RunlogError
from ._events import UNSET
from ._steps._execution import Execution
from ._typed import read_input
from ._unset_input_fields import restore_input

_WHY_UNKNOWN = "the run that began this work is deleted, or this credential may not read it"


def build_input(execution: Execution, own_input_json: JsonObject, run_id: str) -> Any:
    """Returns `Run.input`. `own_input_json` is the input in the run's RUN_STARTED."""
    journal = execution.journal
    if not execution.typed_agent or not journal.resumes_interrupts:
        return _own_input(execution, own_input_json)
    if journal.first_input is None:
        logger.warning("the input of run %s has only the fields of the decision: %s", run_id, _WHY_UNKNOWN)
        try:
            return _own_input(execution, own_input_json)
        except TypeError as error:
            raise TypeError(f"the input has only the fields of the decision: {_WHY_UNKNOWN}. So {error}") from error
    # `messages` is not inherited, because the conversation has them already.
    inherited = {name: part for name, part in journal.first_input.items() if name != "messages"}
    value = read_input(copy.deepcopy(inherited) | own_input_json, execution.typed_agent)
    # Restore the unset fields in two parts: for the inherited fields from the first run, and then for the run's own.
    restore_input(value, journal.first_input, journal.first_unset, without={*own_input_json, "messages"})
    return _with_own_unset(execution, own_input_json, value)


def build_first_input(execution: Execution, own_input_json: JsonObject) -> Any:
    """Returns `Run.first_input`."""
    journal = execution.journal
    if not journal.resumes_interrupts:
        return _own_input(execution, own_input_json)
    if journal.first_input is None:
        raise RunlogError("no_first_input", _WHY_UNKNOWN)
    value = read_input(journal.first_input, execution.typed_agent)
    return restore_input(value, journal.first_input, journal.first_unset)


def _own_input(execution: Execution, own_input_json: JsonObject) -> Any:
    return _with_own_unset(execution, own_input_json, read_input(own_input_json, execution.typed_agent))


def _with_own_unset(execution: Execution, own_input_json: JsonObject, value: Any) -> Any:
    """Restores which fields of the run's own input were not set.

    The run's metadata lists them. A deferred child (a run that `run.defer` has created) has no metadata. For it, the
    host has read that list into `journal.first_unset`. After a decision, that attribute belongs to the first run.
    """
    journal = execution.journal
    of_deferred_child = None if journal.resumes_interrupts else journal.first_unset
    unset = (execution.held_run.metadata or {}).get(UNSET, of_deferred_child)
    return restore_input(value, own_input_json, unset)
