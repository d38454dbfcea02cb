"""Prints the public names of the package, with the members of its classes and the parameters of their methods."""

import inspect

import runlog

print(*runlog.__all__)
for cls in (runlog.Client, runlog.Run, runlog.Step):
    for name in {*dir(cls), *inspect.get_annotations(cls)}:
        print(f"{cls.__name__}.{name}")
        if inspect.isfunction(member := getattr(cls, name, None)):
            print(*(f"{cls.__name__}.{name}.{parameter}" for parameter in inspect.signature(member).parameters))
