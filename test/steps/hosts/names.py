"""Prints the public names of the package, with the attributes of its classes and the parameters of their methods."""

import inspect

import runlog
import runlog.models

print(*runlog.__all__, *runlog.models.__all__)
for function in (runlog.models.history_for, runlog.models.transport_for):
    print(*(f"{function.__name__}.{parameter}" for parameter in inspect.signature(function).parameters))
for cls in (runlog.Client, runlog.Run, runlog.Step):
    for name in {*dir(cls), *inspect.get_annotations(cls)}:
        print(f"{cls.__name__}.{name}")
        if inspect.isfunction(member := getattr(cls, name, None)):
            print(*(f"{cls.__name__}.{name}.{parameter}" for parameter in inspect.signature(member).parameters))
