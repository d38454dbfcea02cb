"""`TypedAgent`, and the conversion of its input and its result to JSON and back.

With `find = TypedAgent("find", Query, Page)`, `ask(Query(…), agent=find)` sends JSON, and the host's agent gets a
`Query` again. `ask` returns a `RunId`, which remembers `find`, so that `result(run_id)` returns a `Page`.
"""

import sys
from typing import Any, Generic, TypeVar, overload

from ._api_types import JsonObject
from ._values._annotations import Mismatch, from_json
from ._values._error_paths import with_location
from ._values._round_trip_check import check_arrival
from ._values._typed_json_encoding import to_json
from ._values._unset_fields import describe_unset

# These are invariant. With type parameters, a type checker would infer covariance, and then accept any input.
Input = TypeVar("Input")
Result = TypeVar("Result")


class TypedAgent(Generic[Input, Result]):  # noqa: UP046
    """The name of an agent with the types of its input and its result. Pass it as `agent`, instead of the name.

    The input is a dataclass, a pydantic model, a TypedDict or a dict. Input and result travel as plain JSON, so the
    other side can use another language. JSON that does not fit raises TypeError. A host stores the result of a
    TypedAgent even without its option `result=True`.

    A value that would not arrive equal, such as a SecretStr, raises TypeError as an input. As a result, it fails
    the run.

    A pydantic model keeps its `model_fields_set`. The JSON also has the fields that were not set, with their defaults.

    To get the decisions on interrupts, declare `resume: list[dict[str, Any]] | None = None` in the input class.

    If the result is a union, annotate the variable: `find: TypedAgent[Query, Page | None] = TypedAgent(...)`.
    """

    name: str

    @overload
    def __init__(self, name: str, input: type[Input], result: type[Result]) -> None: ...
    @overload
    def __init__(self: "TypedAgent[Input, None]", name: str, input: type[Input], result: None = None) -> None: ...
    @overload
    def __init__(self, name: str, input: type[Input], result: object) -> None: ...
    def __init__(self, name: str, input: object, result: object = None) -> None:
        if not isinstance(name, str) or not name:
            raise TypeError(f"the name of an agent must be a str that is not empty, not {name!r}")
        self.name, self._input, self._result = name, input, result

    def __repr__(self) -> str:
        return f"TypedAgent({self.name!r}, {self._input!r}, {self._result!r})"


class RunId[Result](str):
    """The id of a run: a `str` whose attributes have what `Client.ask` or `Client.retry` knows about the run."""

    agent: TypedAgent[Any, Result]
    """Gives `Client.result` the type of the result. `retry` copies it from the id that it gets, if that has it."""
    passed_run_ids: tuple[str, ...] = ()
    """After `retry(force=True)`: the later runs of the thread that it has skipped. Send their messages again."""
    kept_failures: tuple[str, ...] = ()
    """After `retry`: up to 100 failed steps that do not run again, and raise their stored errors instead.

    Such a step may have lost a race, or the agent may have handled its error, for example with a fallback.

    The option `retry_kept` runs them again. The names are listed only for a credential with the permission `write`.
    """


AnyAgent = str | TypedAgent[Any, Any]


def name_of_agent(agent: object) -> str | None:
    """Checks the option `agent`, and returns the name."""
    if isinstance(agent, TypedAgent):
        return agent.name
    if agent is not None and not isinstance(agent, str):
        raise TypeError(f"the name of an agent must be a str or a TypedAgent, not {type(agent).__name__}")
    return agent


def typed_id(run_id: str, agent: AnyAgent | None) -> str:
    """Returns an id that knows the type of its run's result, if there is one."""
    if not isinstance(agent, TypedAgent):
        return run_id
    typed: RunId[Any] = RunId(run_id)
    typed.agent = agent
    return typed


def agent_of_id(run_id: str) -> TypedAgent[Any, Any] | None:
    """Returns the TypedAgent that an id knows."""
    return getattr(run_id, "agent", None) if isinstance(run_id, RunId) else None


def input_to_json(input: Any, agent: AnyAgent | None) -> Any:
    """Returns the JSON of an input. It rejects one that would not arrive, or would arrive as another value."""
    if not isinstance(agent, TypedAgent):
        return input
    location = f"the input of {agent.name}"
    data = _to_json_at(input, location)
    if not isinstance(data, dict):
        raise TypeError(f"{location} must have fields, but its class is {type(input).__name__}")
    is_resume = bool(data.get("resume"))  # an input that resumes an interrupt need not have all fields of its type
    check_arrival(input, data, agent._input, location, must_fit=not is_resume)
    return data


def read_input(data: JsonObject, agent: AnyAgent | None) -> Any:
    """Returns an input with its declared type. A model that forbids the field `resume` gets the input without it."""
    if not isinstance(agent, TypedAgent):
        return data
    location = f"the input of {agent.name}"
    try:
        return from_json(data, agent._input, location)
    except Mismatch as error:
        if not _forbids_resume(error):
            raise
    return from_json({name: part for name, part in data.items() if name != "resume"}, agent._input, location)


def result_to_json(result: Any, agent: AnyAgent | None) -> Any:
    """Returns the JSON of a result. It rejects one that would arrive as another value."""
    location = f"the result of {agent.name}" if isinstance(agent, TypedAgent) else "the result"
    data = _to_json_at(result, location)
    if isinstance(agent, TypedAgent):
        # JSON that does not fit the declared type is no error here. Whoever reads it with that type gets the error.
        check_arrival(result, data, agent._result, location, must_fit=False)
    return data


def unset_of_result(result: Any, agent: AnyAgent | None) -> list[JsonObject]:
    """Describes which fields of the pydantic models in a result were not set, because its JSON does not show that."""
    return describe_unset(result) if isinstance(agent, TypedAgent) else []


def read_typed_result(data: Any, agent: AnyAgent | None) -> Any:
    """Returns a result with its declared type."""
    return from_json(data, agent._result, f"the result of {agent.name}") if isinstance(agent, TypedAgent) else data


def _to_json_at(value: Any, location: str) -> Any:
    """Converts a value to JSON. An error says where in the value, which `location` names, the problem is."""
    try:
        return to_json(value)
    except (TypeError, ValueError) as error:
        raise with_location(error, value, location, to_json) from None


def _forbids_resume(error: Mismatch) -> bool:
    """Checks pydantic's error, and not the model's fields, because an alias or a validator can take `resume`."""
    pydantic, cause = sys.modules.get("pydantic_core"), error.__cause__
    problems = cause.errors() if pydantic and isinstance(cause, pydantic.ValidationError) else []
    return any((problem["type"], problem["loc"]) == ("extra_forbidden", ("resume",)) for problem in problems)
