"""Finds the private names of other packages that a module of an adapter uses."""

import ast
import importlib
from pathlib import Path

import runlog


def private_names_in(file: Path) -> list[str]:
    def is_private(name: str) -> bool:
        return name.startswith("_") and not name.endswith("__")

    module = importlib.import_module(f"runlog.{file.parent.name}.{file.stem}")
    classes = [
        value for value in vars(module).values() if isinstance(value, type) and value.__module__ == module.__name__
    ]
    inherited = {name for cls in classes for base in cls.__mro__[1:] for name in vars(base)}
    names = []
    for node in ast.walk(ast.parse(file.read_text())):
        match node:
            case ast.ImportFrom(level=0, module=source, names=aliases):
                names += [*source.split("."), *(alias.name for alias in aliases)]
            case ast.ImportFrom(level=level):
                assert level == 1, "it imports a module of runlog"
            case ast.Import(names=aliases):
                names += [part for alias in aliases for part in alias.name.split(".")]
            case (
                ast.Attribute(value=ast.Name(id="self"), attr=name)
                | ast.FunctionDef(name=name)
                | ast.AsyncFunctionDef(name=name)
            ):
                names += inherited & {name}
            case ast.Attribute(value=ast.Name(id="runlog"), attr=name):
                assert name in runlog.__all__
            case ast.Attribute(attr=name) | ast.Constant(value=str(name)):
                names.append(name)
    return [*filter(is_private, names)]
