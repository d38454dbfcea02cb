"""Gives a JSON list of events on standard input to AG-UI's Python package. Prints the wrong fields of each."""

import json
import sys

from ag_ui.core import Event
from pydantic import TypeAdapter, ValidationError

adapter: TypeAdapter[Event] = TypeAdapter(Event)


def wrong_fields(event: object) -> list[str]:
    """Returns the paths of the fields that the package rejects."""
    try:
        adapter.validate_python(event)
    except ValidationError as error:
        # The first part of a path is the event's type.
        return [".".join(map(str, one["loc"][1:])) or "type" for one in error.errors()]
    return []


json.dump([wrong_fields(event) for event in json.load(sys.stdin)], sys.stdout)
