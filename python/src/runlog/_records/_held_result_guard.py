"""The runs of level 19 have a *guard* before the record of a tool that holds its result back: `{"retry": "%held"}`.

That record belongs to no step. A host that took it for a step would wait for its agent to call it, and diverge.
"""

GUARD_NAME = "%held"
"""The name in a guard. No step and no node of a graph has it."""
