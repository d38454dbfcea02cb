"""Tests for agents: a real node whose time can move, and a test that tries a crash at each point.

For pytest, `pytest_plugins = ["runlog.testing"]` adds the fixture `runlog_cluster`. PYTEST_DONT_REWRITE keeps pytest
from warning if a test has imported this module before.
"""

import sys

from ._crash_test import CrashTestFailed, CrashTestResult, crash_test
from ._effects import Effect
from ._test_cluster import TestCluster, test_cluster

__all__ = ["CrashTestFailed", "CrashTestResult", "Effect", "TestCluster", "crash_test", "test_cluster"]

if "pytest" in sys.modules:
    from ._pytest_fixture import runlog_cluster as runlog_cluster
