"""Reads the model replies that a run's journal already has."""

from .._api_types import JsonObject
from .._records._dropped_model_calls import is_model_call
from .._records._journal import Journal


def earlier_replies(journal: Journal) -> list[JsonObject]:
    """Returns the replies that earlier hosts have stored, also inside steps that this host skips."""
    records = journal.finished.copy().items()  # any thread may call this
    return [record["value"] for name, record in records if is_model_call(name) and "value" in record]
