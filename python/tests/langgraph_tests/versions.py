"""Skips the tests of features that the oldest supported libraries lack."""

from importlib.metadata import version

import pytest
from packaging.version import Version


def since(distribution: str, first: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(Version(version(distribution)) < Version(first), reason=f"needs {distribution} {first}")
