"""The exceptions that a host makes from the records of another one."""

import json
import sys
from typing import Any

import httpx
import pytest

import runlog
from runlog._records._failures import error_fields, error_of, run_failure_record


class CardDeclined(Exception):
    made = 0

    def __init__(self, reason: str, *, code: str) -> None:
        super().__init__(f"declined: {reason}")
        self.reason, self.code, self.status_code, self.connection = reason, code, 402, object()
        CardDeclined.made += 1


class NeedsItsObject(ConnectionError):
    def __init__(self) -> None:
        self._peer = "db"

    def __str__(self) -> str:
        return f"{self._peer} is down"


def stored(error: BaseException, step: str = "step#1") -> dict[str, Any]:
    return json.loads(json.dumps({"step": step, **error_fields(error, "run")}))


def local_error() -> Exception:
    class Local(Exception):
        pass

    return Local(1, "two")


@pytest.mark.parametrize(
    "error",
    [
        CardDeclined("no funds", code="funds"),
        KeyError("city"),
        FileNotFoundError(2, "No such file", "a.txt"),
        UnicodeDecodeError("utf-8", b"\xff", 0, 1, "invalid start byte"),
        json.JSONDecodeError("Expecting value", "", 0),
        NeedsItsObject(),
        SystemExit(2),
        local_error(),
        runlog.RunlogError("forbidden", "no"),
        httpx.HTTPStatusError("slow down", request=httpx.Request("GET", "/"), response=httpx.Response(429)),
    ],
    ids=type,
)
def test_each_host_gets_the_same_error(error: BaseException) -> None:
    here, there = error_of(stored(error), "run", error), error_of(stored(error), "run")
    assert here.__cause__ is error
    assert isinstance(there.__cause__, type(error))
    assert (str(there), there.cause, str(there.__cause__)) == (str(here), here.cause, str(error))
    assert (there.cause.name, there.cause.code) == (type(error).__name__, getattr(error, "code", None))


def test_attributes_come_back_without_a_call_of_the_constructor() -> None:
    record, made = stored(CardDeclined("no funds", code="funds")), CardDeclined.made
    error = error_of(record, "run")
    assert error.cause == runlog.Cause("CardDeclined", "declined: no funds", "funds", 402)
    assert (type(error.__cause__), CardDeclined.made) == (CardDeclined, made)
    assert (error.__cause__.reason, error.__cause__.code) == ("no funds", "funds")
    assert error_of(stored(FileNotFoundError(2, "No such file", "a.txt")), "run").__cause__.errno == 2


@pytest.mark.parametrize("name", ["this:Missing", "builtins:print", "builtins:dict", "os:environ", ":", 5])
def test_a_record_imports_and_calls_nothing(name: Any, capsys: pytest.CaptureFixture[str]) -> None:
    record = stored(NeedsItsObject())
    record["cause"]["class"] = name
    cause = error_of(record, "run").__cause__
    assert (type(cause).__name__, type(cause).__base__, str(cause)) == ("NeedsItsObject", ConnectionError, "db is down")
    assert (capsys.readouterr().out, "this" in sys.modules) == ("", False)


@pytest.mark.parametrize(
    ("members", "cause", "base"),
    [
        ({"error": "KeyError: 'city'"}, runlog.Cause("KeyError", "'city'"), KeyError),
        ({"error": "dial tcp: refused"}, runlog.Cause("Error", "dial tcp: refused"), Exception),
        (
            {"error": "busy", "cause": {"name": "fs.PathError", "message": "busy", "code": 16, "status": 503}},
            runlog.Cause("fs.PathError", "busy", 16, 503),
            Exception,
        ),
    ],
)
def test_records_of_older_hosts_and_other_languages(members: Any, cause: runlog.Cause, base: type) -> None:
    error = error_of({"step": "step#1", **members}, "run")
    assert (error.cause, str(error.__cause__)) == (cause, cause.message)
    assert isinstance(error.__cause__, base)
    assert getattr(error.__cause__, "code", None) == cause.code


@pytest.mark.short
def test_a_group_names_and_keeps_its_members() -> None:
    group = ExceptionGroup("tasks", [ExceptionGroup("inner", [CardDeclined("no funds", code="funds")])])
    error = error_of(stored(group), "run")
    assert "CardDeclined: declined: no funds" in str(error)
    assert (error.cause.code, error.cause.status) == ("funds", 402)
    assert isinstance(error.__cause__.exceptions[0].exceptions[0], CardDeclined)


def test_an_outer_step_repeats_the_cause_and_names_the_inner_one() -> None:
    inner = error_of(stored(KeyError("city"), "outer#1/call#1") | {"code": "step_timeout", "runId": "child"}, "run")
    record = stored(inner, "outer#1")
    assert record["by"] == ["outer#1/call#1"]
    for outer in (error_of(record, "run", inner), error_of(record, "run")):
        assert (outer.cause, outer.code, outer.run_id) == (inner.cause, "step_timeout", "child")
        assert isinstance(outer.__cause__, KeyError)
        assert run_failure_record(outer, "run")["by"] == ["outer#1"]


def test_a_failure_names_the_steps_in_its_exception() -> None:
    a, b, behind_b, c = (error_of(stored(KeyError(name), f"{name}#1"), "run") for name in "abxc")
    wrapper = RuntimeError()
    wrapper.__cause__, wrapper.__context__, b.__context__ = b, c.__cause__, behind_b
    of_other_run = error_of(stored(KeyError()), "another run")
    record = run_failure_record(ExceptionGroup("tasks", [a, wrapper, of_other_run]), "run")
    assert (record["by"], record["failure"]["cause"]["message"]) == (["a#1", "b#1", "c#1"], "'a'")
