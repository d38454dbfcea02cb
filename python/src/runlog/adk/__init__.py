"""Google's Agent Development Kit on runlog. Call `invoke` in a run, in place of a `Runner`.

This package uses only public names of runlog and of ADK.
"""

from ._invoke import invoke

__all__ = ["invoke"]
