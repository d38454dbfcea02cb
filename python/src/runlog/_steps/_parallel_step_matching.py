"""Finds the record of a step whose name parallel tasks share, also if they are faster or slower than before.

For example, two tasks each await a lookup, and then call the step `invoice`. Ann's task was first, so it has
`invoice#1`. If Bob's task is first on a new host, it must still get `invoice#2`.

The task alone does not always tell the item: the workers of a pool can take other items than before. So a record also
has a digest of the values that the step's function has captured. `_choose` has the rules. A call that no record fits
waits until the other tasks have taken theirs, and is then a new step. If they do not, the run fails.

So a function that captures the time or a random value looks like another item. Its replay can wait up to 5 seconds for
a task with the recorded values. The run diverges if its values are those of a later step with that name, or if this
host starts more or fewer tasks of the same function before it.
"""

import asyncio
import time
from collections import Counter, defaultdict, deque
from collections.abc import Mapping

from .._errors import RunlogError
from .._records._fatal_state import FatalState
from .._records._replay_order import grace_of
from .._records._step_callers import SHARED_NAME_ADVICE, Caller, StepCallers
from .._records._unordered_replay import UnorderedReplay
from .._runtime._task_paths import ScopeTasks, TaskPath, ancestors_of, functions_in

_FIRST_PAUSE, _MAX_PAUSE = 0.001, 0.05  # in seconds, between two looks at the records that other tasks have taken


class NameRecords:
    """The records with callers that one name has. Each is given by its number, and can be taken once."""

    def __init__(self, name: str, callers: Mapping[int, Caller]) -> None:
        self.name, self.callers = name, dict(callers)
        self.uses_by_task = Counter(caller.task for caller in callers.values())
        self.functions = {functions_in(task) for task in self.uses_by_task}
        self.uses_by_values = Counter(caller.values for caller in callers.values())
        self.has_other_order = False
        """Whether a record was taken before one with a lower number."""
        self.waiting_calls = 0
        """The number of calls that no record has fitted so far."""
        self._taken: set[int] = set()
        self._queues: defaultdict[tuple[str | None, str | None], deque[int]] = defaultdict(deque)
        for number, (task, values, _) in sorted(callers.items()):
            for key in [(None, None), (task, None), (None, values)]:
                self._queues[key].append(number)

    def first(self, *, task: str | None = None, values: str | None = None) -> int | None:
        """Returns the lowest number that is not taken: of all, of a task, or with some values."""
        queue = self._queues.get((task, values))
        while queue and queue[0] in self._taken:
            queue.popleft()
        return queue[0] if queue else None

    def take(self, number: int) -> None:
        """Gives a record to a call."""
        self.has_other_order |= number != self.first()
        self._taken.add(number)


class ParallelSteps:
    """Matches the calls of one scope with the records that name their callers."""

    def __init__(self, order: UnorderedReplay, callers: StepCallers, fatal: FatalState) -> None:
        self._order, self._fatal = order, fatal
        # The steps that the scope must call again. Other records are from another run or attempt, and can stay unused.
        self._due = {step: caller for step in order.recorded if (caller := callers.of(step))}
        self._due_by_task = Counter(caller.task for caller in self._due.values())
        self._functions = {functions_in(task) for task in self._due_by_task}
        self._have_items_moved = False  # whether a task is known to work on another item than before
        self._do_values_vary = False  # whether a call has taken a record with other values
        self._waiting: Counter[str] = Counter()  # the calls that no record has fitted so far, by task

    async def take(self, records: NameRecords, caller: Caller, task: TaskPath) -> int | None:
        """Returns the number of the record that belongs to a call, or None if the call is new."""
        began, pause = time.monotonic(), _FIRST_PAUSE
        needs_equal_values = self._follows_race(caller, task.scope)
        while records.first():
            waited = time.monotonic() - began
            # Half the time, so that the replay does not give up on this call first.
            is_overdue = waited > grace_of(self._fatal) / 2
            # The first pause lets the other calls of this turn of the event loop arrive.
            is_overdue = is_overdue or (pause > _FIRST_PAUSE and self._is_stalled(records, caller, task.scope))
            number = self._choose(records, caller, task, is_overdue=is_overdue)
            if number and not (needs_equal_values and records.callers[number].values != caller.values):
                self._take(records, number, caller)
                return number
            # The call must not run as a new step while one of these records can be its own.
            doubtful = self._due_number(records) or records.first(task=caller.task)
            if not doubtful and not records.first(values=caller.values):
                break
            if doubtful and waited > self._order.recorded_seconds + grace_of(self._fatal):
                detail = f"No call of this host fits the record of the step {records.name}#{doubtful}."
                self._fatal.fail(RunlogError("steps_diverged", f"{detail} {SHARED_NAME_ADVICE}"))
            self._fatal.check()
            await self._wait(records, caller, pause)
            pause = min(2 * pause, _MAX_PAUSE)
        return None

    def _follows_race(self, caller: Caller, tasks: ScopeTasks) -> bool:
        """Returns whether `as_completed` can have chosen the caller's item, among tasks that call no steps.

        A replay does not repeat the order in which those end. So only the values tell the item, and not the task.
        """
        with_steps = {functions_in(caller.task), *self._functions}
        with_steps_below = {parent for function in with_steps for parent in ancestors_of(function)}
        return bool(tasks.of_as_completed() - with_steps - with_steps_below)

    async def _wait(self, records: NameRecords, caller: Caller, seconds: float) -> None:
        records.waiting_calls += 1
        self._waiting[caller.task] += 1
        try:
            await asyncio.sleep(seconds)
        finally:
            records.waiting_calls -= 1
            self._waiting[caller.task] -= 1

    def _is_stalled(self, records: NameRecords, caller: Caller, tasks: ScopeTasks) -> bool:
        """Returns whether waiting is useless, because each task that could bring the recorded values waits, too."""
        if not caller.task:
            return not tasks.running
        if not records.first(task=caller.task) and not self._is_only_heir(records, caller, tasks):
            return False
        function = functions_in(caller.task)
        others = (one for one in tasks.running.copy().items() if one[0] != caller.task and not self._waiting[one[0]])
        return not any(is_worker or functions_in(path) == function for path, is_worker in others)

    def _is_only_heir(self, records: NameRecords, caller: Caller, tasks: ScopeTasks) -> bool:
        """Returns whether no other call wants the records of a task of `as_completed` whose arguments have changed."""
        if len(records.uses_by_task) > 1 or records.waiting_calls:
            return False
        (task,) = records.uses_by_task
        return functions_in(task) == functions_in(caller.task) and tasks.has_other_arguments(task)

    def _choose(self, records: NameRecords, caller: Caller, task: TaskPath, *, is_overdue: bool) -> int | None:
        """Returns the record for a call, if one fits by now."""
        own, equal = records.first(task=caller.task), records.first(values=caller.values)
        if own and records.callers[own].values == caller.values:
            return own
        if not own and (inherited := self._of_parent(records, caller, task)):
            return equal if equal and records.uses_by_values[caller.values] == 1 else inherited

        if not own and self._has_left_subtask(records, caller, task.scope):
            return equal or records.first()

        # A task that has not repeated all its steps calls one of another task only if it has that task's item now.
        has_moved = self._have_items_moved or self._due_by_task[caller.task] > 0
        if equal and (not own or records.uses_by_values[caller.values] == 1):
            # Equal values can also belong to another item, so the recorded task may come first.
            is_free = own or has_moved or task.is_worker or is_overdue
            return equal if is_free or self._is_gone(records, equal, caller, task.scope) else None

        # No record has these values. If the caller can have a new item, another task may still bring the recorded ones.
        can_have_new_item = task.is_worker or self._have_items_moved or not own
        if can_have_new_item and not (is_overdue or self._do_values_vary):
            return None
        has_moved = has_moved or (is_overdue and self._is_only_heir(records, caller, task.scope))
        return self._choose_despite_values(records, caller, task, has_moved=has_moved)

    def _of_parent(self, records: NameRecords, caller: Caller, task: TaskPath) -> int | None:
        """Returns the record of a step that a deploy has moved from a task into a subtask, as `wait_for` can.

        The parent had no subtask when it called that step. So the caller is not a rival that was slower then.
        """
        if task.is_worker or self._have_items_moved or functions_in(caller.task) in records.functions:
            return None
        for parent in ancestors_of(caller.task):
            if number := records.first(task=parent):
                is_due = f"{records.name}#{number}" in self._due
                may_be_rival = records.callers[number].forked or self._waiting[parent] or task.scope.running.get(parent)
                return number if is_due and not may_be_rival else None
        return None

    def _has_left_subtask(self, records: NameRecords, caller: Caller, tasks: ScopeTasks) -> bool:
        """Returns whether a deploy has moved a step from the only task that has used its name into a parent.

        The parent has no subtask now, so the recorded one cannot come before this call.
        """
        if len(records.uses_by_task) > 1 or tasks.has_subtasks(caller.task):
            return False
        (recorded_task,) = records.uses_by_task
        return caller.task in ancestors_of(recorded_task)

    def _choose_despite_values(
        self, records: NameRecords, caller: Caller, task: TaskPath, *, has_moved: bool
    ) -> int | None:
        """Returns the record for a function that may capture something which differs from host to host."""
        first, own = records.first(), records.first(task=caller.task)
        assert first
        is_name_of_one_task = len(records.uses_by_task) == 1
        if is_name_of_one_task:
            is_free = own or has_moved or self._is_gone(records, first, caller, task.scope)
            return first if is_free else None
        if self._is_renamed(records.callers[first].task, caller, task.scope):
            return first
        # A task with several of these steps can be the worker of a pool, too. Then only the old order shows its item.
        is_in_order = own == first and not records.has_other_order
        has_one_item = records.uses_by_task[caller.task] == 1 and not task.is_worker
        return own if (is_in_order or has_one_item) and not self._have_items_moved else None

    def _is_gone(self, records: NameRecords, number: int, caller: Caller, tasks: ScopeTasks) -> bool:
        """Returns whether some task must call a step again, and its recorded task cannot."""
        task = records.callers[number].task
        is_due = f"{records.name}#{number}" in self._due
        return is_due and (tasks.has_ended(task) or self._is_renamed(task, caller, tasks))

    def _is_renamed(self, recorded_task: str, caller: Caller, tasks: ScopeTasks) -> bool:
        """Returns whether a deploy has replaced the function of a recorded task by the caller's, or its parents."""
        is_unknown = bool(recorded_task) and functions_in(recorded_task) not in tasks.functions
        is_new = bool(caller.task) and functions_in(caller.task) not in self._functions
        is_wrapped = caller.task.endswith(f"/{recorded_task}") or recorded_task.endswith(f"/{caller.task}")
        return is_unknown and is_new and (is_wrapped or recorded_task.count("/") == caller.task.count("/"))

    def _due_number(self, records: NameRecords) -> int | None:
        """Returns the number of a step with this name that the scope has yet to call again."""
        return next((number for number in reversed(records.callers) if f"{records.name}#{number}" in self._due), None)

    def _take(self, records: NameRecords, number: int, caller: Caller) -> None:
        records.take(number)
        recorded = records.callers[number]
        is_in_same_function = functions_in(recorded.task) == functions_in(caller.task)
        self._have_items_moved |= recorded.task != caller.task and is_in_same_function
        self._do_values_vary |= recorded.values != caller.values
        if self._due.pop(f"{records.name}#{number}", None):
            self._due_by_task[recorded.task] -= 1
