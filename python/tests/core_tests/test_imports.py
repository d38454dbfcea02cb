"""The modules of the package import each other in one direction."""

import ast
import graphlib
from collections.abc import Iterator
from pathlib import Path

import runlog

PACKAGE = Path(runlog.__file__).parent


def imported_by(file: Path) -> Iterator[Path]:
    """Includes the imports inside functions, and those for type checkers."""
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.ImportFrom) and node.level:
            for name in [node.module] if node.module else [alias.name for alias in node.names]:
                path = file.parents[node.level - 1].joinpath(*name.split("."))
                yield path / "__init__.py" if path.is_dir() else path.with_suffix(".py")


def test_there_is_no_cycle() -> None:
    imports = {file: {*imported_by(file)} for file in PACKAGE.rglob("*.py")}
    assert {*graphlib.TopologicalSorter(imports).static_order()} == imports.keys()
