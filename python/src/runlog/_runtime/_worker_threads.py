"""A set of daemon threads for blocking user code, which all runs of the process share.

The set has no limit, so a function that hangs blocks no other run. Threads are reused, because libraries keep a
connection for each thread. Each thread has its own queue, from which it takes its next work.
"""

import contextlib
import os
import threading
from collections.abc import Callable
from contextvars import Context
from queue import Empty, SimpleQueue

_Work = Callable[[], Callable[[], object] | None]
"""What a thread does. It can return a function that the thread calls as soon as it is free again."""

_IDLE_TIME = 60.0  # seconds without work after which a thread ends

_idle: list[SimpleQueue[_Work]] = []  # one queue for each thread that waits for work


def idle_thread() -> SimpleQueue[_Work]:
    """Returns the work queue of an idle thread, or of a new one."""
    with contextlib.suppress(IndexError):
        return _idle.pop()
    work: SimpleQueue[_Work] = SimpleQueue()
    # Start it in an empty context. A tracing library that patches `start` would give it the current span for ever.
    Context().run(lambda: threading.Thread(target=_serve, args=[work], name="runlog-step", daemon=True).start())
    return work


def _serve(queue: SimpleQueue[_Work]) -> None:
    """The main function of a thread. It ends after `_IDLE_TIME` without work."""
    process = os.getpid()
    while os.getpid() == process:  # if the work has forked, the child ends with this thread
        try:
            _do_work(queue.get(timeout=_IDLE_TIME), queue)
        except Empty:
            # If `idle_thread` has just taken the queue from the list, work is about to come, so the thread goes on.
            with contextlib.suppress(ValueError):
                _idle.remove(queue)
                return


def _do_work(work: _Work, queue: SimpleQueue[_Work]) -> None:
    """Does one piece of work. This is a separate function, so that an idle thread keeps no reference to a run."""
    report = work()
    _idle.append(queue)
    if report:
        report()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _idle.clear())  # a forked process has none of the threads
