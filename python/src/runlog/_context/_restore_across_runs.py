"""Carries a context object from one run of a conversation to the next (the option `start_with_last_context`).

A context object is the mutable state that a framework passes to its tools. Say that a tool of run 1 adds a pizza to
`context.cart`. Its record stores that change. Run 2 gets a fresh object from the program, with an empty cart. So before
the framework starts, the step `%context` applies the changes of run 1 to it. Such a context is called "lasting".

The value of that step merges all changes so far. So run 3 reads only that value, and the tools of run 2.

A branch has only one lasting context. These rules follow from storing differences:

- An assigned object, or a list that gains, loses or replaces an item, is stored as a whole.
- Assigning the value that a field already has is no change. Nor is a change by a hook, or by the agent's own code.
- A removed key stays removed, until a fresh context once lacks it.
- If the fresh context lacks an object that a tool has used, the changes inside it are dropped, and the host warns.
- The changes of a deleted run stay in the `%context` of the turn after it.
- If a change cannot be restored, or all changes exceed 900 kB, each later turn fails with `context_lost`. The user can
  import the missing class and retry, or edit the message of the turn that made the change.
"""

import asyncio

from .._api_types import JsonObject
from .._cluster._nodes import logger
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, run_step
from ._change_tracker import change_tracker_of, check_size, context_lost
from ._diff_application import carry_changes
from ._snapshot import snapshot
from ._snapshot_diff import Change, changes_between, mark_as_changed
from ._stored_change_reading import CONTEXT_STEP, StoredChanges, read_stored_changes
from ._values import Unstorable

# How the names of the steps begin that a framework's `invoke` calls after `%context`.
_STEPS_OF_INVOKE = ("model#", "tool:", "%guardrail:")


class LastingContexts:
    """The context objects of one run that begin as the branch has left them."""

    def __init__(self, execution: Execution) -> None:
        self._execution, self._lock = execution, asyncio.Lock()
        self._loaded: set[int] = set()  # the change trackers hold these objects, so their ids stay in use

    async def load(self, context: object) -> bool:
        """Applies the changes of the branch to an object, once. Returns False if the run has begun without them.

        The object's `tracker` finds what tools change in it. Its `persists_across_runs` marks the object as lasting.
        """
        tracker = change_tracker_of(self._execution, context)
        async with self._lock:
            if id(context) not in self._loaded and not self._has_earlier_host_skipped_step():
                if tracker.has_changed:
                    raise ValueError("a tool has changed this context. Give start_with_last_context to each invoke")
                await self._perform(context)
                tracker.persists_across_runs = True
            self._loaded.add(id(context))
        return tracker.persists_across_runs

    def _has_earlier_host_skipped_step(self) -> bool:
        """Returns whether an earlier host has called the framework's steps without calling `%context` first.

        That happens if a deploy turns the option on in the middle of a run. This host must then skip the step, too.
        """
        scopes = self._execution.scopes
        names = (name.rpartition("/")[2] for name in scopes.order().recorded)
        if scopes.is_next(CONTEXT_STEP):  # it is recorded, or the replay is over
            return False
        return any(name.startswith(_STEPS_OF_INVOKE) for name in names)

    async def _perform(self, context: object) -> None:
        """Performs the step `%context`. If another host has finished it, this applies its stored value."""

        async def merge(_: Step) -> JsonObject:
            return {"changes": self._merge(context, await read_stored_changes(self._execution))}

        def restore(record: JsonObject) -> None:
            if "value" in record:
                self._apply(context, StoredChanges(self._execution.held_run.run_id, record["value"]))

        await run_step(self._execution, CONTEXT_STEP, merge, StepOptions(on_replay=restore))

    def _merge(self, context: object, changes: list[StoredChanges]) -> list[Change]:
        """Applies the changes, and returns one list that has the same effect.

        1. Take a snapshot of the fresh object.
        2. Apply each stored change, and mark the parts that it sets as changed in that snapshot.
        3. Compare the snapshot with the object.

        For example, the fresh object has `count = 0`. One tool has set it to 1, and a later one to 0 again. Because of
        the mark, the result still sets `count = 0`. So that value also holds in a run whose fresh object has another
        one.
        """
        fresh = snapshot(context)
        for change in changes:
            if self._apply(context, change):
                mark_as_changed(fresh, change.stored["changes"])
        try:
            return check_size(changes_between([fresh], snapshot(context), whole_lists=True))
        except Unstorable as error:
            # "chat" names the author of the changes in the error message.
            raise self._execution.fail(context_lost("chat", error)) from error

    def _apply(self, context: object, change: StoredChanges) -> bool:
        """Returns whether the change was applied. If a required one cannot be applied, the run fails.

        A change from a run without a lasting context is not required, because it may belong to another object.
        """
        run_id = self._execution.held_run.run_id
        try:
            if "changes" not in change.stored:
                raise Unstorable(change.stored.get("lost", "it has an unknown form"))
            has_all_objects = carry_changes(context, change.stored["changes"])
            if not has_all_objects:
                logger.warning("run %s: the context lacks an object that a tool has used. That change ends", run_id)
        except Exception as error:
            lost = context_lost(change.writer, error)
            if change.is_required:
                raise self._execution.fail(lost) from error
            logger.warning("run %s: %s", run_id, lost.detail)
            return False
        return True
