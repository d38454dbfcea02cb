"""A signal handler that forks do not inherit.

`multiprocessing.Pool` ends its workers with SIGTERM. With a handler of `signal.signal`, they would stay. With one of
`loop.add_signal_handler`, their signal would also reach the parent's event loop.
"""

import os
import signal
import threading
from collections.abc import Callable


def handle_in_this_process(number: int, fn: Callable[[], object]) -> None:
    """Replaces the handler of a signal. In a fork, the signal has its default effect."""
    forking = threading.local()

    def handle(*_: object) -> None:
        fn()

    def block() -> None:
        # Python drops a signal that reaches the child before `reset` has run. A blocked signal stays pending instead.
        forking.was_blocked = number in signal.pthread_sigmask(signal.SIG_BLOCK, [number])

    def unblock() -> None:
        # Undo only what `block` has done: nothing if it has not run in this thread, or the signal was blocked before.
        if not getattr(forking, "was_blocked", True):
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [number])

    def reset() -> None:
        if signal.getsignal(number) is handle:
            signal.signal(number, signal.SIG_DFL)
        unblock()

    signal.signal(number, handle)
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=reset)
