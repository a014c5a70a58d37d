"""Locks with one holder in the whole cluster."""

import math
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager

from . import _native
from ._errors import LockHeldError, LockLostError, NotExecutedError

# The longest that one request waits in the lock's queue.
ATTEMPT_S = 50.0
RETRY_PAUSE_S = 1.0


class Lock:
    """A lock that this program holds. It renews itself, also while Python is busy."""

    name: str
    fence: int
    """A number that grows with each holder, so that a database can refuse the late writes of an earlier one."""

    def __init__(self, name: str, native: _native.Lock) -> None:
        self.name = name
        self.fence = native.fence
        self._native = native

    @property
    def lost(self) -> bool:
        """Whether the work must stop: the lock is gone, or was not renewed for three quarters of its lease."""
        return self._native.is_expiring()

    def check(self) -> None:
        """Raises LockLostError if the lock is lost. Call it before each step of a long job."""
        if self.lost:
            raise LockLostError(f"the cluster no longer confirms that this program holds the lock {self.name!r}")


@contextmanager
def hold(name: str, queue: _native.LockQueue, timeout_s: float | None) -> Iterator[Lock]:
    pid = os.getpid()
    native = acquire(name, queue, timeout_s)
    try:
        yield Lock(name, native)
    finally:
        # A forked child that leaves the block does not release its parent's lock.
        was_held = os.getpid() != pid or native.release()
    if not was_held:
        raise LockLostError(f"the lock {name!r} was lost before its block ended, so another holder may have overlapped")


def acquire(name: str, queue: _native.LockQueue, timeout_s: float | None) -> _native.Lock:
    """Waits for the lock. An unavailable cluster is an error at first, but is waited out once the lock was seen held."""
    deadline = math.inf if timeout_s is None else time.monotonic() + timeout_s
    is_queued = False
    while True:
        try:
            lock, holder = queue.acquire(max(0, min(ATTEMPT_S, deadline - time.monotonic())) if is_queued else 0)
        except NotExecutedError:
            if not is_queued or time.monotonic() >= deadline:
                raise
            time.sleep(RETRY_PAUSE_S)
            continue

        if lock is not None:
            return lock
        if time.monotonic() >= deadline:
            raise LockHeldError(f"the lock {name!r} is held by {holder or 'somebody who has waited longer'}")
        is_queued = True
