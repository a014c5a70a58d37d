"""Watches: every change of some keys, in order, once."""

import logging
import time
from collections import deque
from functools import cached_property
from typing import Literal, Self

from . import _native
from ._convert import Seconds, to_seconds, to_str
from ._errors import NotExecutedError

RETRY_PAUSE_S = 1.0

NativeChange = tuple[bytes, int, Literal["put", "delete", "expire"], bytes | None]
log = logging.getLogger("rusty_kv")


class Change:
    """One change of a key. Changes with the same revision happened atomically."""

    key: str
    revision: int
    type: Literal["put", "delete", "expire"]

    def __init__(self, client: _native.Client, change: NativeChange) -> None:
        self._client = client
        self._key, self.revision, self.type, self._small_value = change
        self.key = to_str(self._key)

    @cached_property
    def value(self) -> bytes | None:
        """The new value, or None if the key is gone.

        A value above 64 KiB is downloaded only now, so it may be that of a later change.
        """
        if self.type != "put" or self._small_value is not None:
            return self._small_value
        found = self._client.get(self._key)
        return found[0] if found else None

    def __repr__(self) -> str:
        return f"<Change: {self.type} {self.key!r} at revision {self.revision}>"


class Watch:
    """An endless iterator of changes. It waits while the cluster is unavailable, and logs a warning then.

    Raises HistoryLostError instead of leaving a change out.
    """

    def __init__(self, client: _native.Client, prefix: bytes, after: int | None) -> None:
        self._client = client
        self._native = client.watch(prefix, after)
        self._received: deque[NativeChange] = deque()
        # The first response comes at once, and fixes the revision at which the watch begins.
        self._native.receive(self._received, None)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        change = self.poll(None)
        assert change is not None
        return change

    def poll(self, timeout: Seconds | None = 0) -> Change | None:
        """Returns the next change, or None if there is none within `timeout` seconds."""
        left_s = None if timeout is None else to_seconds(timeout, "timeout", may_be_zero=True)
        deadline = None if left_s is None else time.monotonic() + left_s
        has_warned = False

        while not self._received:
            try:
                self._native.receive(self._received, left_s)
            except NotExecutedError as error:
                if not has_warned:
                    log.warning("a watch waits for the cluster: %s", error)
                has_warned = True
                time.sleep(RETRY_PAUSE_S if left_s is None else min(RETRY_PAUSE_S, left_s))

            if deadline is not None and (left_s := deadline - time.monotonic()) <= 0:
                break

        if not self._received:
            return None
        # Python runs signal handlers at calls, so none may follow the removal: an exception would lose the change.
        change = Change(self._client, self._received[0])
        del self._received[0]
        return change
