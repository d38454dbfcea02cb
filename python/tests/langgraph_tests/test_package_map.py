"""The docstring of `runlog.langgraph` is a map of its files."""

import re
from pathlib import Path

import pytest

import runlog.langgraph

pytestmark = pytest.mark.short

PACKAGE = Path(runlog.langgraph.__file__).parent
NAMED = set(re.findall(r"\b_\w+(?:/\w+\.py|\.py|/)", runlog.langgraph.__doc__ or ""))


def test_each_name_in_the_map_exists() -> None:
    assert [name for name in NAMED if not (PACKAGE / name).exists()] == []


def test_the_map_has_each_module_or_its_folder() -> None:
    paths = [path.relative_to(PACKAGE).parts for path in PACKAGE.rglob("*.py")]
    assert {f"{first}/" if rest else first for first, *rest in paths} - NAMED == set()
