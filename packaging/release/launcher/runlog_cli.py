"""Finds the runlog binary that this package has installed."""

from importlib.metadata import distribution
from pathlib import Path


def binary_path() -> str:
    """Return the path of the binary. Its folder need not be on the PATH."""
    files = distribution("runlog-cli").files or []
    places = [Path(file.locate()) for file in files if file.name == "runlog"]
    # `pip install --target` moves the binary after it has recorded its place.
    for place in [*places, Path(__file__).parent.parent / "bin" / "runlog"]:
        if place.is_file():
            return str(place.resolve())
    raise FileNotFoundError("The package runlog-cli has lost its binary. Install it again.")
